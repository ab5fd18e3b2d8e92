"""The cluster setting lan_hosts."""

import signal
import socket
import time
from contextlib import suppress

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import (
    TRANSFER_PORT,
    ask,
    assert_saved_ruleset_loads,
    connect,
    count_packets,
    kernel_state,
    run,
    serve,
    transfer_from,
)
from tunnelkit.namespaces import network_namespace
from tunnelkit.traffic import exchange

from support.doctor import doctor

from .office import INTERNAL, NAS, PUBLIC, allow, lay_out, set_up, wait_for_answer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
WEB = "192.0.2.80"
NFS = 2049
LINK_PORT = 17000


def ways(world, name):
    return {row["destination"]: row["via"] for row in world[name].routes() if " port " in row["destination"]}


def test_only_what_is_listed_is_reached(world):
    lay_out(world, "c1")
    for place in "nas", "c1":
        for port in NFS, 22:
            serve(place, port)
    serve("nas", LINK_PORT)
    before = kernel_state("w1")
    set_up(world, "c1")
    assert not ask("w1", NAS, NFS, timeout=1).startswith("nas")

    allow(world, "10.0.0.0/26", [NFS, LINK_PORT])
    for place in "w1", "pod":
        for port in NFS, LINK_PORT:
            assert wait_for_answer(place, NAS, "nas", port) == INTERNAL["c1"]
        assert ask(place, NAS, NFS, socket.SOCK_DGRAM) == f"nas {INTERNAL['c1']}"
    wait_for("routes names the gateway", lambda: ways(world, "w1") == {"10.0.0.0/26 port 2049,17000": "gateway c1"})
    assert ask("w1", INTERNAL["c1"], NFS) == "ConnectionRefusedError", "a Node in the range has lost its own filter"
    for name in "w1", "c1":
        assert_saved_ruleset_loads(name)

    # The controller decides, whatever a worker routes into its device. Nodes admit the second port.
    run("w1", "ip route add 0.0.0.0/1 dev gotunnel0")
    assert [ask("w1", NAS, port) for port in (22, TRANSFER_PORT)] == ["ConnectionRefusedError"] * 2
    run("w1", "ip route delete 0.0.0.0/1")
    run("router", f"ip route add {NAS} via 192.168.1.11")
    assert ask("router", NAS, NFS, timeout=1) == "TimeoutError", "a worker's neighbour reaches it"
    run("router", f"ip route delete {NAS}")

    with connect("w1", NAS, NFS) as connection:
        connection.recv(100)
        allow(world, NAS, [22])
        wait_for_answer("w1", NAS, "nas", 22)
        run("router", "nft table ip watch { chain in { type filter hook prerouting priority 0 ; "
                      f"tcp dport {NFS} counter ; }} ; }}")
        connection.settimeout(1)
        with pytest.raises(TimeoutError):
            exchange(connection, 10)
        assert "packets 0 " in run("router", "nft list table ip watch"), "it went on unencrypted"
    run("c1", "sysctl -w net.ipv4.ip_forward=0")
    assert "net.ipv4.ip_forward" in " ".join(doctor(world["c1"], None))
    world.must("w1", "leave")
    assert kernel_state("w1") == before


def test_a_privileged_source_port_stays_one_and_a_restore_keeps_the_list(world):
    lay_out(world, "c1")
    world.site("other", "192.0.2.11", w2="192.168.1.11")
    set_up(world, "c1")
    world.join("w2")
    allow(world, NAS, [NFS, TRANSFER_PORT])
    world.must("c1", "backup", world.directory / "backup")
    world.lose_disk("c1")
    world.restore("c1", world.directory / "backup")
    with network_namespace("nas"):
        listener = socket.create_server((NAS, NFS))
    connections = []
    for name in "w1", "w2":
        wait_for_answer(name, NAS, "nas")
        with network_namespace(name):
            connections.append(socket.create_connection((NAS, NFS), 30, ("", 800)))
    first, second = (listener.accept()[1][1] for _ in connections)
    assert first == 800
    assert 800 != second < 1024


