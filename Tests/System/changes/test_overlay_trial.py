"""A worker is ready only if an overlay's packets pass between it and the other Nodes."""

import json

import pytest
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import attempt, wait_for
from tunnelkit.hosts import counting, run

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
N1 = "10.0.0.21"


@pytest.fixture
def site(world):
    world.host("c1", "10.0.0.11")
    world.host("n1", N1)
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
    world.init("c1")
    return world


def drop_overlay(host, hook="input"):
    run(host, f"nft table ip other {{ chain overlay {{ type filter hook {hook} priority 0 ; udp dport 8472 drop ; }} ; }}")


def join(world, name, invitation):
    world.machine(name, "client")
    world.must(name, "join", invitation, "--name", name)
    world[name].start()
    return world.type(name, "join")


def faults(world, options=("--nodes",)):
    c1 = world["c1"]
    report = attempt(*c1.launcher, world.programs / "gotunnelctl", "doctor", *options, "--json", "--config", c1.configuration,
                     timeout=120)
    return " ".join(check["message"] for daemon in json.loads(report.stdout)["daemons"] for check in daemon["checks"]
                    if check["status"] == "fault")


def add_node_without_gotunnel(world):
    world.put_node("n1", N1)
    wait_for("c1 knows n1", lambda: "n1" in [row["name"] for row in world["c1"].ctl("nodes")])


@pytest.mark.parametrize(("host", "hook"), [
    ("c1", "input"), pytest.param("c1", "output", marks=pytest.mark.long), pytest.param("n1", "input", marks=pytest.mark.long)])
def test_a_firewall_that_drops_the_overlay(site, host, hook):
    site.put_node("n1", N1)
    site.join("n1", "--node-ip", N1)
    drop_overlay(host, hook)
    result = join(site, "w1", site["c1"].invite("w1"))
    assert result.returncode == 69
    assert f"between w1 and {host}" in result.stderr and "udp dport 8472" in result.stderr
    assert "udp dport 8472" in faults(site)
    run(host, "nft delete table ip other")
    assert "done       try an overlay's packets" in site.must("w1", "join")


@pytest.mark.long
def test_another_workers_firewall_is_only_a_warning_and_an_offline_worker_is_named(site):
    site.join("w1")
    drop_overlay("w1")
    result = join(site, "w2", site["c1"].invite("w2"))
    assert result.returncode == 0
    assert "between w2 and w1" in result.stdout
    site["w1"].stop()
    wait_for("w1 is left out", lambda: "left out were w1" in site.must("w2", "join"))


def test_no_first_worker_while_a_node_has_no_way_to_it(site):
    add_node_without_gotunnel(site)
    refusal = site.type("c1", "invite", "w1")
    assert refusal.returncode == 69
    assert f"gotunnelctl invite n1 --node-ip {N1}" in refusal.stderr
    route = "ip route add 198.19.0.0/16 via 10.0.0.11"
    assert route in refusal.stderr
    run("n1", route)
    assert join(site, "w1", site["c1"].invite("w1")).returncode == 0

    run("n1", route.replace("add", "delete"))
    assert "no way to the workers" in site.type("w1", "join").stderr
    assert "no way to the workers" in faults(site, options=())


def test_a_later_node_without_a_way_is_reported_unasked(site):
    site.join("w1")
    add_node_without_gotunnel(site)
    wait_for("nodes reports it", lambda: "no way to the workers" in site.must("c1", "nodes"))
    run("n1", "ip route add 198.19.0.0/16 via 10.0.0.11")
    site.must("w1", "join")
    assert "no way to the workers" not in site.must("c1", "nodes")


def test_an_isolated_node_gets_no_packet_that_it_would_answer_unencrypted(site):
    add_node_without_gotunnel(site)
    site.set_settings("kubernetes: {isolated_nodes: [n1]}")
    wait_for("the setting counts", lambda: site.type("c1", "invite", "w1", "--dry-run").returncode == 0)
    site.join("w1")
    with counting("n1", "prerouting", "ip saddr 198.19.0.0/16") as arrived:
        assert not site.reaches("w1", "n1")
        assert arrived() == 0


def test_a_controller_whose_internal_ip_is_its_routers_is_told_so(world):
    world.site("cloud", "203.0.113.11", c1="10.0.0.11")
    world.init("c1")
    world.put(kubeapi.NODES, distribution.controller_node("c1", "203.0.113.11", ""))
    wait_for("invite names the cause", lambda: "on no interface of the controller c1" in world.type("c1", "invite", "w1").stderr)
