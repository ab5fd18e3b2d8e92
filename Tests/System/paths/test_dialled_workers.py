"""Workers that the controllers dial."""

import socket

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, connect, run, transfer_from
from tunnelkit.namespaces import network_namespace
from tunnelkit.world import PORT

from support.doctor import doctor

pytestmark = pytest.mark.root
SERVERS = ("c1", "c2", "c3")
W1 = "198.51.100.7"


def set_up(world, servers=SERVERS[:1]):
    lan = {name: f"192.168.1.{number}" for number, name in enumerate((*servers, "w2"), start=11)}
    world.site("router", "203.0.113.5", **lan)
    world.host("w1", W1)
    world.init(*servers)


def assert_fails(result, code, text):
    assert result.returncode == code, result
    assert text in result.stderr.splitlines()[-1]


def open_stream(world):
    """From c1 to w1. Unlike packets, it lasts only as long as their session. Returns what checks it."""
    world["w1"].ctl("expose", TRANSFER_PORT, "--port", 20001)
    stream = connect("c1", "127.0.0.1", 20001)
    assert stream.recv(100).startswith(b"w1 ")

    def check():
        stream.sendall(b"still there")
        assert stream.recv(100) == b"still there"

    return check


def test_three_controllers_with_resumption_upgrades_and_failover(world, report):
    set_up(world, SERVERS)
    world.join("w1", "--dial", W1)
    world.join("w2")
    world.set_settings("kubernetes: {direct_links: false}")
    world.wait_for_links("w1", 3)
    for other in (*SERVERS, "w2"):
        world.wait_until_connected("w1", other)
    assert doctor(world["w1"], "paths")[0] == "ok : dialled by c1, c2, c3; "
    check_stream = open_stream(world)

    def renumber():
        run("router", "ip address flush dev eth0", "ip address add 203.0.113.6/24 dev eth0",
            "ip route add default via 203.0.113.1")

    faults = {
        "reset": lambda: run("w1", f"ss -K state established sport = :{PORT}"), "worker upgraded": lambda: world.upgrade("w1"),
        "server upgraded": lambda: world.upgrade("c1"), "new public address": renumber}
    with transfer_from("w2", world.node("w1")) as transfer:
        for name, fault in faults.items():
            fault()
            check_stream()
            report(f"{name}: longest pause {transfer.progress():.2f} s")
            world.wait_for_links("w1", 3)
        for name in SERVERS:
            world.children.kill(name)
            report(f"{name} killed: longest pause {transfer.progress():.2f} s")
            world[name].start()
            world.wait_for_links("w1", 3)


@pytest.mark.long
def test_new_token_new_address_revocation_and_leave(world):
    set_up(world)
    world.join("w1", "--dial", W1)
    check_stream = open_stream(world)
    # The daemon has the port now.
    world["w1"].ctl("join", world["c1"].invite("w1", "--replace"), "--name", "w1")
    check_stream()
    (worker,) = world["c1"].ctl("enrolment", "list")["workers"]
    assert worker["dial"] == f"{W1}:{PORT}"
    assert "next_token" not in worker

    assert_fails(world.type("c1", "readdress", "w1", "--dial", "198.51.100.1"), 69, "w1 does not answer at 198.51.100.1:17100")
    assert_fails(world.type("w1", "readdress", "--server", "203.0.113.5"), 64, "readdress w1 --dial")
    run("w1", "ip address flush dev eth0", "ip address add 198.51.100.8/24 dev eth0", "ip route add default via 198.51.100.1")
    wait_for("doctor names the remedy", lambda: "readdress w1 --dial" in "".join(doctor(world["c1"], "paths")))
    world.set_names({"w1.example.org": "198.51.100.8"})
    assert world.type("c1", "readdress", "w1", "--dial", "w1.example.org").returncode == 0
    world.wait_until_connected("c1", "w1")

    backup = world.directory / "backup.json"
    assert world.type("c1", "enrolment", "export", backup).returncode == 0
    world["c1"].ctl("revoke", "w1")
    wait_for("nobody dials it", lambda: not run("w1", f"ss -Htn state established sport = :{PORT}"))
    assert not world.paths("c1")
    assert world.type("c1", "enrolment", "import", backup).returncode == 0
    world.wait_for_links("w1", 1)

    assert world.type("w1", "leave").returncode == 0
    assert not world["c1"].ctl("enrolment", "list")["workers"]


def test_a_worker_that_dials_becomes_one_that_is_dialled(world):
    set_up(world)
    world.join("w2")
    world["w2"].ctl("join", world["c1"].invite("w2", "--replace", "--dial", world.addresses["w2"]), "--name", "w2")
    world.wait_until_connected("c1", "w2")
    assert not run("w2", "ss -Htn state established dport = :17000")


@pytest.mark.long
def test_mistakes_get_one_line_and_change_nothing(world):
    set_up(world)
    world.machine("w1", "client")
    for options, text in [
        (["w1", "--dial", "https://w1"], "is not a worker's address"), (["w1", "--dial", "0.0.0.0"], "is not a worker's address"),
        (["w1", "--dial", "198.19.0.1"], "is in node_cidr"), (["w-*", "--dial", W1], "for one worker"),
        (["--controller", "--dial", W1], "for one worker"),
    ]:
        assert_fails(world.type("c1", "invite", *options), 64, text)
    join = ["join", world["c1"].invite("w1", "--dial", f"{W1}:2222"), "--name", "w1"]
    with network_namespace("w1"):
        other = socket.create_server(("", 2222))
    with other:
        assert_fails(world.type("w1", *join), 69, "cannot listen on 0.0.0.0:2222")
    assert_fails(world.type("w1", *join, "--listen", ":3333"), 69, "open TCP port 3333")
    assert not world["w1"].configuration.exists()
    assert "it has not joined yet" in world.paths("c1")["w1"]["reason"]

    run("w1", "nft table ip nat { chain in { type nat hook prerouting priority -100 ; tcp dport 2222 redirect to 3333 ; } ; }")
    world["w1"].set_up(*join[:2], "--listen", ":3333")
    assert not world["w1"].ctl(*join)["changed"]
    world.wait_until_connected("c1", "w1")
    assert_fails(world.type("c1", "invite", "w3", "--dial", f"{W1}:2222"), 69, "is the address of w1")
