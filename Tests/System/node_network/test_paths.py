"""What reaches what."""

import socket
from itertools import permutations, product

import pytest
from tunnelkit.commands import TIMEOUT
from tunnelkit.hosts import (
    CLOSED_PORT,
    ETCD_PORT,
    KUBELET_PORT,
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_answers,
    connect,
    run,
    serve,
    transfer_from,
)
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET, lan_of

from .world import HOME, HOME_GATEWAY, LAN, SERVERS, WORKERS

pytestmark = [pytest.mark.root, pytest.mark.short, pytest.mark.needs("nft")]


def test_each_machine_has_one_address_of_its_own(site):
    addresses = {host: site[host].node_address() for host in (*SERVERS, *WORKERS)}
    assert len(set(addresses.values())) == len(addresses)
    for host, address in addresses.items():
        assert address.startswith("198.19.")
        assert run(host, "ip -brief address show gotunnel0").split()[2:] == [f"{address}/32"]
    for server in SERVERS:
        listed = {(row["destination"], row["via"]) for row in site[server].routes()}
        assert listed >= {(addresses[w], f"client {w}") for w in WORKERS}


def test_tcp_udp_and_icmp_keep_the_source(site):
    for source, target in permutations((*SERVERS, *WORKERS), 2):
        assert_answers(source, site.node(target), f"{target} {site.node(source)}", TRANSFER_PORT)
        assert is_pinged(source, site.node(target))
        assert ask(source, site.node(target), CLOSED_PORT) == "ConnectionRefusedError"


def is_pinged(host, address):
    """With a packet that has to be fragmented."""
    with network_namespace(host), socket.socket(type=socket.SOCK_RAW, proto=socket.IPPROTO_ICMP) as probe:
        probe.settimeout(TIMEOUT)
        probe.sendto(bytes.fromhex("0800f7fe0001") + bytes(4_000), (address, 0))
        return probe.recv(5_000)[20:] == bytes.fromhex("0000fffe0001") + bytes(4_000)


def test_vxlan_between_workers(site):
    for number, (host, other) in enumerate(permutations(WORKERS), start=1):
        ends = f"local {site.node(host)} remote {site.node(other)}"
        run(host, f"ip link add overlay up mtu 1450 type vxlan id 1 dstport 8472 {ends}",
            f"ip address add 10.244.0.{number}/24 dev overlay")
    assert ask("w1", "10.244.0.2", TRANSFER_PORT) == "w2 10.244.0.1"
    assert ask("w1", "10.244.0.2", SSH_PORT) == "ConnectionRefusedError"
    with transfer_from("w1", "10.244.0.2") as transfer:
        transfer.progress()


def test_an_overlay_keeps_a_controllers_address_under_kube_proxys_mark(site):
    run("c3", "nft add chain ip proxy postrouting { type nat hook postrouting priority 100 ; }",
        "nft add rule ip proxy postrouting udp dport 4789 masquerade")
    with network_namespace("w1"):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    with receiver, connect("c3", site.node("w1"), 4789, socket.SOCK_DGRAM) as sender:
        receiver.bind((site.node("w1"), 4789))
        receiver.settimeout(TIMEOUT)
        sender.send(b"x")
        assert receiver.recvfrom(1)[1][0] == LAN["c3"]


def test_other_sources_leave_with_the_node_address(site):
    site.pod("pod", "10.245.0.2", "w1")
    for target in ("c2", "w2"):
        assert ask("pod", site.node(target), KUBELET_PORT) == f"{target} {site.node('w1')}"


def test_a_neighbour_cannot_route_through_a_worker(site):
    run("w1-nat", f"ip route add 198.19.0.0/16 via {HOME}")
    assert ask("w1-nat", site.node("w2"), KUBELET_PORT, timeout=1) == "TimeoutError"
    run("w1", "nft add chain ip proxy prerouting { type nat hook prerouting priority -100 ; }",
        f"nft add rule ip proxy prerouting tcp dport 31000 dnat to {site.node('w2')}:{KUBELET_PORT}")
    assert ask("w1-nat", HOME, 31000) == f"w2 {site.node('w1')}"


def test_a_service_leads_to_a_controllers_port(site):
    run("w1", "nft add chain ip proxy output { type nat hook output priority -100 ; }",
        f"nft add rule ip proxy output ip daddr 10.96.0.9 dnat to {LAN['c2']}")
    assert ask("w1", "10.96.0.9", KUBELET_PORT) == f"c2 {site.node('w1')}"


