"""`backup` and `restore`, and their older relatives `enrolment export` and `import`."""

import json
import shutil

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run

pytestmark = pytest.mark.root
SERVERS = ("c1", "c2", "c3")


def set_up(world, servers):
    for number, name in enumerate(SERVERS, start=11):
        world.host(name, f"203.0.113.{number}")
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
    world.init(*servers)
    world.join("w1")


def back_up(world, name="c1"):
    file = world.directory / f"{name}.backup"
    world.must(name, "backup", file)
    return file


def files(machine):
    return {path: path.read_bytes() for path in machine.root.rglob("*") if path.is_file()}


def workers(controller):
    return [worker["name"] for worker in controller.ctl("enrolment", "list")["workers"]]


def assert_refused(world, name, file, text):
    result = world.type(name, "restore", file)
    assert result.returncode in (64, 78), result
    assert result.stdout == ""
    (line,) = result.stderr.splitlines()
    assert text in line


def test_a_bad_backup_and_a_living_cluster_are_refused(world):
    set_up(world, SERVERS[:1])
    file, bad = back_up(world), world.directory / "bad"
    assert file.stat().st_mode & 0o777 == 0o600
    good, new = file.read_bytes(), world.machine("c2", "server")
    for contents, text in [
        (good[:-100], "truncated or damaged"), (good.replace(b"c1", b"c9"), "truncated or damaged"), (b"", "is not from"),
        (good.replace(b"backup 1", b"backup 2", 1), "newer version"), (b'{"workers": []}', "enrolment import"),
        (good, "the cluster is alive (c1 at 203.0.113.11:17000"),
    ]:
        bad.write_bytes(contents)
        assert_refused(world, "c2", bad, text)
        assert not new.root.exists()
    assert_refused(world, "c1", file, "the cluster is alive")

    new.set_up("init", "--advertise", "203.0.113.12")
    assert "the backup of another cluster" in world.type("c2", "backup", file).stderr
    new.stop()
    before = files(new)
    assert_refused(world, "c2", file, "belongs to another cluster")
    assert files(new) == before


def test_a_repeated_restore_gives_the_state_to_the_service(world):
    set_up(world, SERVERS[:1])
    file, state = back_up(world), world["c1"].state
    world.lose_disk("c1")
    assert world.type("c1", "restore", file).returncode == 0
    # As after an interruption between the last write and the change of owner.
    shutil.chown(state, "nobody")
    assert world.type("c1", "restore", file).returncode == 0
    assert (state / "cluster.state").owner() == "nobody"


def test_a_lost_majority_twice(world):
    set_up(world, SERVERS)
    cluster, address = world["c1"].ctl("status")["cluster"], world.node("w1")
    world.must("c1", "cluster", "rotate-secret")
    file = back_up(world)
    term = world["c1"].ctl("status")["term"]

    # On a new machine, beside the controller that is left.
    for name in "c1", "c2":
        world.lose_disk(name)
    assert "Workers in the backup: w1" in world.restore("c1", file)["advice"]
    status = world["c1"].ctl("status")
    assert (status["cluster"], status["voters"]) == (cluster, ["c1", "c3"])
    assert status["term"] > term
    world.join("w2")
    world.wait_until_direct("w1", "w2")

    # In place, where the state is later than the backup's.
    world.lose_disk("c1")
    wait_for("c3 has no leader", lambda: world["c3"].ctl("status")["leader"] is None)
    assert "own state" in world.restore("c3", file)["advice"]
    assert workers(world["c3"]) == ["w1", "w2"]
    world["c1"].set_up("join", world["c3"].invite("--controller"), "--advertise", "203.0.113.11", "--yes")
    world.wait_until_connected("c1", "w1")
    assert world.node("w1") == address


@pytest.mark.needs("etcd")
@pytest.mark.parametrize("is_etcd_lost", [False, True])
def test_with_etcd(world, is_etcd_lost):
    def start_etcd():
        url = "http://203.0.113.13:2379"
        world.children.start("etcd", [
            "nsenter", "--net=/run/netns/c3", "etcd", "--data-dir", world.directory / "etcd", "--listen-client-urls", url,
            "--advertise-client-urls", url])
        wait_for("etcd listens", lambda: ":2379" in run("c3", "ss -Hltn"))
        return url

    world.set_names({"localhost": "127.0.0.1"})
    for number, name in enumerate((*SERVERS, "w1", "w2"), start=11):
        world.host(name, f"203.0.113.{number}")
    c1, c2 = world.machine("c1", "server"), world.machine("c2", "server")
    c1.set_up("init", "--advertise", "203.0.113.11", "--engine", "etcd", "--etcd-endpoints", start_etcd())
    c2.set_up("join", c1.invite("--controller"), "--advertise", "203.0.113.12")
    world.join("w1")
    file, cluster = back_up(world), c1.ctl("status")["cluster"]
    world.join("w2")
    for name in "c1", "c2":
        world.lose_disk(name)
    if is_etcd_lost:
        world.children.kill("etcd")
        shutil.rmtree(world.directory / "etcd")
        start_etcd()
    world.restore("c1", file)
    assert c1.ctl("status")["cluster"] == cluster
    assert workers(c1) == (["w1"] if is_etcd_lost else ["w1", "w2"])
    c2.set_up("join", c1.invite("--controller"), "--advertise", "203.0.113.12")
    world.wait_for_links("w1", 2)


def test_an_import_brings_direct_links_and_new_tokens_back(world):
    set_up(world, SERVERS[:1])
    world.join("w2")
    c1, file = world["c1"], world.directory / "export.json"
    assert "\n  direct_links: true\n" in world.type("c1", "settings", "show").stdout
    file.write_text(world.type("c1", "enrolment", "export", "-").stdout)
    assert [worker["name"] for worker in json.loads(file.read_text())["workers"]] == ["w1", "w2"]
    world.children.kill("c1")
    shutil.rmtree(c1.state)
    c1.start()
    world.must("c1", "cluster", "init")
    world.must("c1", "enrolment", "import", file)
    assert c1.ctl("settings", "show")["direct_links_by_default"]
    world.wait_for_links("w2", 1)
    assert world["w2"].ctl("join", c1.invite("w2", "--replace"), "--yes")["changed"]
    world.wait_until_direct("w1", "w2")