def test_a_datagram_from_a_low_port_stays_in_the_tunnel_without_nftables(world):
    lay_out(world, "c1")
    set_up(world, "c1")
    allow(world, NAS, ["1024-65535"])
    wait_for_answer("w1", NAS, "nas")
    leaked = count_packets("router", "prerouting", f"ip daddr {NAS}")
    with network_namespace("w1"), socket.socket(type=socket.SOCK_DGRAM) as phone:
        phone.bind(("192.168.1.11", 5060))
        phone.settimeout(0.2)

        def is_answered():
            phone.sendto(b"?", (NAS, TRANSFER_PORT))
            with suppress(TimeoutError):
                return phone.recv(100).startswith(b"nas ")
            return False

        world.children.process("w1").send_signal(signal.SIGSTOP)
        # Another program's NAT keeps conntrack at work, which then remembers the flow without its masquerading.
        run("w1", "nft flush ruleset", "nft table ip cni { chain out { type nat hook postrouting priority 100 ; "
                                       "ip saddr 10.244.0.0/16 masquerade ; } ; }")
        assert not is_answered()
        world.children.process("w1").send_signal(signal.SIGCONT)
        wait_for("the flow has recovered", is_answered)
    assert leaked() == 0


def test_what_a_worker_reaches_by_itself_stays(world):
    lay_out(world, "c1")
    set_up(world, "c1")
    allow(world)
    wait_for_answer("w1", NAS, "nas")
    run("router", "ip address add 10.0.7.7/32 dev lo")
    allow(world, "10.0.0.0/16", ["1024-65535"])
    wait_for("the range is listed", lambda: "10.0.0.0/16 port 1024-65535" in ways(world, "w1"))
    with network_namespace("router"), socket.socket(type=socket.SOCK_DGRAM) as neighbour:
        neighbour.settimeout(5)
        neighbour.bind(("10.0.7.7", 0))
        neighbour.sendto(b"?", ("192.168.1.11", TRANSFER_PORT))
        assert neighbour.recv(100).startswith(b"w1 ")
    run("w1", "sysctl -w net.ipv4.conf.all.rp_filter=2")
    with network_namespace("router"), socket.socket(type=socket.SOCK_DGRAM) as phone:
        phone.settimeout(5)
        phone.bind(("10.0.7.7", 5060))
        phone.sendto(b"?", ("192.168.1.11", TRANSFER_PORT))
        assert phone.recv(100).startswith(b"w1 ")
    run("w1", "sysctl -w net.ipv4.conf.all.rp_filter=1")

    allow(world)
    world.host("twin", NAS, "w1")
    wait_for_answer("w1", NAS, "twin")
    wait_for("routes says so", lambda: ways(world, "w1") == {f"{NAS} port {TRANSFER_PORT}": "this machine's own route"})

    world.host("web", WEB)
    allow(world, WEB)
    wait_for("routes says so", lambda: ways(world, "w1") == {f"{WEB} port {TRANSFER_PORT}": "this machine's own route"})
    assert wait_for_answer("w1", WEB, "web") == "198.51.100.11"


def test_a_workers_own_subnet_stays_out_of_the_tunnel_while_it_has_no_gateway(world):
    lay_out(world, "c1")
    set_up(world, "c1")
    world.cable("eth1", w1="10.0.9.1", printer="10.0.9.2")
    serve("printer", TRANSFER_PORT)
    # Like a VPN's, this default route has no gateway.
    run("router", "sysctl -w net.ipv4.conf.all.proxy_arp=1")
    run("w1", "ip link set eth1 down", "ip route replace default dev eth0")
    allow(world, "10.0.0.0/16")
    wait_for_answer("w1", NAS, "nas")
    entered = count_packets("w1", "postrouting", "oifname gotunnel0 ip daddr 10.0.9.2")
    leaked = count_packets("router", "prerouting", "ip daddr 10.0.9.2")
    for kind in socket.SOCK_STREAM, socket.SOCK_DGRAM:
        ask("w1", "10.0.9.2", TRANSFER_PORT, kind, 0.5)
    assert (entered(), leaked()) == (0, 0)
    run("w1", "ip link set eth1 up")
    wait_for_answer("w1", "10.0.9.2", "printer")


def test_an_address_without_a_route_hides_no_listed_host(world):
    lay_out(world, "c1")
    set_up(world, "c1")
    run("w1", "ip link add docker0 type bridge", "ip address add 10.0.0.1/24 dev docker0")
    allow(world)
    wait_for_answer("w1", NAS, "nas")


