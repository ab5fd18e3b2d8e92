"""A worker that has linked once can always return."""

import json

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, run, serve

from support.terminal import answer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1, W1 = "203.0.113.11", "198.51.100.11"


def set_up(world, advertise=C1):
    world.host("c1", C1)
    world.site("router", W1, w1="192.168.1.11", w2="192.168.1.12")
    world.machine("c1", "server").set_up("init", "--advertise", advertise)
    world.join("w1")


def restart(world, *names):
    for name in names:
        world[name].stop()
        world[name].start()


def wait_for_link(world, port):
    def is_linked():
        return any(f":{port}" in link["addr"] and link["state"] == "active" for link in world["w1"].status().get("links", []))

    wait_for(f"w1 is linked at port {port}", is_linked)


def test_a_worker_starts_without_dns_and_with_a_wrong_answer(world):
    world.set_names({"c1.test": C1})
    set_up(world, "c1.test")
    for names in {}, {"c1.test": "203.0.113.99"}:
        world["w1"].stop()
        world.set_names(names)
        world["w1"].start()
        world.wait_for_links("w1", 1)
    assert C1 in json.loads((world["w1"].state / "linked-names.json").read_text())["names"]["c1.test"]


def test_a_damaged_file_of_names_is_replaced(world):
    world.set_names({"c1.test": C1})
    set_up(world, "c1.test")
    world["w1"].stop()
    file = world["w1"].state / "linked-names.json"
    file.write_text('{"format": 1, "names": {"c1.t')
    world["w1"].start()
    wait_for("it is written again", lambda: C1 in file.read_text())


@pytest.mark.needs("tinyproxy")
def test_a_worker_starts_without_its_proxys_name(world):
    world.set_names({"proxy.test": "192.168.1.12"})
    set_up(world)
    settings = world.directory / "tinyproxy.conf"
    settings.write_text("Port 3128\nLogLevel Error\n")
    world.children.start("proxy", [*world.launcher("w2"), "tinyproxy", "-d", "-c", settings])
    world["w1"].drop_in("proxy: 'http://proxy.test:3128'")
    for _ in range(2):
        restart(world, "w1")
        world.wait_for_links("w1", 1)
        world.set_names({})


@pytest.mark.parametrize("command", ["readdress", "init"])
def test_a_worker_follows_the_only_controller_and_follows_it_back(world, command):
    set_up(world)
    assert "planned    give the new address" in world.must("c1", command, "--advertise", f"{C1}:443", "--dry-run")
    assert ":443" not in (world["w1"].state / "servers.json").read_text()
    world.must("c1", command, "--advertise", f"{C1}:443")
    # The worker has stored it, and needs no running process to remember it.
    restart(world, "w1", "c1")
    wait_for_link(world, 443)

    with world.cut("c1", port=8443):
        world.must("c1", command, "--advertise", f"{C1}:8443")
        restart(world, "c1", "w1")
        assert not world["w1"].linked()
        world.must("c1", command, "--advertise", f"{C1}:443")
        restart(world, "c1")
        wait_for_link(world, 443)


def test_a_worker_in_the_controllers_lan_follows_to_the_new_port(world):
    world.site("router", C1, c1="192.168.1.10", w1="192.168.1.11")
    world.machine("c1", "server").set_up("init", "--advertise", "192.168.1.10")
    world.join("w1")
    # The old and the new addresses together fill the announcement.
    for port in 17000, 443:
        world.must("c1", "readdress", *(f"--advertise=203.0.113.{host}:{port}" for host in range(11, 15)))
        restart(world, "c1")
        wait_for_link(world, port)


@pytest.mark.parametrize("command", ["readdress", "init"])
def test_a_port_that_is_in_use_is_refused_before_any_change(world, command):
    set_up(world)
    serve("c1", 443)
    before = world["c1"].configuration.read_text()
    for flags in ["--dry-run"], []:
        refused = world.type("c1", command, "--advertise", f"{C1}:443", *flags)
        assert (refused.returncode, "in use" in refused.stderr) == (69, True), refused
    assert world["c1"].configuration.read_text() == before


def test_a_mistyped_address_does_not_replace_the_one_that_works(world):
    set_up(world)
    for address in f"{C1}:443", "203.0.113.99:443":
        world.must("c1", "readdress", "--advertise", address)
        restart(world, "c1")
        wait_for_link(world, 443)
    restart(world, "w1")
    wait_for_link(world, 443)


