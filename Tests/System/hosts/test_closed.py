"""Closed unless known: the ports that nobody has heard of, the overlay's inside, ClusterIPs, boots and replies."""

import json
import socket
import threading
from contextlib import contextmanager, suppress

import pytest
from tunnelkit import commands, distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import (
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_saved_ruleset_loads,
    connect,
    count_packets,
    counting,
    ruleset,
    run,
    serve,
)
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET

from . import flannel
from .stranger import PORT, vxlan_frame

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1, N1, W1_LAN, HOME = "203.0.113.11", "203.0.113.21", "192.168.1.11", "198.51.100.11"
HOST_PORT, UDP_PORT = 5000, 8125
SILENCE = 0.5


def nft(world, name, script):
    commands.run(*world.launcher(name), "nft", "-f", "-", input=script + "\n")


def rent_a_controller(world):
    world.host("c1", C1)
    serve("c1", SSH_PORT)
    world.site("home", HOME, w1=W1_LAN, laptop="192.168.1.20")
    world.init("c1")
    world.join("w1")
    world.wait_until_connected("w1", "c1")


def answers(place, address, port=TRANSFER_PORT, timeout=1):
    return ask(place, address, port, timeout=timeout).split()[0]


def put_service(world, name, cluster_ip):
    world.put(kubeapi.SERVICES, {"metadata": {"name": name, "namespace": "default"},
                                 "spec": {"clusterIPs": [cluster_ip], "ports": [{"port": TRANSFER_PORT}]}})


def add_host_port(world, name, pod):
    nft(world, name, f"""table ip ports {{ chain in {{ type nat hook prerouting priority -100
        fib daddr type local tcp dport {HOST_PORT} dnat to {pod}:{TRANSFER_PORT}; }}; }}""")


@contextmanager
def wildcard_udp_server(place):
    """Unlike `serve`, it lets the kernel choose the source of its replies."""
    def answer():
        while caller := server.recvfrom(100)[1]:
            server.sendto(place.encode(), caller)

    with network_namespace(place):
        server = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    server.bind(("::", UDP_PORT))
    threading.Thread(target=answer, daemon=True).start()
    yield


@pytest.mark.parametrize("node", ["c1", "n1"])
def test_every_port_of_a_public_node_is_in_the_tunnel_but_those_of_its_programs(world, node):
    rent_a_controller(world)
    if node == "n1":
        world.host("n1", N1)
        serve("n1", SSH_PORT)
        world.put_node("n1", N1)
        world.join("n1", "--node-ip", N1)
        world.wait_until_connected("w1", "n1")
    flannel.start_with_pods(world, node, "w1")
    world.pod("container", "172.30.32.2", "w1", bridge="hassio")
    add_host_port(world, node, "10.42.0.5")
    address, in_the_tunnel = world.node(node), f"{node}-pod {world.node('w1')}"
    for place in "w1", "w1-pod", "container":
        wait_for(f"{place} is in the tunnel", lambda place=place: ask(place, address, HOST_PORT, timeout=1) == in_the_tunnel)
    world.children.kill(node)
    for place in "w1", "w1-pod":
        assert ask(place, address, SSH_PORT) == f"{node} {HOME}"
    assert_saved_ruleset_loads("w1")


@pytest.mark.parametrize("neighbour", [False, True], ids=["public", "a neighbour has its address"])
def test_a_call_to_a_cluster_ip_is_in_the_tunnel_whatever_serves_it(world, neighbour):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    if neighbour:
        world.cable("eth1", w1="203.0.113.50", nas=C1)
        serve("nas", SSH_PORT)
        run("w1", f"ip route add {C1} via 192.168.1.1 table 9", "ip rule add dport 17000 lookup 9")
    put_service(world, "db", "10.96.0.25")
    nft(world, "w1", f"""table ip proxy {{
        chain in {{ type nat hook prerouting priority -100; ip daddr 10.96.0.25 dnat to {C1}; }}
        chain out {{ type nat hook output priority -100; ip daddr 10.96.0.25 dnat to {C1}; }}; }}""")
    wait_for("w1 knows the Service", lambda: "10.96.0.25" in run("w1", "ip route show table all"))
    for place in "w1", "w1-pod":
        wait_for("the filter refuses it", lambda place=place: answers(place, "10.96.0.25", SSH_PORT) == "ConnectionRefusedError")
    assert answers("w1", C1, SSH_PORT) == ("nas" if neighbour else "c1")