def test_a_worker_beside_the_controllers_keeps_its_route_also_when_it_starts_without_them(world):
    lay_out(world, "c1")
    world.cable("trunk", router="10.9.0.2", office="10.9.0.1")
    run("router", "ip route add 10.0.0.0/24 via 10.9.0.1")
    run("office", "ip route add 192.168.1.0/24 via 10.9.0.2")
    run("c1", "ip route add 192.168.1.0/24 via 10.0.0.1")
    set_up(world, "c1", advertise=INTERNAL["c1"])
    allow(world)
    wait_for("routes says so", lambda: ways(world, "w1") == {f"{NAS} port {TRANSFER_PORT}": "this machine's own route"})
    # Version 0.6.0 has stored no route, and a live upgrade resumes its sessions early.
    file = world["w1"].state / "node-network.json"
    wait_for("the list is stored", lambda: NAS in file.read_text())
    file.write_text(file.read_text().replace("provenDefaultRoute", "unknown"))
    world.upgrade("w1")
    wait_for("the route is stored again", lambda: "provenDefaultRoute" in file.read_text())
    for name in "w1", "c1":
        world[name].stop()
    world["w1"].start()
    assert wait_for_answer("w1", NAS, "nas") == "192.168.1.11"


@pytest.mark.parametrize("routes", [[INTERNAL["c1"]], ["0.0.0.0/1", "128.0.0.0/1"]], ids=["split", "full"])
def test_nothing_leaves_while_the_vpn_to_the_controllers_is_down(world, routes):
    lay_out(world, "c1")
    world.cable("tun0", w1="10.9.0.2", office="10.9.0.1")
    run("w1", *(f"ip route add {route} via 10.9.0.1" for route in routes))
    run("c1", "ip route add 10.9.0.0/24 via 10.0.0.1")
    set_up(world, "c1", advertise=INTERNAL["c1"])
    allow(world)
    wait_for("the host is listed", lambda: ways(world, "w1"))
    wait_for_answer("w1", NAS, "nas")
    leaked = count_packets("router", "prerouting", f"ip daddr {NAS} meta l4proto udp")
    run("w1", "ip link delete tun0")
    for _ in "while the client runs", "after its restart":
        world.wait_for_links("w1", 0)
        for place in "w1", "pod":
            assert not ask(place, NAS, TRANSFER_PORT, socket.SOCK_DGRAM, timeout=0.5).startswith("nas")
        assert leaked() == 0
        world["w1"].stop()
        world["w1"].start()


@pytest.mark.parametrize("destination", ["10.0.0.0/16", "default"])
def test_a_vpns_route_with_the_uplinks_next_hop_does_not_prove_the_uplinks_route(world, destination):
    """IPsec has no device of its own, so strongSwan's route names the uplink's gateway."""
    lay_out(world, "c1")
    world.cable("trunk", router="10.9.0.2", office="10.9.0.1")
    run("router", "ip route add 10.0.0.0/24 via 10.9.0.1")
    run("office", "ip route add 192.168.1.0/24 via 10.9.0.2")
    run("c1", "ip route add 192.168.1.0/24 via 10.0.0.1")
    run("w1", f"ip route add {destination} via 192.168.1.1 table 220", "ip rule add priority 220 lookup 220",
        "ip route add throw 10.244.0.0/16 table 220")
    set_up(world, "c1", advertise=INTERNAL["c1"])
    allow(world)
    wait_for("routes says so", lambda: ways(world, "w1") == {f"{NAS} port {TRANSFER_PORT}": "this machine's own route"})
    leaked = count_packets("router", "prerouting", f"ip daddr {NAS} meta l4proto udp")
    run("router", "ip link delete trunk")
    run("w1", "ip route flush table 220")
    world.wait_for_links("w1", 0)
    assert not ask("w1", NAS, TRANSFER_PORT, socket.SOCK_DGRAM, timeout=0.5).startswith("nas")
    assert leaked() == 0