def test_an_address_counts_once_a_worker_has_reached_it(world):
    new = "203.0.113.12"
    set_up(world)
    run("c1", f"ip address add {new}/24 dev eth0")
    run("internet", f"nft table ip hoster {{ chain f {{ type filter hook forward priority 0 ; ip daddr {new} reject ; }} ; }}")
    move = ["readdress", "--advertise", new]
    world.must("c1", *move)
    restart(world, "c1")

    def refusal():
        result = world.type("c1", *move)
        return result.stdout + result.stderr if result.returncode == 69 else ""

    wait_for("the command names w1", lambda: f"w1 cannot reach {new}:17000" in refusal())
    assert f"readdress --advertise {C1}:17000 --advertise {new}:17000" in " ".join(refusal().split())
    run("internet", "nft delete table ip hoster")
    assert "done       have the workers try this controller's address" in (said := world.must("c1", *move))
    assert "WARNING" not in said


def test_a_private_address_is_named_by_init_and_by_a_distant_join(world):
    world.site("cloud", C1, c1="172.31.0.11", w2="172.31.0.12")
    world.site("router", W1, w1="192.168.1.11")
    run("internet", "ip route add unreachable 172.16.0.0/12")
    world.machine("c1", "server").set_up("init", "--advertise", "172.31.0.11")
    cause = "advertises the private address 172.31.0.11"
    assert cause in world.must("c1", "init")
    invitation = world["c1"].invite("w*")
    world["c1"].stop()
    for name, is_distant in ("w1", True), ("w2", False):
        world.machine(name, "client")
        failed = world.type(name, "join", invitation, "--name", name)
        assert (failed.returncode, cause in failed.stderr) == (69, is_distant), failed


def test_readdress_names_the_workers_that_it_would_lose_and_asks(world):
    set_up(world)
    world.join("w2")
    world.host("w3", "198.51.100.7")
    world.join("w3", "--dial", "198.51.100.7")
    for name in "w2", "w3":
        world[name].stop()
    move = ["readdress", "--advertise", f"{C1}:443"]
    lost = "will not learn the new address: w2. Each that does not know that already is cut off"
    wait_for("the dry run names w2", lambda: lost in world.must("c1", *move, "--dry-run"))
    before = world["c1"].configuration.read_text()
    shown, code = answer(world["c1"].command(*move), "n")
    assert lost in shown
    assert code == 75
    assert world["c1"].configuration.read_text() == before
    assert "warnings" not in world["c1"].ctl("readdress", "--advertise", C1, "--advertise", f"{C1}:443", "--dry-run")
    assert lost in world["c1"].ctl(*move)["warnings"][0]

    world["c1"].stop()
    assert "no worker learns the new address" in answer(world["c1"].command("readdress", "--advertise", C1), "n")[0]


def drop_large_packets(world, match, *hosts):
    for host in hosts:
        run(host, "ip link set eth0 gso_max_segs 1")
    run("internet", f"nft table ip line {{ chain through {{ type filter hook forward priority 0 ; {match} drop ; }} ; }}")


@pytest.mark.parametrize("match", [
    "meta length > 1492",
    pytest.param(f"ip saddr {W1} meta length > 1492", marks=pytest.mark.long),
    pytest.param(f"ip daddr {W1} meta length > 1000", marks=pytest.mark.long),
], ids=["both ways", "inwards", "outwards and small"])
def test_a_controller_dials_a_worker_through_an_mtu_black_hole(world, match):
    world.site("router", "203.0.113.5", c1="192.168.1.11")
    world.host("w1", W1)
    drop_large_packets(world, match, "c1", "w1")
    world.machine("c1", "server").set_up("init", "--advertise", "192.168.1.11")
    world.join("w1", "--dial", W1)
    world["w1"].ctl("expose", TRANSFER_PORT, "--port", 20001)
    assert ask("c1", "127.0.0.1", 20001).startswith("w1 ")
    assert "MTU black hole" in world.children.log_path("c1").read_text()


def test_controllers_dial_each_other_through_an_mtu_black_hole(world):
    world.host("c1", C1)
    world.host("c2", W1)
    drop_large_packets(world, "meta length > 1492", "c1", "c2")
    world.machine("c1", "server").set_up("init", "--advertise", C1)
    world.machine("c2", "server").set_up("join", world["c1"].invite("--controller"), "--advertise", W1)
    assert world["c1"].status()["voters"] == ["c1", "c2"]