def test_a_pod_sends_nothing_in_the_clear_to_a_node_without_gotunnel_and_the_machine_keeps_its_way(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    world.host("n1", N1)
    serve("n1", HOST_PORT)
    world.put_node("n1", N1)
    wait_for("the filter refuses the pod", lambda: answers("w1-pod", N1, HOST_PORT) == "ConnectionRefusedError")
    assert ask("w1", N1, HOST_PORT) == f"n1 {HOME}"


@pytest.mark.parametrize("local", ["0.0.0.0", "10.0.0.50"])
def test_an_overlay_from_any_address_to_a_controller_that_is_the_gateway_is_in_the_tunnel(world, local):
    world.host("c1", "10.0.0.11")
    world.host("w1", "10.0.0.50", gateway=11)
    world.init("c1")
    world.join("w1")
    controller, worker = flannel.start_with_pods(world, "c1", "w1")
    run("w1", f"ip link delete {flannel.DEVICE}",
        f"ip link add {flannel.DEVICE} up address {worker.mac} type vxlan id 1 local {local} dstport {flannel.PORT} nolearning",
        f"ip address add {worker.address}/32 dev {flannel.DEVICE}")
    with counting("c1", "prerouting", f"iifname eth0 udp dport {flannel.PORT}") as in_the_clear:
        flannel.add_peer(worker, controller)
        wait_for("the overlay works", lambda: answers("w1-pod", "10.42.0.5") == "c1-pod")
        assert in_the_clear() == 0


@pytest.mark.parametrize("holder", ["router", "c1"])
def test_a_worker_and_its_pods_keep_a_controllers_program_at_its_external_ip(world, holder):
    internal = "10.0.0.11"
    if holder == "router":
        world.site("router", C1, c1=internal)
        run("router", f"nft add rule ip nat in ip daddr {C1} dnat to {internal}")
    else:
        world.host("c1", C1)
        run("c1", f"ip address add {internal}/32 dev eth0")
        world.addresses["c1"] = internal
    world.site("home", HOME, w1=W1_LAN)
    world.start_kubernetes("c1")
    node = distribution.controller_node("c1", internal)
    node["status"]["addresses"].append({"type": "ExternalIP", "address": C1})
    world.put(kubeapi.NODES, node)
    world.put(kubeapi.SLICES, kubeapi.endpoint_slice("kubernetes", [C1], 6443))
    with network_namespace("c1"), socket.create_server((C1 if holder == "c1" else "", 443)):
        world.machine("c1", "server").set_up(
            "init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", C1, "--peer-address", internal, "--yes")
        world.join("w1")
        flannel.start_with_pods(world, "c1", "w1")
        wait_for("its other ports are in the tunnel", lambda: answers("w1-pod", C1) == "c1")
        assert ask("w1-pod", C1, TRANSFER_PORT) == f"c1 {world.node('w1')}"
        for place in "w1", "w1-pod":
            connect(place, C1, 443).close()


@pytest.mark.parametrize("has_cilium", [False, True], ids=["plain", "cilium"])
def test_a_worker_in_another_vlan_keeps_the_controllers_programs_and_its_open_connection(world, has_cilium):
    world.site("router", HOME, c1="192.168.1.11", w1="192.168.20.10")
    if has_cilium:
        # Its chain CILIUM_OUTPUT.
        nft(world, "w1", """table ip cilium { chain out { type filter hook output priority 0
            meta mark set meta mark & 0xfffff0ff | 0xc00; }; }""")
    run("router", f"nft add rule ip nat in ip daddr {HOME} tcp dport 17000 dnat to 192.168.1.11")
    serve("c1", 2049)
    world.start_kubernetes("c1")
    world.machine("c1", "server").set_up(
        "init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", HOME, "--peer-address", "192.168.1.11",
        "--listen", ":17000", "--yes")
    with network_namespace("w1"):
        export = socket.create_server(("192.168.20.10", 2049))
    with network_namespace("c1"):
        controllers_mount = socket.create_connection(("192.168.20.10", 2049), commands.TIMEOUT, ("", 801))
    with export, controllers_mount, export.accept()[0] as served, connect("w1", "192.168.1.11", 2049) as mount:
        mount.recv(100)
        world.join("w1")
        served.sendall(b"?")
        assert controllers_mount.recv(1) == b"?"
        mount.sendall(b"!")
        assert mount.recv(1) == b"!"
    wait_for("a new connection works", lambda: ask("w1", "192.168.1.11", 2049, timeout=1) == "c1 192.168.20.10")


def test_a_worker_that_links_through_a_vpn_reaches_any_udp_port_of_its_end_after_the_vpn_has_gone(world):
    rent_a_controller(world)
    outside = count_packets(INTERNET, "prerouting", "udp dport 443")
    ask("w1", C1, 443, socket.SOCK_DGRAM, SILENCE)
    assert outside() == 0
    run("w1", "ip tuntap add vpn0 mode tun", "ip link set vpn0 up", f"ip route add {C1} dev vpn0")
    wait_for("w1 has noticed", lambda: json.loads((world["w1"].state / "node-network.json").read_text())["hasLinkedByVPN"])
    run("w1", "ip link delete vpn0")
    wait_for("the VPN's packets leave", lambda: ask("w1", C1, 443, socket.SOCK_DGRAM, SILENCE) and outside())


@pytest.mark.parametrize("place", ["w1", "w1-pod"])
def test_a_connection_that_began_in_the_clear_is_reset(world, place):
    world.host("c1", C1)
    world.site("home", HOME, w1=W1_LAN)
    world.pod("w1-pod", "10.42.1.5", "w1")
    nft(world, "w1", "table ip flannel { chain out { type nat hook postrouting priority 100; oif eth0 masquerade; }; }")
    world.init("c1")
    with connect(place, C1, TRANSFER_PORT) as early:
        assert early.recv(100).decode() == f"c1 {HOME}"
        world.join("w1")
        leaked = count_packets(INTERNET, "prerouting", f"tcp dport {TRANSFER_PORT}")
        early.sendall(b"password")
        with pytest.raises(ConnectionResetError):
            early.recv(100)
    assert leaked() == 0


def test_a_connection_is_reset_also_if_conntrack_first_sees_its_other_end(world):
    world.host("c1", C1)
    world.site("home", HOME, w1=W1_LAN)
    world.init("c1")
    with network_namespace("c1"):
        listener = socket.create_server((C1, 30080))
    with listener, connect("w1", C1, 30080) as early, listener.accept()[0] as far:
        world.join("w1")
        leaked = count_packets(INTERNET, "prerouting", "tcp dport 30080")
        far.sendall(b"event")
        assert early.recv(100) == b"event"

        def send():
            early.sendall(b"password")
            early.recv(100)

        with pytest.raises(ConnectionError):
            send()
        assert leaked() == 0


def test_the_overlay_leads_a_worker_to_pods_and_admitted_ports_only(world):
    rent_a_controller(world)
    world.host("w2", "192.0.2.7")
    serve("w2", SSH_PORT)
    world.join("w2")
    world.cable("eth1", c1="10.0.0.11", nas="10.0.0.50")
    serve("nas", TRANSFER_PORT)
    flannel.start_with_pods(world, "c1", "w1", "w2")
    # wg-quick's rule, which replaces a packet's mark.
    nft(world, "c1", """table ip wg { chain in { type filter hook prerouting priority -150
        meta l4proto udp meta mark set ct mark; }; }""")
    run("w1", "ip route add 10.0.0.50 via 10.42.0.0 dev flannel.1 onlink")
    for node, name in ("10.42.0.1", "c1"), ("10.42.2.1", "w2"):
        assert answers("w1-pod", node) == name
        for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
            assert ask("w1-pod", node, SSH_PORT, kind) == "ConnectionRefusedError"
    assert answers("w1-pod", "10.0.0.50") == "ConnectionRefusedError"
    assert answers("c1-pod", "10.42.2.1", SSH_PORT) == "w2"
    # By way of c1, whose own packets w2 trusts.
    run("w1", "ip route add 10.42.2.1 via 10.42.0.0 dev flannel.1 onlink")
    assert answers("w1-pod", "10.42.2.1", SSH_PORT) != "w2"


def test_a_forged_inner_source_earns_no_replies(world):
    """The first packet claims to be the victim's, so that the second looks like its reply."""
    rent_a_controller(world)
    world.cable("eth1", c1="10.0.0.11", nas="10.0.0.50")
    run("c1", "sysctl -w net.ipv4.conf.all.rp_filter=2")
    c1, _ = flannel.start_with_pods(world, "c1", "w1")
    world.cable("eth2", c1="10.0.1.11", stranger="10.0.1.66")
    opened = count_packets("c1-pod", "prerouting", f"udp dport {PORT}")
    for sender, door, victim, place in ("w1", C1, "10.0.0.50", "nas"), ("stranger", "10.0.1.11", "10.42.1.5", "w1-pod"):
        reached, before = count_packets(place, "prerouting", f"udp dport {PORT}"), opened()
        unwrapped = count_packets("c1", "prerouting", f"iifname {flannel.DEVICE} ip daddr {victim}")
        with connect(sender, door, flannel.PORT, socket.SOCK_DGRAM) as outer:
            outer.send(vxlan_frame(c1.mac, "10.42.0.5", source=victim))
            wait_for("the first packet has arrived", lambda before=before: opened() > before)
            outer.send(vxlan_frame(c1.mac, victim, source="10.42.0.5"))
            wait_for("the second is unwrapped", unwrapped)
        assert answers("c1-pod", "10.42.1.5") == "w1-pod"
        assert reached() == 0


def test_a_stranger_at_a_controllers_overlay_port_reaches_no_worker(world):
    rent_a_controller(world)
    run("c1", "sysctl -w net.ipv4.conf.all.rp_filter=2")
    c1, _ = flannel.start_with_pods(world, "c1", "w1")
    world.host("stranger", "192.0.2.66")
    run("stranger", f"ip link add vx up type vxlan id 1 remote {C1} dstport {flannel.PORT}",
        f"ip neighbour add 10.42.0.0 lladdr {c1.mac} dev vx",
        *(f"ip route add {to} via 10.42.0.0 dev vx onlink src 192.0.2.66" for to in ("10.42.0.0/16", "198.19.0.0/16")))
    # The end of the overlay's own check may still be on its way.
    arrived = count_packets("w1", "prerouting", f"tcp dport {TRANSFER_PORT} tcp flags syn")
    at_the_controller = count_packets("c1-pod", "prerouting", f"tcp dport {TRANSFER_PORT} ip saddr 192.0.2.66")
    assert (answers("stranger", "10.42.0.5", timeout=SILENCE), at_the_controller()) == ("TimeoutError", 0)
    # A Node's overlay may send from another of its addresses.
    node = kubeapi.node("n1", "10.7.0.21")
    node["status"]["addresses"].append({"type": "ExternalIP", "address": "192.0.2.66"})
    world.put(kubeapi.NODES, node)
    wait_for("the controller's own pod is reached", lambda: answers("stranger", "10.42.0.5") and at_the_controller())
    for target in world.node("w1"), "10.42.1.5":
        assert answers("stranger", target, timeout=SILENCE) == "TimeoutError"
    assert arrived() == 0


def test_a_neighbour_reaches_published_services_and_no_cluster_ip(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    put_service(world, "db", "10.96.0.25")
    nft(world, "w1", """table ip proxy {
        chain in { type nat hook prerouting priority -100; ip daddr { 10.96.0.25, 192.168.1.240 } dnat to 10.42.0.5; }
        chain out { type nat hook postrouting priority 100; ct status dnat masquerade; }; }""")
    run("laptop", *(f"ip route add {to} via {W1_LAN}" for to in ("10.96.0.0/12", "192.168.1.240", C1)))
    assert answers("w1-pod", "10.96.0.25") == "c1-pod"
    assert answers("laptop", "192.168.1.240") == "c1-pod", "a load balancer's address"
    wait_for("the ClusterIP is closed", lambda: answers("laptop", "10.96.0.25", timeout=SILENCE) == "TimeoutError")
    with pytest.raises(TimeoutError):
        connect("laptop", "10.96.0.1", 443, timeout=SILENCE)
    connect("w1-pod", "10.96.0.1", 443).close()


def test_nothing_for_a_cluster_ip_reaches_the_provider_while_kube_proxy_has_no_rule(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    put_service(world, "dns", "10.96.0.10")
    put_service(world, "db", "10.103.4.4")
    world.put(kubeapi.NODES, kubeapi.node("w1", world.node("w1")) | {"spec": {"podCIDRs": ["10.42.1.0/24"]}})
    wait_for("w1 knows them", lambda: "10.103.4.4" in run("w1", "ip route show table all"))
    wait_for("w1 knows its pods", lambda: "from 10.42.1.0/24" in run("w1", "ip rule"))
    rules = run("w1", "ip rule")
    put_service(world, "new", "10.110.0.7")
    wait_for("w1 knows a new one", lambda: "10.110.0.7" in run("w1", "ip route show table all"))
    assert run("w1", "ip rule") == rules, "a change of the rules loses packets"

    def leaves(place, address):
        left = count_packets("home", "prerouting", f"ip daddr {address}")
        ask(place, address, TRANSFER_PORT, socket.SOCK_STREAM, 0.1)
        with network_namespace(place), socket.socket(type=socket.SOCK_DGRAM) as resolver, suppress(PermissionError):
            resolver.sendto(b"?", (address, 53))
        return left() > 0

    def assert_closed():
        for place, keeps_other_addresses in ("w1", True), ("w1-pod", False):
            left = [leaves(place, address) for address in ("10.96.0.10", "10.103.4.4", "10.96.0.9")]
            assert left == [False, False, keeps_other_addresses], place

    assert_closed()
    default_route = run("w1", "ip route show default")
    run("w1", "ip route delete default")
    wait_for("w1 has seen that", lambda: "src 192.168.1.11" not in run("w1", "ip route show table 17003"))
    world.children.kill("w1")
    run("w1", f"ip route add {default_route}")
    assert [leaves(place, "10.96.0.10") for place in ("w1", "w1-pod")] == [False, False]
    world["w1"].start()
    wait_for("w1 has seen the route", lambda: "src 192.168.1.11" in run("w1", "ip route show table 17003"))
    wait_for("w1 has its usual rules", lambda: "unreachable" not in run("w1", "ip rule"))
    world.children.kill("w1")
    run("w1", "nft flush ruleset")
    assert_closed()


def test_cluster_ips_stay_closed_and_their_neighbours_open_beside_the_route_of_last_resort(world):
    rent_a_controller(world)
    put_service(world, "db", "10.96.0.25")
    default_route = run("w1", "ip route show default")
    run("w1", f"ip route add {C1} via 192.168.1.1", "ip route delete default")
    wait_for("w1 knows it", lambda: "10.96.0.25" in run("w1", "ip route show table all"))
    wait_for("w1 has the last rule", lambda: "169.254.1.1" in run("w1", "ip rule"))
    world.children.kill("w1")
    run("w1", f"ip route add {default_route}")
    assert "gotunnel0" in run("w1", "ip route get 10.96.0.25")
    assert "eth0" in run("w1", "ip route get 10.96.0.26")


def test_lan_hosts_near_the_cluster_ips_open_none(world):
    rent_a_controller(world)
    put_service(world, "db", "10.43.200.7")
    hosts = ["10.32.1.5", "10.33.2.6", "10.34.7.20", "10.35.0.9", "10.36.3.3"]
    world.set_settings(json.dumps({"kubernetes": {"lan_hosts": [{"address": host, "ports": [5432]} for host in hosts]}}))
    wait_for("w1 knows all", lambda: all(known in run("w1", "ip route show table all") for known in (*hosts, "10.43.200.7")))
    wait_for("the ClusterIP is closed", lambda: "gotunnel0" in run("w1", "ip route get 10.43.200.7"))
    assert "eth0" in run("w1", "ip route get 10.32.1.5 ipproto tcp dport 22")


def test_the_machine_calls_a_service_from_the_address_that_it_always_had(world):
    rent_a_controller(world)
    put_service(world, "nas", "10.96.0.20")
    wait_for("w1 knows it", lambda: "10.96.0.20" in run("w1", "ip route show table all"))
    run("w1", "sysctl -w net.ipv4.conf.all.rp_filter=1")
    nft(world, "w1", """table ip kube { chain out { type nat hook output priority -100
        ip daddr 10.96.0.20 dnat to 192.168.1.20; }; }""")

    def calls():
        return {ask("w1", "10.96.0.20", TRANSFER_PORT, kind) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)}

    assert calls() == {f"laptop {W1_LAN}"}
    world.children.kill("w1")
    assert calls() == {f"laptop {W1_LAN}"}


def test_a_service_without_endpoints_refuses_a_pod_at_once(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    world.put(kubeapi.NODES, kubeapi.node("w1", world.node("w1")) | {"spec": {"podCIDRs": ["10.42.1.0/24"]}})
    put_service(world, "db", "10.96.0.25")
    wait_for("w1 knows the range", lambda: "unserved" in run("w1", "nft list ruleset"))
    nft(world, "w1", "table ip proxy { chain forward { type filter hook forward priority 0; ip daddr 10.96.0.25 reject; }; }")
    assert answers("w1-pod", "10.96.0.25") == "ConnectionRefusedError"


def test_a_site_that_lies_among_the_cluster_ips_is_not_cut_off(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    world.put(kubeapi.NODES, kubeapi.node("w1", world.node("w1")) | {"spec": {"podCIDRs": ["10.42.1.0/24"]}})
    world.cable("eth1", w1="10.100.0.11", nas="10.100.0.50")
    world.host("printer", "10.101.77.5", "home")
    put_service(world, "three", "10.101.3.7")
    put_service(world, "four", "10.101.200.9")
    add_host_port(world, "w1", "10.42.1.5")
    serve("w1", SSH_PORT)
    put_service(world, "one", "10.100.3.7")
    put_service(world, "two", "10.100.200.9")
    wait_for("w1 knows the range", lambda: "10.100.1.0-10.101.255.255" in run("w1", "nft list ruleset"))
    assert answers("nas", "10.100.0.11", SSH_PORT) == "w1"
    assert answers("nas", "10.100.0.11", HOST_PORT) == "w1-pod"
    assert answers("printer", W1_LAN, HOST_PORT) == "w1-pod"
    assert answers("w1-pod", "10.101.77.5") == "printer"
    world.children.kill("w1")
    run("w1", "ip address add 10.100.9.9/32 dev eth1")
    run("nas", "ip route add 10.100.9.9 via 10.100.0.11")
    assert answers("nas", "10.100.9.9", SSH_PORT) == "w1", "an address that the rules do not know"


def test_a_site_above_all_cluster_ips_keeps_its_other_subnets(world):
    rent_a_controller(world)
    flannel.start_with_pods(world, "c1", "w1")
    world.put(kubeapi.NODES, kubeapi.node("w1", world.node("w1")) | {"spec": {"podCIDRs": ["10.42.1.0/24"]}})
    run("w1", "ip address add 10.110.1.10/24 dev eth0")
    world.host("printer", "10.101.77.5", "home")
    for number, address in enumerate(["10.96.0.10", "10.101.3.7", "10.101.200.9"]):
        put_service(world, f"service-{number}", address)
    wait_for("w1 knows the range", lambda: "10.101.0.0/16" in ruleset("w1"))
    assert answers("w1-pod", "10.101.77.5") == "printer"
    wait_for("w1 knows the address", lambda: "10.101.3.7" in run("w1", "ip route show table all"))
    left = count_packets("home", "prerouting", "ip daddr 10.101.3.7")
    ask("w1-pod", "10.101.3.7", TRANSFER_PORT, socket.SOCK_DGRAM, SILENCE)
    assert left() == 0


def test_a_wide_netmask_or_an_interface_that_comes_later_opens_no_cluster_ip(world):
    rent_a_controller(world)
    run("w1", "ip address add 10.0.0.10/8 dev eth0")
    put_service(world, "db", "10.96.0.25")
    wait_for("w1 knows the range", lambda: "10.96.0.0/27" in run("w1", "nft list ruleset"))
    assert_saved_ruleset_loads("w1")
    world.children.kill("w1")
    run("w1", "ip link add kube-ipvs0 type bridge", "ip address add 10.96.0.25/32 dev kube-ipvs0")
    run("laptop", f"ip route add 10.96.0.0/12 via {W1_LAN}")
    assert answers("w1", "10.96.0.25") == answers("laptop", W1_LAN) == "w1"
    assert answers("laptop", "10.96.0.25", timeout=SILENCE) == "TimeoutError"


def test_netbirds_marks_are_not_taken_for_the_overlays(world):
    rent_a_controller(world)
    serve("w1", SSH_PORT)
    nft(world, "w1", "table ip netbird { chain in { type filter hook prerouting priority -150; meta mark set 0x1bd20; }; }")
    assert answers("laptop", W1_LAN, SSH_PORT) == "w1"


def test_a_worker_that_boots_without_its_client_keeps_the_programs_of_a_controller_in_its_lan(world):
    world.site("router", HOME, c1="192.168.1.11", w1="192.168.1.10")
    serve("c1", SSH_PORT)
    world.init("c1")
    world.join("w1")
    w1 = world["w1"]

    def has_stored_its_way():
        stored = json.loads((w1.state / "node-network.json").read_text())
        return stored["reachedNodes"] and stored["hostPrograms"]

    wait_for("w1 has stored its way", has_stored_its_way)
    w1.stop()
    run("w1", "ip link delete gotunnel0", "nft flush ruleset", "ip address flush dev eth0")
    commands.run(*w1.launcher, w1.programs / "gotunnel-client", "--protect", "--config", w1.configuration)
    run("w1", "ip address add 192.168.1.10/24 dev eth0")
    assert ask("w1", "192.168.1.11", SSH_PORT) == "c1 192.168.1.10"
    assert answers("w1", "192.168.1.11", timeout=SILENCE) != "c1"


@pytest.mark.parametrize("name", ["c1", "w1"])
def test_a_daemon_that_refuses_its_file_after_a_boot_still_closes_the_ways(world, name):
    rent_a_controller(world)
    machine, target = world[name], world.node("w1" if name == "c1" else "c1")
    wait_for("the state is stored", lambda: C1 in json.loads((machine.state / "node-network.json").read_text())["hosts"])
    machine.stop()
    run(name, "ip link delete gotunnel0", "nft flush ruleset")
    valid = machine.configuration.read_text()
    machine.configuration.write_text(valid + "  log_levle: debug\n")
    daemon = machine.programs / f"gotunnel-{machine.role}"
    assert commands.attempt(*machine.launcher, daemon, "--config", machine.configuration).returncode == 78
    leaked = count_packets(INTERNET, "prerouting", f"udp dport {TRANSFER_PORT}")
    for _ in "with nftables", "after a flush":
        assert ask(name, target, TRANSFER_PORT, socket.SOCK_DGRAM, SILENCE).endswith("Error")
        run(name, "nft flush ruleset")
    assert leaked() == 0
    machine.configuration.write_text(valid)
    machine.start()
    world.wait_until_connected("w1", "c1")
    assert "unreachable" not in run(name, "ip route")


def test_a_udp_server_on_a_worker_answers_from_the_address_that_was_called(world):
    world.host("c1", C1)
    world.host("w1", "192.0.2.7")
    world.cable("eth1", w1="192.168.7.1", laptop="192.168.7.2")
    world.pod("w1-pod", "10.42.1.5", "w1")
    world.init("c1")
    world.join("w1")
    world.wait_until_connected("w1", "c1")
    node = world.node("w1")
    run("laptop", f"ip route add {node} via 192.168.7.1")
    with wildcard_udp_server("w1"):
        for place, address in ("laptop", node), ("w1-pod", node), ("c1", node), ("c1", "192.0.2.7"), ("laptop", "192.168.7.1"):
            assert ask(place, address, UDP_PORT, socket.SOCK_DGRAM) == "w1", (place, address)


def test_a_udp_call_outlasts_the_replacement_of_the_tables_on_its_way(world):
    for number, name in enumerate(("c1", "c2")):
        world.host(name, f"203.0.113.1{number + 1}")
    world.site("home", HOME, w1=W1_LAN)
    world.init("c1", "c2")
    world.join("w1")
    world.wait_for_links("w1", 2)
    wait_for("c1 has its fallback route", lambda: "metric 17001" in run("c1", "ip route"))
    world["c1"].stop()
    wait_for("TCP passes", lambda: world.reaches("c1", "w1"))
    with network_namespace("w1"):
        server = socket.socket(type=socket.SOCK_DGRAM)
    with server, connect("c1", world.node("w1"), 30053, socket.SOCK_DGRAM) as caller:
        server.bind(("", 30053))
        server.settimeout(commands.TIMEOUT)
        caller.send(b"call")
        address = server.recvfrom(100)[1]
        for name in "c2", "w1":
            run(name, "nft add rule inet gotunnel_nodes refuse counter comment foreign")
            wait_for(f"{name} has replaced its table", lambda name=name: "foreign" not in ruleset(name))
        server.sendto(b"answer", address)
        assert caller.recv(100) == b"answer"
    assert_saved_ruleset_loads("c2")


def test_udp_replies_reach_a_controller_whose_server_is_stopped(world):
    controllers = "c1", "c2", "c3"
    for number, name in enumerate(controllers):
        world.host(name, f"203.0.113.1{number + 1}")
    world.site("home", HOME, w1=W1_LAN)
    world.init(*controllers)
    world.join("w1")
    world.wait_for_links("w1", 3)
    for name in controllers:
        wait_for(f"{name} has its fallback route", lambda name=name: "metric 17001" in run(name, "ip route"))
        world[name].stop()
        wait_for("TCP passes", lambda name=name: world.reaches(name, "w1"))
        assert {ask(name, world.node("w1"), TRANSFER_PORT, socket.SOCK_DGRAM).split()[0] for _ in range(20)} == {"w1"}
        world[name].start()
        world.wait_for_links("w1", 3)
