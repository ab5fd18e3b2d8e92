"""All that holds for IPv4 holds for IPv6."""

import socket
import struct
from contextlib import ExitStack
from itertools import permutations

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.hosts import (
    KUBELET_PORT,
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_answers,
    assert_saved_ruleset_loads,
    connect,
    count_packets,
    has_route,
    run,
    transfer_from,
)
from tunnelkit.namespaces import network_namespace

from support.doctor import doctor
from support.processes import new_world

from .overlay import DAEMONS, OFF, ON, add_overlay, damage, wait_for_long_packets
from .world import HOME, LAN, LAN_IPV6, ORDINARY, SERVERS, WORKERS, DualStackWorld

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "ethtool")]

WORKERS_RANGE = "fd6b:3e91:c427::/96"
IPV6_MTU = 24


@pytest.fixture(scope="module")
def shared_site(programs):
    with new_world(programs, DualStackWorld) as site:
        for host in DAEMONS:
            site.start(host)
        site.wait_until_whole()
        for worker in WORKERS:
            site.put_node(worker, site.node(worker), site.node(worker, 6))
        run(ORDINARY, f"ip route add {WORKERS_RANGE} via {LAN_IPV6['c1']}")
        for server in SERVERS:
            # A veth would pass pending checksums on, and nobody would verify them.
            run(server, "ethtool -K eth0 tx off")
        yield site


def test_every_node_reaches_every_other_from_its_internal_ip(site):
    """The datagrams travel as fragments."""
    assert site.reaches(ORDINARY, "w1", version=6)
    for source, target in *permutations(("c1", *WORKERS), 2), ("w1", ORDINARY):
        assert_answers(source, site.node(target, 6), f"{target} {site.node(source, 6)}", TRANSFER_PORT)
    for host in "c1", "w1":
        assert_saved_ruleset_loads(host)
        assert site.reasons(host).strip() == ""
    # flanneld would choose it.
    assert "inet6" not in run("c1", "ip address show gotunnel0")


@pytest.mark.parametrize(("version", "workers", "controllers"), [(4, "198.19.0.0/16", LAN), (6, WORKERS_RANGE, LAN_IPV6)])
def test_udp_answers_return_by_the_controller_that_has_forwarded_their_call(site, version, workers, controllers):
    """Routing rules stand for the hash by which a route by hand spreads the calls. The answers travel as fragments, and their
    program has left their source to the kernel."""
    family, worker = socket.AF_INET if version == 4 else socket.AF_INET6, (site.node("w1", version), 8125)
    with ExitStack() as stack:
        def bound(place, port):
            with network_namespace(place):
                datagrams = stack.enter_context(socket.socket(family, socket.SOCK_DGRAM))
            datagrams.settimeout(TIMEOUT)
            datagrams.bind(("", port))
            return datagrams

        server, callers = bound("w1", worker[1]), []
        for port, name in enumerate(SERVERS, start=5001):
            rule = f"ipproto udp sport {port} lookup {port}"
            run(ORDINARY, f"ip route add {workers} via {controllers[name]} table {port}", f"ip -{version} rule add {rule}")
            stack.callback(run, ORDINARY, f"ip -{version} rule delete {rule}")
            callers.append(bound(ORDINARY, port))
            callers[-1].sendto(name.encode(), worker)
        for name, caller in [server.recvfrom(100) for _ in callers]:
            server.sendto(name * 1_500, caller)
        answers = [caller.recvfrom(4_000) for caller in callers]
        assert [(text, sender[:2]) for text, sender in answers] == [(name.encode() * 1_500, worker) for name in SERVERS]