@pytest.mark.parametrize("kind", ["unreachable", "blackhole"])
def test_pods_get_their_replies_on_a_worker_that_blocks_the_default_route(world, kind):
    lay_out(world, "c1")
    set_up(world, "c1")
    run("w1", f"ip route add {PUBLIC['c1']} via 192.168.1.1", f"ip route replace {kind} default")
    allow(world, "10.0.0.0/16", ["1024-65535"])
    for place in "w1", "pod":
        wait_for_answer(place, NAS, "nas")
    assert ask("pod", NAS, TRANSFER_PORT, socket.SOCK_DGRAM) == f"nas {INTERNAL['c1']}"
    assert_saved_ruleset_loads("w1")

    # A caller in the listed range has a listed source port, and must still get its replies.
    world.children.kill("w1")
    run("w1", "ip route replace default via 192.168.1.1")
    run("router", "ip address add 10.0.7.7/32 dev lo")
    with network_namespace("router"), socket.create_connection(("192.168.1.11", TRANSFER_PORT), 5, ("10.0.7.7", 0)) as caller:
        assert caller.recv(100).startswith(b"w1 ")


def test_no_reply_leaves_by_an_uplink_whose_rule_matches_the_mark(world):
    lay_out(world, "c1")
    set_up(world, "c1")
    run("w1", f"ip route add {PUBLIC['c1']} via 192.168.1.1", "ip route replace unreachable default",
        "ip route add default via 192.168.1.1 table 100", "ip rule add priority 1000 fwmark 1/0xff lookup 100")
    allow(world)
    wait_for_answer("w1", NAS, "nas")
    arrived, leaked = (count_packets(place, "prerouting", f"ip saddr {NAS} meta l4proto udp") for place in ("w1", "router"))
    ask("pod", NAS, TRANSFER_PORT, socket.SOCK_DGRAM, timeout=1)
    wait_for("the reply has come", arrived)
    assert leaked() == 0


def test_a_public_host_is_carried_only_while_the_worker_has_no_default_route(world):
    lay_out(world, "c1")
    world.host("web", WEB)
    set_up(world, "c1")
    run("w1", f"ip route add {PUBLIC['c1']} via 192.168.1.1", "ip route delete default")
    allow(world, WEB)
    for place in "w1", "pod":
        assert wait_for_answer(place, WEB, "web") == PUBLIC["c1"]
        assert ask(place, WEB, TRANSFER_PORT, socket.SOCK_DGRAM) == f"web {PUBLIC['c1']}"
    wait_for("routes says so", lambda: ways(world, "w1") == {f"{WEB} port {TRANSFER_PORT}": "gateway c1"})

    world.children.kill("w1")
    run("w1", "ip route add default via 192.168.1.1")
    assert ask("w1", WEB, TRANSFER_PORT) == "web 198.51.100.11"


def test_a_pods_own_connection_to_a_public_host_waits_for_the_default_route(world):
    lay_out(world, "c1")
    world.host("web", WEB)
    set_up(world, "c1")
    allow(world, WEB)
    run("w1", "nft table ip cni { chain out { type nat hook postrouting priority 100 ; ip saddr 10.244.1.2 masquerade ; } ; }")
    with connect("pod", WEB, TRANSFER_PORT) as connection:
        connection.recv(100)
        run("w1", f"ip route add {PUBLIC['c1']} via 192.168.1.1", "ip route delete default")
        wait_for_answer("pod", WEB, "web")
        # Linux itself drops the first masqueraded packet that takes another interface.
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        for _ in range(3):
            connection.send(b"!")
        # By the time of this answer, a reset would have come back too.
        assert wait_for_answer("pod", WEB, "web") == PUBLIC["c1"]
        run("w1", "ip route add default via 192.168.1.1")
        assert connection.recv(1) == b"!"


def test_the_gateway_stays_through_a_pause_and_an_upgrade_and_is_replaced_when_it_is_lost(world):
    lay_out(world, *INTERNAL)
    set_up(world, *INTERNAL)
    allow(world)
    seen = wait_for_answer("w1", NAS, "nas")
    (gateway,) = [name for name, address in INTERNAL.items() if address == seen]
    with transfer_from("w1", NAS) as transfer:
        process = world.children.process(gateway)
        process.send_signal(signal.SIGSTOP)
        time.sleep(2)
        process.send_signal(signal.SIGCONT)
        transfer.progress()
        for name in gateway, "w1":
            world.upgrade(name)
            transfer.progress()

    with connect("w1", NAS, TRANSFER_PORT) as connection:
        connection.recv(100)
        world.children.kill(gateway)
        replacement = wait_for_answer("w1", NAS, "nas")
        assert replacement != seen
        with pytest.raises(ConnectionResetError):
            exchange(connection, 10)
    world[gateway].start()
    world.wait_until_connected("w1", gateway)
    assert wait_for_answer("w1", NAS, "nas") == replacement