def test_workers_reach_only_the_admitted_ports(site):
    closed = product((site["c1"].node_address(), site.node("w2")), (SSH_PORT, ETCD_PORT))
    assert {ask("w1", address, port) for address, port in closed} == {"ConnectionRefusedError"}
    assert ask("w1", site["c1"].node_address(), KUBELET_PORT) == f"c1 {site.node('w1')}"
    assert ask("c1", site.node("w1"), SSH_PORT) == f"w1 {LAN['c1']}"


def test_allow_ports_widens_the_filter(site):
    site.restart("c1", f"node_network: true, allow_ports: [{SSH_PORT}]")
    site.wait_for_path("w1", "c1")
    site.wait("w1 reaches the port", lambda: ask("w1", LAN["c1"], SSH_PORT, timeout=1) == f"c1 {site.node('w1')}")
    assert ask("w1", site["c1"].node_address(), ETCD_PORT) == "ConnectionRefusedError"
    assert ask("w1", LAN["c2"], SSH_PORT) == "c2 10.0.1.2", "c2 does not admit it, so it must stay outside the tunnel"
    site.restart("c1")


def test_the_cluster_settings_open_and_close_a_port_everywhere(site):
    def apply(ports):
        site.set_settings(f"kubernetes: {{allow_ports: {ports}}}", "c2")

    def reached():
        return [ask("w1", site.node(host), ETCD_PORT) == f"{host} {site.node('w1')}" for host in (*SERVERS, "w2")]

    apply([ETCD_PORT, "65000-65535"])
    site.wait("all admit it", lambda: all(reached()))
    apply([])
    site.wait("none admits it", lambda: not any(reached()))


@pytest.mark.parametrize("forged", ["source", "destination"])
def test_servers_drop_forged_packets(site, forged):
    source, (target, destination) = site.node("w1"), (INTERNET, "192.0.2.254")
    if forged == "source":
        source, target, destination = site.node("w2"), "c1", LAN["c1"]
    with network_namespace(target):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    with network_namespace("w1"):
        sender = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM)
    before = site.dropped(SERVERS, "forbidden")
    with receiver, sender:
        receiver.bind((destination, CLOSED_PORT))
        receiver.settimeout(0.5)
        # Straight into the device, past the worker's own rules.
        sender.sendto(datagram(source, destination, CLOSED_PORT), ("gotunnel0", 0x0800))
        site.wait("a server has dropped it", lambda: site.dropped(SERVERS, "forbidden") > before)
        with pytest.raises(TimeoutError):
            receiver.recv(1)


def datagram(source, destination, port):
    header = bytes.fromhex("4500001d 00000000 40110000") + socket.inet_aton(source) + socket.inet_aton(destination)
    checksum = 0xFFFF - int.from_bytes(header) % 0xFFFF
    return header[:10] + checksum.to_bytes(2) + header[12:] + port.to_bytes(2) * 2 + bytes.fromhex("00090000") + b"x"


def test_a_node_inside_the_lan_hides_only_that_neighbour(site):
    def row(address):
        return next((row for row in site["w1"].routes() if row["destination"] == address), {})

    hidden = "192.168.1.77"
    run("w1-nat", f"ip address add {hidden}/24 dev {lan_of(HOME)}")
    serve("w1-nat", SSH_PORT)
    for name, address in (("n2", hidden), ("n3", HOME_GATEWAY), ("n4", HOME)):
        site.put_node(name, address)
        site.wait(f"w1 knows {name}", lambda address=address: row(address))
    assert "also in this machine's LAN" in row(hidden)["reason"]
    assert [row(address)["state"] for address in (hidden, HOME_GATEWAY, HOME)] == ["ok", "refused", "refused"]
    assert "gotunnel0" in run("w1", f"ip route get {hidden} ipproto udp dport 8472")
    assert ask("w1", hidden, SSH_PORT) == f"w1-nat {HOME}"
    assert ask("w1", HOME_GATEWAY, SSH_PORT) == f"w1-nat {HOME}"
    # The hidden neighbour can still log in.
    with network_namespace("w1-nat"), socket.create_connection((HOME, SSH_PORT), 5, (hidden, 0)) as login:
        assert login.recv(100) == f"w1 {hidden}".encode()


def test_a_workers_kubelet_cannot_claim_another_address(site):
    site.put_node("w2", "192.0.2.254")
    site.wait("c1 has seen it", lambda: f"start its kubelet with --node-ip={site.node('w2')}" in site.reasons("c1"))
    assert "gotunnel0" not in run("w1", "ip route get 192.0.2.254 ipproto udp dport 8472")
    site.put_node("w2", site.node("w2"))