def test_a_node_without_gotunnel_is_answered_through_dnat_to_the_workers_other_address(site):
    run(ORDINARY, f"ip route replace 198.19.0.0/16 via {LAN['c1']}")
    run("w1", f"""nft table ip service {{ chain in {{ type nat hook prerouting priority -100 ;
        udp dport 30053 dnat to {HOME}:5360 ; }} ; }}""")
    with network_namespace("w1"):
        server = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    with server, connect(ORDINARY, site.node("w1"), 30053, socket.SOCK_DGRAM) as caller:
        server.settimeout(TIMEOUT)
        server.bind((HOME, 5360))
        caller.send(b"?")
        server.sendto(*server.recvfrom(10))
        assert caller.recv(10) == b"?"
    run("w1", "nft delete table ip service")
    run(ORDINARY, "ip route delete 198.19.0.0/16")


def test_no_overlay_leaves_for_another_address_of_a_worker(site):
    provider, wrong = "fd00:77::1", "2001:db8:77::5"

    def leaves(port):
        return ask("c1", wrong, port, socket.SOCK_DGRAM, timeout=0.1) != "PermissionError"

    run("c1", "ip link add uplink up type veth peer name provider", "ip link set provider up",
        f"ip route add default via {provider} dev uplink onlink metric 1")
    try:
        assert leaves(8472)
        site.put_node("w1", site.node("w1"), wrong)
        wait_for("the overlay is dropped", lambda: not leaves(8472))
        assert leaves(9)
    finally:
        site.put_node("w1", site.node("w1"), site.node("w1", 6))
        run("c1", "ip link delete uplink")


def test_the_filter_admits_the_same_ports(site):
    for target in "c1", ORDINARY, "w2":
        assert ask("w1", site.node(target, 6), SSH_PORT) == "ConnectionRefusedError"
    assert ask("c1", site.node("w1", 6), SSH_PORT) == f"w1 {LAN_IPV6['c1']}"


@pytest.mark.parametrize(("source", "target"), [("w1", "c1"), ("c1", "w1")])
def test_a_datagrams_sender_learns_the_path_mtu(site, source, target):
    """As to a NodePort, behind which the overlay has less room."""
    run(target, "ip link add narrow up mtu 1300 type veth peer name other", "ip link set other up",
        "ip route add fd00:99::/64 dev narrow", """nft table ip6 service { chain in { type nat hook prerouting priority -100 ;
            udp dport 30009 dnat to fd00:99::1 ; } ; }""")

    def path_mtu():
        with connect(source, site.node(target, 6), 30009, socket.SOCK_DGRAM) as sender:
            mtu = sender.getsockopt(socket.IPPROTO_IPV6, IPV6_MTU)
            sender.send(bytes(1_400))
            return mtu

    site.wait("a new socket knows it", lambda: path_mtu() == 1_300)
    run(target, "ip link delete narrow", "nft delete table ip6 service")
    run(source, "ip -6 route flush cache table all")


def send_raw(host, source, target, extension=b""):
    """A datagram to an admitted port, straight into the device."""
    udp = struct.pack("!4H", 1, TRANSFER_PORT, 8, 1)
    addresses = b"".join(socket.inet_pton(socket.AF_INET6, address) for address in (source, target))
    header = struct.pack("!IHBB", 6 << 28, len(extension + udp), socket.IPPROTO_ROUTING if extension else socket.IPPROTO_UDP, 64)
    with network_namespace(host), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as raw:
        raw.sendto(header + addresses + extension + udp, ("gotunnel0", 0x86DD))


def test_other_sources_and_routing_headers_are_dropped(site):
    own, target = site.node("w1", 6), site.node("w2", 6)
    arrived = count_packets("w2", "prerouting", "udp sport 1", "ip6")
    forbidden, malformed = site.dropped(SERVERS, "forbidden"), site.dropped(["w1"], "malformed")
    for source in LAN_IPV6["c1"], target, "2001:db8::1":
        send_raw("w1", source, target)
    # A controller has no address in the workers' range.
    send_raw("w1", own, "fd6b:3e91:c427::192.0.2.1")
    send_raw("w1", own, target, bytes([socket.IPPROTO_UDP, 0, 4, 0, 0, 0, 0, 0]))
    send_raw("w1", own, target)
    site.wait("the valid one has arrived", arrived)
    site.wait("the others are counted", lambda: site.dropped(SERVERS, "forbidden") == forbidden + 4)
    assert (arrived(), site.dropped(["w1"], "malformed")) == (1, malformed + 1)


