"""What workers keep through new tokens, new controllers and outages."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run

from support.doctor import doctor

pytestmark = pytest.mark.root


def properties(controller):
    rows = controller.ctl("enrolment", "list")["workers"]
    return {row["name"]: [row.get(key) for key in ("dial", "node_ip", "ephemeral_seconds", "next_token")] for row in rows}


def test_one_invitation_gives_every_kind_a_new_token_and_nothing_else(world):
    world.site("router", "203.0.113.5", c1="10.0.0.11", n1="10.0.0.21", e1="10.0.0.31")
    world.host("d1", "198.51.100.7")
    world.init("c1")
    c1 = world["c1"]
    c1.invite("d1", "--dial", "198.51.100.77")
    wait_for("doctor names a command that works", lambda: "gotunnelctl invite d1 --dial" in "".join(doctor(c1, "paths")))
    world.join("d1", "--dial", "198.51.100.7")
    assert [row["via"] for row in c1.ctl("routes") if row["destination"] == "d1" and row["kind"] == "path"] == [
        "dial 198.51.100.7:17100"]
    world.join("n1", "--node-ip", "10.0.0.21")
    world.join("e1", "--ephemeral", "1h")

    def snapshot():
        return properties(c1), {name: (world.node(name), world[name].configuration.read_text()) for name in ("d1", "n1", "e1")}

    before, invitation = snapshot(), c1.invite("*", "--replace", "--uses", 10)
    for name in "d1", "n1", "e1":
        assert world[name].ctl("join", invitation, "--name", name, "--yes")["changed"]
        world.wait_for_links(name, 1)
    assert snapshot() == before


def test_an_ordinary_node_learns_of_later_controllers(world):
    world.site("office", "203.0.113.5", c1="10.0.0.11", c2="10.0.0.12", n1="10.0.0.21")
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.start_kubernetes("c1", "c2")

    def add_controller(name, port, *command):
        address = world.addresses[name]
        run("office", f"nft add rule ip nat in iif eth0 tcp dport {port} dnat to {address}:17000")
        world.machine(name, "server").set_up(
            *command, "--advertise", f"203.0.113.5:{port}", "--peer-address", address, "--listen", ":17000", "--yes")

    add_controller("c1", 17001, "init", "--kubeconfig", world.directory / "admin.yaml")
    world.join("n1", "--node-ip", "10.0.0.21")
    add_controller("c2", 17002, "join", world["c1"].invite("--controller"))
    world.join("w1")
    learned = world["n1"].state / "servers.json"
    wait_for("n1 knows c2's InternalIP", lambda: learned.exists() and "10.0.0.12:17000" in learned.read_text())
    world["n1"].stop()
    world["n1"].start()
    world.wait_for_links("n1", 2)
    assert [link["addr"] for link in world["n1"].ctl("status")["links"] if link["state"] == "down"] == []
    assert [line for line in doctor(world["n1"], "port") if line.startswith(("warning", "fault"))] == []
    world.children.kill("c1")
    world.wait_until_connected("n1", "w1")


def test_an_outage_keeps_a_pool_and_a_successor_gets_its_name(world):
    world.host("c1", "203.0.113.11")
    world.host("local", "203.0.113.21")
    world.site("router", "198.51.100.2", p1="192.168.1.11", p2="192.168.1.12")
    world.host("new", "203.0.113.22")
    c1 = world.machine("c1", "server")
    c1.set_up("init", "--advertise", "203.0.113.11")
    world.join("local")
    invitation = c1.invite("p*", "--uses", 10, "--ephemeral", "5s")
    for name in "p1", "p2":
        world.machine(name, "client").set_up("join", invitation)
    world.machine("new", "client")
    assert world.type("new", "join", invitation, "--name", "p2").returncode == 77
    with world.cut("router"):
        # It returns once the name has been offline for its duration, and so has p1.
        assert world.type("new", "join", invitation, "--name", "p2", "--wait", "100s").returncode == 0
        wait_for("doctor explains it", lambda: "cut off rather than gone: p1" in "".join(doctor(c1, "workers")))
    world.wait_for_links("p1", 1)
    assert sorted(properties(c1)) == ["local", "p1", "p2"]


def test_a_pool_that_is_turned_away_has_not_gone(world):
    """The leader's policy admits it, but it reaches only the controller whose own file does not."""
    world.host("c1", "203.0.113.11")
    world.host("c2", "203.0.113.12")
    world.site("router", "198.51.100.2", p1="192.168.1.11", gone="192.168.1.12")
    world.init("c1", "c2")
    world.join("gone", "--ephemeral", "10s")
    with world.cut("p1", "203.0.113.11"):
        world.join("p1", "--ephemeral", "5s")
        wait_for("the leader has seen p1", lambda: world["c1"].status()["workers"]["online"] == 2)
        policy = world["c2"].drop_in("clients: {gone: {}}")
        world.must("c2", "reload")
        world["gone"].stop()
        wait_for("the worker that has gone is revoked", lambda: "gone" not in properties(world["c1"]), 120)
        assert "p1" in properties(world["c1"])
    policy.unlink()
    world.must("c2", "reload")
    wait_for("p1 returns", world["p1"].linked)


def test_two_daemons_do_not_compete_for_a_port(world):
    world.host("c1", "203.0.113.11")
    world.host("w1", "198.51.100.7")
    world.host("p1", "203.0.113.12")
    world.init("c1")
    c1, p1, w1 = world["c1"], world.machine("p1", "server"), world.machine("w1", "client")
    p1.set_up("init", "--advertise", "203.0.113.12")
    w1.ctl("join", p1.invite("other", "--dial", "198.51.100.7"), "--name", "other", "--instance", "other")
    # Neither daemon runs, so no bind would fail.
    second = world.type("w1", "join", c1.invite("third", "--dial", "198.51.100.7:443"), "--name", "third", "--listen", ":17100")
    assert "gotunnel-client@other on this machine uses that port" in second.stderr
    assert not w1.configuration.exists()
    world.join("w1")
    wait_for("w1 listens on another port", lambda: ":17101" in run("w1", "ss -Hltn"))
    assert not world.listens("w1")
