"""What the generated machines do not go through."""

import json
import signal
import socket
import struct
from contextlib import ExitStack
from itertools import product

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.hosts import CLOSED_PORT, SSH_PORT, TRANSFER_PORT, connect, count_packets, run
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET, lan_of

from support.doctor import doctor

from .host import BOTH, WEBSITE, Forwarded
from .parts import CNI, DefaultRoute, Firewall, Line, Link, Parts, SecondUplink, Situation
from .site import PRIVATE, SERVICE, Site, answer, wait_until_the_daemon_has_looked

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "conntrack")]
PLAIN = Parts(BOTH)
NAME = "tunnel.example"
C1 = {4: "203.0.113.11", 6: "2001:db8:113::11"}


def set_up(world, worker=PLAIN, **options):
    site = Site(world, Situation(PLAIN, worker, is_dual_stack=True, **options))
    site.set_up()
    return site


def restart(site, name):
    site.world.children.kill(name)
    site.world[name].start()
    site.wait_until_linked()


def open_connection(stack, world, source, target, version):
    """Returns both of its ends."""
    with network_namespace(target):
        server = socket.create_server(("::", CLOSED_PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    with server:
        near = stack.enter_context(connect(source, world.node(target, version), CLOSED_PORT))
        far = stack.enter_context(server.accept()[0])
    far.settimeout(TIMEOUT)
    return near, far


@pytest.mark.parametrize("opens_pod_ports", [True, False])
def test_a_connection_outlasts_conntrack_whichever_end_speaks_next(world, opens_pod_ports):
    set_up(world, opens_pod_ports=opens_pod_ports)
    for pair, version, order in product([("w1", "c1"), ("c1", "w1"), ("w1", "w2"), ("w2", "c1")], BOTH, (1, -1)):
        with ExitStack() as stack:
            first, second = open_connection(stack, world, *pair, version)[::order]
            for name in pair:
                run(name, "conntrack -F")
            for sender, receiver in (first, second), (second, first):
                sender.send(b"!")
                assert receiver.recv(1) == b"!", (pair, version, order)


def test_firewalld_passes_a_controllers_ipv6_replies_and_no_mark_stays(world):
    set_up(world, Parts(BOTH, firewall=Firewall.IPV6_RPFILTER))
    marked = count_packets("w1", "forward", "iifname gotunnel0 meta mark != 0", "ip6")
    for place in "w1", "w1-pod":
        assert answer((place, world.node("c1", 6), TRANSFER_PORT)) == f"c1 {world.node('w1', 6)}"
    assert marked() == 0


@pytest.mark.parametrize("masquerades", [True, False], ids=["by-its-mark", "by-its-route"])
def test_a_link_passes_a_service_at_the_servers_address(world, masquerades):
    site = set_up(world, link=Link.INGRESS)
    site.start_kube_proxy(masquerades)
    to_the_pod = count_packets("overlay", "prerouting", "tcp dport 17000", "inet")
    restart(site, "w1")
    assert to_the_pod() == 0
    assert answer(("w1", world.node("c1"), 17000), 0.2) is None
    wait_for("another program's connection has gone to the pod", to_the_pod)


def test_a_worker_with_one_family_does_not_dial_the_other_through_the_tunnel(world):
    site = set_up(world, Parts((6,)))
    world.set_settings("kubernetes: {allow_ports: [17000]}")
    dialled = count_packets("w1", "postrouting", "oifname gotunnel0 tcp dport 17000", "inet")
    restart(site, "w1")
    assert [line.split()[0] for line in doctor(world["w1"], "port")] == ["ok", "skipped"]
    assert dialled() == 0


def test_nor_does_one_whose_links_have_no_mark(world):
    site = set_up(world, Parts((6,), second_uplink=SecondUplink.DEAD_BY_MARK))
    dialled = count_packets("c1", "prerouting", "iifname gotunnel0 tcp dport 17000", "inet")
    restart(site, "w1")
    with pytest.raises(OSError, match="unreachable"):
        connect("w1", site.c1.uplink.machine[4], 17000)
    assert dialled() == 0


def test_other_programs_see_no_mark_on_a_link(world):
    """A firewall for several providers, such as mwan3, classifies only the packets that have none."""
    site = Site(world, Situation(PLAIN, PLAIN))
    site.w1.nft("""table inet providers { chain out { type route hook output priority -150
        meta l4proto tcp meta mark != 0 counter drop; }; }""")
    site.set_up()
    restart(site, "w1")
    assert "fwmark:0x1002" in run("w1", "ss -Htne dport = 17000")
    assert "counter packets 0 " in run("w1", "nft list table inet providers")


def test_the_route_of_last_resort_serves_calico_and_strands_no_socket(world):
    site = set_up(world, Parts(BOTH, cni=CNI.CALICO))
    site.start_kube_proxy()
    run("w1", f"sysctl -w net.ipv4.conf.{CNI.CALICO.value}.proxy_arp=1", "ip -4 route delete default")
    run("w1-pod", "ip route replace default via 169.254.1.1 dev eth0 onlink")
    wait_for("w1 has the route", lambda: "default dev gotunnel0 table 17003" in run("w1", "ip -4 route show table all"))
    from_w1 = f"w2 {world.node('w1')}"
    assert answer(("w1-pod", world.node("w2"), TRANSFER_PORT)) == from_w1
    source = site.w1.lan.router[4], 0
    with network_namespace("w1"), socket.create_connection((SERVICE[4], TRANSFER_PORT), TIMEOUT, source) as bound:
        assert bound.recv(100).decode() == from_w1
    with connect("w1", world.addresses["w2"], TRANSFER_PORT, socket.SOCK_DGRAM) as early:
        site.w1.add_routes([4])
        early.send(b"?")
        assert early.recv(100).decode() == f"w2 {site.w1.uplink.machine[4]}"


def test_a_lan_with_another_router_keeps_its_own_path_to_the_controller(world):
    site = Site(world, Situation(PLAIN, PLAIN))
    run("w1", f"ip route add 192.168.7.0/24 via {site.w1.lan.machine[4]}")
    site.set_up()
    assert answer(("w1-nas", world.node("c1"), TRANSFER_PORT)) == f"c1 {site.w1.uplink.machine[4]}"


@pytest.mark.parametrize(("line", "second"), [(Line.PPP, SecondUplink.NONE), (Line.ETHERNET, SecondUplink.BY_SOURCE)])
def test_the_line_by_which_a_worker_is_dialled_is_closed_even_without_a_default_route(world, line, second):
    site = set_up(world, Parts((4,), line, DefaultRoute.NONE, second), link=Link.DIALLED)
    run(INTERNET, f"ip route add {world.node('w2')} via {site.w1.uplink.machine[4]}")
    arrived = count_packets("w1", "prerouting", f"iifname {site.w1.device} ip daddr {world.node('w2')}")
    for _ in "after join", "after a restart":
        assert answer(("w1-pod", world.node("w2"), TRANSFER_PORT)) == f"w2 {world.node('w1')}"
        assert answer((INTERNET, world.node("w2"), TRANSFER_PORT), 0.5) is None
        restart(site, "w1")
    assert arrived()


def test_a_flap_opens_a_dialled_worker_to_no_neighbour(world):
    site = set_up(world, Parts((4,), default_route=DefaultRoute.NONE), link=Link.DIALLED)
    site.w1.set_lines("down")
    wait_until_the_daemon_has_looked(world, "w1")
    world.children.process("w1").send_signal(signal.SIGSTOP)
    site.w1.set_lines("up")
    site.w1.add_routes([4])
    run(INTERNET, f"ip route add {world.node('w2')} via {site.w1.uplink.machine[4]}")
    arrived = count_packets("w1", "prerouting", f"iifname eth0 ip daddr {world.node('w2')}")
    entered = count_packets("w1", "postrouting", f"iifname eth0 ip daddr {world.node('w2')}")
    wait_for("a packet arrives", lambda: answer((INTERNET, world.node("w2"), TRANSFER_PORT), 0.2) or arrived())
    world.children.process("w1").send_signal(signal.SIGCONT)
    assert entered() == 0


def test_an_ordinary_nodes_fallback_route_serves_its_pods_and_not_its_provider(world):
    site = set_up(world, link=Link.ORDINARY_NODE, has_private_internal_ip=True)
    world["w1"].stop()
    for version in BOTH:
        path = "w1-pod", world.node("w2", version), TRANSFER_PORT
        assert wait_for("the pod gets through", lambda path=path: answer(path, 1)) == f"w2 {PRIVATE.machine[version]}"
        run(INTERNET, f"ip route add {world.node('w2', version)} via {site.w1.uplink.machine[version]}")
        arrived = count_packets("w1", "prerouting", f"iifname eth0 tcp dport {TRANSFER_PORT}", "inet")
        assert answer((INTERNET, *path[1:]), 0.5) is None
        assert arrived()


def test_programs_see_that_the_uplink_is_down(world):
    site = set_up(world)
    world.children.kill("w1")
    site.w1.unplug()
    world["w1"].start()
    wait_for("no table has a default route", lambda: "default" not in run("w1", "ip route show table all"))
    for address in *WEBSITE.values(), world.node("c1"):
        with pytest.raises(OSError, match="Network is unreachable"):
            connect("w1", address, SSH_PORT, socket.SOCK_DGRAM)


def test_a_refusal_names_the_port_that_was_dialled_and_a_node_port_leads_anywhere(world):
    def refused():
        assert answer(("w2", world.node("w1"), Forwarded.NAS)) is None
        return [row["destination"] for row in world["w1"].routes() if row["via"] == "filter"]

    site = set_up(world)
    # The counters start again with each new table, as when the Node gets its podCIDR.
    assert wait_for("it is listed", refused) == [f"{Forwarded.NAS}/tcp"]
    site.w1.nft(f"""table ip kube-proxy {{ chain in {{ type nat hook prerouting priority -100
        tcp dport {{ 8443, 30080 }} meta mark set meta mark | 0x4000 dnat to {site.w1.lan.machine[4]}:80; }}; }}""")
    assert answer(("w2", world.node("w1"), 30080)) == f"w1-nas {world.node('w2')}"
    assert answer(("w2", world.node("w1"), 8443)) is None


def test_a_name_listens_in_both_families_unless_0_5_0_has_set_it_up(world):
    def restart_c1():
        c1.stop()
        c1.start()

    def complaints():
        return [line for line in doctor(c1, "port") if not line.startswith("ok")]

    world.host("c1", C1[4], ipv6=C1[6])
    world.host("w1", "192.0.2.7", ipv6="2001:db8:2::7")
    run("w1", "ip -4 address flush dev eth0")
    world.set_names({NAME: C1[6]})
    c1 = world.machine("c1", "server")
    init = "init", "--advertise", NAME, "--peer-address", C1[4]
    c1.set_up(*init, "--yes")
    world.join("w1")
    assert complaints() == []

    record = c1.configuration.with_suffix(".setup")
    document = json.loads(record.read_text())
    document["controller"] = {key: document["controller"][key] for key in ("advertise", "peer")}
    record.write_text(json.dumps(document))
    c1.configuration.write_text(c1.configuration.read_text().replace("[::]", "0.0.0.0"))
    world.must("c1", *init, "--name", "c1")
    world.must("c1", "readdress", "--advertise", NAME, "--advertise", C1[4])
    restart_c1()
    (line,) = complaints()
    assert line.startswith(f"warning {NAME}:17000 ({C1[6]}): nobody listens at this AAAA record")
    assert "readdress --listen '[::]:17000'" in line
    assert "nobody listens at this AAAA record" in doctor(world["w1"], "port")[0]
    world.must("c1", "readdress", "--listen", "[::]:17000")
    restart_c1()
    assert complaints() == []


def test_a_controller_without_ipv6_advertises_a_name(world):
    world.host("c1", C1[4])
    run("c1", "sysctl -w net.ipv6.conf.all.disable_ipv6=1")
    world.set_names({NAME: C1[4]})
    world.machine("c1", "server").set_up("init", "--advertise", NAME, "--yes")
    world.upgrade("c1")
    connect(INTERNET, C1[4], 17000).close()


def advertise_router(device):
    """Sends a router advertisement (RFC 4861) with a lifetime of 30 minutes."""
    with network_namespace(INTERNET), socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sender:
        sender.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
        sender.sendto(struct.pack("!BBHBBHII", 134, 0, 0, 64, 0, 1800, 0, 0), ("ff02::1", 0, 0, socket.if_nametoindex(device)))


def test_join_warns_before_forwarding_ends_router_advertisements(world):
    def has_advertised_route():
        return "proto ra" in run("w1", "ip -6 route show default")

    world.host("c1", C1[4])
    world.host("w1", "192.0.2.7")
    run("w1", "sysctl -w net.ipv6.conf.all.forwarding=0")
    world.init("c1")
    wait_for("the router has an address", lambda: "fe80" in run(INTERNET, f"ip -6 address show {lan_of('192.0.2.7')}"))
    wait_for("w1 has heard it", lambda: advertise_router(lan_of("192.0.2.7")) or has_advertised_route())
    world.machine("w1", "client")
    join = "join", world["c1"].invite("w1"), "--name", "w1"
    remedy = "sysctl -w net.ipv6.conf.eth0.accept_ra=2"
    said = world.must("w1", *join)
    assert said.index(remedy) < said.index("client.yaml")
    run("w1", remedy, "sysctl -w net.ipv6.conf.all.forwarding=1")
    assert has_advertised_route()
    assert "accept_ra" not in world.must("w1", *join)