def test_routes_ping_and_doctor_show_both_families(site):
    address = site.node("w2", 6)
    assert {"destination": address, "kind": "node_network", "via": "client w2", "state": "ok"} in site["c1"].routes()
    assert {WORKERS_RANGE, *LAN_IPV6.values()} <= {row["destination"] for row in site["w1"].routes() if row["via"] == "tunnel"}
    probes = site["w1"].ctl("ping", "w2")
    assert [probe.get("family") for probe in probes if "rtt_seconds" in probe] == [None, "IPv6"] * 3
    assert not any(f"{address} does not answer" in line for line in doctor(site["c1"], "nodes", "--nodes"))
    run("w2", "nft table ip6 broken { chain in { type filter hook input priority 0 ; drop ; } ; }")
    try:
        assert any(f"{address} does not answer" in line for line in doctor(site["c1"], "nodes", "--nodes"))
    finally:
        run("w2", "nft delete table ip6 broken")


def test_a_controller_whose_server_is_killed_falls_back(site):
    site.wait("c1 has its fallback", lambda: has_route("c1", f"{WORKERS_RANGE} via {LAN_IPV6['c2']}"))
    with transfer_from("c1", site.node("w1", 6)) as own, transfer_from("w2", site.node("w1", 6)) as relayed:
        site.children.kill("c1")
        own.progress()
        relayed.progress()
        site.start("c1")
        site.wait("c1 uses its device", lambda: "gotunnel0" in run("c1", f"ip route get {site.node('w1', 6)}"))
        own.progress()


def test_an_overlay_never_leaves_by_a_default_route(site):
    run("w1", "ip address add 2001:db8:1::2/64 dev eth0 nodad", "ip route add default via 2001:db8:1::1")
    site.wait("the route of last resort is gone", lambda: "17003" not in run("w1", "ip -6 rule"))
    for target in site.node("w2", 6), LAN_IPV6["c1"]:
        with connect("w1", "2001:db8:1::1", 9, socket.SOCK_DGRAM) as overlay:
            overlay.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, b"eth0")
            with pytest.raises(PermissionError):
                overlay.sendto(b"pod", (target, 8472))
    run("w1", "ip route delete default via 2001:db8:1::1", "ip address delete 2001:db8:1::2/64 dev eth0")


def test_a_worker_with_ipv6_disabled_goes_on_with_ipv4(site):
    run("w2", "sysctl -w net.ipv6.conf.all.disable_ipv6=1")
    try:
        site.wait("w2 says so", lambda: "only IPv4 is carried here, because IPv6 is disabled" in site.reasons("w2"))
        site.wait("c1 says so", lambda: "w2 is reached only by IPv4" in site.reasons("c1"))
        assert site.reaches("w1", "w2", KUBELET_PORT)
        assert "lookup 17002" not in run("w2", "ip -6 rule")
    finally:
        run("w2", "sysctl -w net.ipv6.conf.all.disable_ipv6=0")


@pytest.mark.parametrize("kind", [ON, OFF], ids=["offload", "split"])
def test_an_overlay_of_either_family_inside_either(site, kind):
    for host in ("c1", "w2") if kind else ():
        site.restart(host, **kind)
    site.wait_until_whole()
    is_unsplit = not kind and "tx-udp_tnl-segmentation: on" in run("w1", "ethtool -k gotunnel0")
    before = damage(site)
    for outer, inner, target in (6, 6, "c1"), (6, 6, ORDINARY), (6, 6, "w2"), (4, 6, "w2"), (6, 4, "w2"):
        with transfer_from("w1", add_overlay(site, 1, "w1", target, outer=outer, inner=inner), size=60_001) as transfer:
            if is_unsplit and target != ORDINARY:
                wait_for_long_packets(site, target, "overlay1", "rx")
            transfer.progress()
        for host in "w1", target:
            run(host, "ip link delete overlay1")
    assert damage(site) == before
