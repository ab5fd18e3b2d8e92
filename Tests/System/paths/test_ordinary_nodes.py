"""A Node beside the controllers that joins with --node-ip."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import (
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_saved_ruleset_loads,
    count_packets,
    kernel_state,
    run,
    serve,
    transfer_from,
)

pytestmark = pytest.mark.root
SERVERS = ("c1", "c2", "c3")
N1 = "10.0.0.21"


def set_up(world, servers):
    for number, name in enumerate(servers, start=11):
        world.host(name, f"10.0.0.{number}")
    world.host("n1", N1)
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.init(*servers)
    world.join("w1")
    world.put_node("n1", N1)
    wait_for("c1 knows n1", lambda: "n1" in [row["name"] for row in world["c1"].ctl("nodes")])


def test_it_reaches_the_workers_despite_a_source_check_and_a_lost_controller(world, report):
    set_up(world, SERVERS)
    for name in (*SERVERS, "n1"):
        # As the networks of AWS and GCP do.
        run(name, """nft table ip cloud { chain in { type filter hook prerouting priority -500 ;
            iifname eth0 ip saddr 198.19.0.0/16 drop ; iifname eth0 ip daddr 198.19.0.0/16 drop ; } ; }""")
    kubelet = world.directory / "n1/etc/default/kubelet"
    kubelet.parent.mkdir(parents=True)
    kubelet.write_text("KUBELET_EXTRA_ARGS=\n")
    before = run("n1", "ip route get 10.0.0.11", f"ip -brief address show to {N1}")
    world.join("n1", "--node-ip", N1)
    world.wait_until_connected("n1", "w1")
    assert world.node("n1") == N1
    assert kubelet.read_text() == "KUBELET_EXTRA_ARGS=\n"
    assert run("n1", "ip route get 10.0.0.11", f"ip -brief address show to {N1}") == before
    assert "tproxy" not in kernel_state("n1")
    assert {"destination": "n1", "kind": "node", "via": "direct", "state": "ok"} in world["c2"].ctl("routes")
    assert_saved_ruleset_loads("n1")
    world.pod("pod", "10.244.9.2", "n1")
    assert ask("pod", world.node("w1"), TRANSFER_PORT) == f"w1 {N1}"
    serve("w1", SSH_PORT)
    assert ask("n1", world.node("w1"), SSH_PORT) == f"w1 {N1}"

    with transfer_from("n1", world.node("w1")) as transfer:
        for name in SERVERS:
            for client in "n1", "w1":
                world.wait_for_links(client, 3)
            with world.cut(name):
                report(f"{name} cut off: longest pause {transfer.progress():.2f} s")


def test_the_lan_stands_in_for_its_client_and_leave_restores_the_routes_by_hand(world):
    set_up(world, SERVERS[:1])
    assert "has the InternalIP 10.0.0.21" in world.type("c1", "invite", "n1", "--node-ip", "10.0.0.22").stderr
    assert "that is the controller c1" in world.type("c1", "invite", "n2", "--node-ip", "10.0.0.11").stderr
    assert "has the node address" in world.type("c1", "invite", "w1", "--replace", "--node-ip", "10.0.0.23").stderr
    world.machine("n1", "client")
    wrong = world.type("n1", "join", world["c1"].invite("n2", "--node-ip", "10.0.0.22"), "--name", "n2")
    assert "this machine does not have the address 10.0.0.22" in wrong.stderr

    worker = world.node("w1")
    run("n1", "ip route add 198.19.0.0/16 via 10.0.0.11")
    # As with kube-proxy. The filter drops a worker's segments of a connection that conntrack has not seen from this side.
    run("n1", "nft table ip kube { chain forward { type filter hook forward priority 0 ; ct state invalid drop ; } ; }")
    before = kernel_state("n1")
    wait_for("the route by hand works", lambda: ask("n1", worker, TRANSFER_PORT, timeout=1) == f"w1 {N1}")
    with transfer_from("n1", worker) as transfer:
        world.join("n1", "--node-ip", N1)
        wait_for("the device carries it", lambda: "gotunnel0" in run("n1", f"ip route get {worker}"))
        transfer.progress()
        world.upgrade("c1")
        world.children.kill("n1")
        transfer.progress()
        world["n1"].start()
        assert world.type("n1", "leave").returncode == 0
        transfer.progress()
    assert kernel_state("n1") == before


def test_it_needs_no_route_to_the_public_address(world):
    world.site("router", "203.0.113.5", c1="10.0.0.11", n1=N1)
    world.start_kubernetes("c1")
    kubeconfig = world.directory / "admin.yaml"
    world.machine("c1", "server").set_up("init", "--kubeconfig", kubeconfig, "--advertise", "203.0.113.5", "--yes")
    wait_for("c1 knows its InternalIP", lambda: "src 10.0.0.11" in run("c1", "ip route show 198.19.0.0/16"))
    world.join("n1", "--node-ip", N1)
    world.wait_for_links("n1", 1)


def test_the_lan_stands_in_while_its_client_has_no_link(world):
    set_up(world, SERVERS[:1])
    world.join("n1", "--node-ip", N1)
    world.host("w2", "192.0.2.7")
    world.join("w2")
    world.wait_until_connected("n1", "w1")
    before = kernel_state("n1")
    with transfer_from("n1", world.node("w1")) as transfer, transfer_from("n1", world.node("w2")) as direct:
        world.wait_until_direct("n1", "w2")
        with world.cut("c1", N1, port=17000):
            world.wait_for_links("n1", 0)
            transfer.progress()
            world.wait_until_connected("n1", "w1")
            direct.progress()
            assert "gotunnel0" in run("n1", f"ip route get {world.node('w2')}")
            assert "packets go unencrypted" in world.must("n1", "routes")
        wait_for("the device carries it again", lambda: kernel_state("n1") == before)
        transfer.progress()


def test_a_link_that_is_reset_puts_nothing_on_the_lan(world):
    set_up(world, SERVERS[:1])
    world.join("n1", "--node-ip", N1)
    world.wait_until_connected("n1", "w1")
    with transfer_from("n1", world.node("w1")) as transfer:
        unencrypted = count_packets("n1", "postrouting", f"oifname eth0 ip daddr {world.node('w1')}")
        for _ in range(3):
            run("n1", "ss -K dport = :17000")
            transfer.progress()
        assert unencrypted() == 0


def test_ipv6_takes_the_lan_if_its_client_stops_with_only_a_direct_link(world):
    world.host("c1", "10.0.0.11", ipv6="2001:db8:10::11")
    world.host("n1", N1, ipv6="2001:db8:10::21")
    world.host("w1", "192.0.2.7")
    world.init("c1")
    world.put_node("n1", N1, "2001:db8:10::21")
    world.join("n1", "--node-ip", N1)
    world.join("w1")
    world.wait_until_connected("n1", "w1", 6)
    worker = world.node("w1", 6)
    with transfer_from("n1", worker):
        world.wait_until_direct("n1", "w1")
    with world.cut("c1", N1, port=17000):
        wait_for("only w1 has a route into the device", lambda: worker in run("n1", "ip -6 route show table 17002"))
        world["n1"].stop()
    wait_for("w1 answers by IPv6", lambda: ask("n1", worker, TRANSFER_PORT, timeout=1).startswith("w1"))
