"""`backup` and `restore`, and their older relatives `enrolment export` and `import`."""

import gzip
import json
import shutil

import pytest
from tunnelkit.commands import wait_for

from .cluster import SERVERS, add_controller, advised, assert_works, back_up, files, give_up, refusal, set_up, start_etcd, workers

pytestmark = pytest.mark.root


def test_a_bad_backup_and_a_living_cluster_are_refused(world):
    set_up(world, SERVERS[:1])
    file, bad = back_up(world), world.directory / "bad"
    assert file.stat().st_mode & 0o777 == 0o600
    good, new = file.read_bytes(), world.machine("c2", "server")
    for contents, text in [
        (good[:-100], "truncated or damaged"), (good.replace(b"c1", b"c9"), "truncated or damaged"), (b"", "is empty"),
        (b"server:", "is not from"), (gzip.compress(good), "unpack it with gzip -d"),
        (good.replace(b"backup 1", b"backup 2", 1), "newer version"), (b'{"workers": []}', "enrolment import"),
        (good, "the cluster is alive (c1 at 203.0.113.11:17000"),
    ]:
        bad.write_bytes(contents)
        assert text in refusal(world, "c2", bad)
        assert not new.root.exists()
    assert "the cluster is alive" in refusal(world, "c1", file)

    new.set_up("init", "--advertise", "203.0.113.12")
    assert "the backup of another cluster" in world.type("c2", "backup", file).stderr
    new.stop()
    before = files(new)
    assert "belongs to another cluster" in refusal(world, "c2", file)
    assert files(new) == before

    world.lose_disk("c1")
    world.must("c2", *advised(refusal(world, "c2", file), "to give that up"))
    secret = new.root / "etc/gotunnel/secrets/cluster-secret"
    secret.write_text("left over\n")
    assert f"{secret} is another cluster's secret; move it away" in refusal(world, "c2", file)
    secret.unlink()
    world.restore("c2", file, "--name", "c2", "--advertise", "203.0.113.12")
    world.must("w1", "readdress", "--server", "203.0.113.12")
    world["w1"].stop()
    world["w1"].start()
    assert_works(world, "c2")


def test_the_only_controller_goes_back_to_a_backup(world):
    set_up(world, SERVERS[:1])
    file = back_up(world)
    world.must("c1", "revoke", "w1")
    said = refusal(world, "c1", file)
    assert "this machine is c1" in said
    deletion = "the token in its backups stops working"
    assert deletion in world.type("c1", "leave", "--dry-run").stderr
    # After a reverted snapshot, it would only believe that it is the last.
    assert deletion not in world.type("c1", "leave", "--force", "--dry-run").stderr
    give_up(world, "c1", advised(said, "to go back"))
    world.restore("c1", file)
    world.must("c1", *advised(said, "first, and"), "--yes")
    assert_works(world, "c1")

    world["c1"].stop()
    world.must("c1", *advised(refusal(world, "c1", file), "nothing is lost: start gotunnel-server; to go back"))
    (undone,) = world["c1"].root.glob("var/lib/gotunnel/undone-*.backup")
    world.restore("c1", undone)
    assert "next" in [row["names"] for row in world["c1"].ctl("enrolment", "list")["invitations"]]


@pytest.mark.long
def test_the_advice_beside_controllers_that_run(world):
    set_up(world, SERVERS)
    file = back_up(world)
    world.lose_disk("c1")
    add_controller(world, "c1", world["c2"].ctl(*advised(refusal(world, "c1", file), "is alive", "c1"))["invitation"])
    assert_works(world, *SERVERS)

    world.must("c1", "cluster", "rotate-secret")
    twin = back_up(world, "c3")
    for name in "c1", "c2":
        world.lose_disk(name)
    wait_for("c3 has no leader", lambda: world["c3"].status()["leader"] is None)
    assert advised(refusal(world, "c1", twin, "--name", "c3"), "c3 at 203.0.113.13:17000 still runs") == ["restore"]
    assert advised(refusal(world, "c1", file), "shows none") == ["restore"]
    world.restore("c3", file)
    assert_works(world, "c3")


@pytest.mark.long
def test_the_advice_brings_every_kind_of_later_worker_back(world):
    kinds = {"w2": [], "d1": ["--dial", "203.0.113.21"], "n1": ["--node-ip", "203.0.113.22"], "e1": ["--ephemeral", "1h"]}
    for number, name in enumerate(("d1", "n1", "e1"), start=21):
        world.host(name, f"203.0.113.{number}")
    set_up(world, SERVERS[:1])
    c1 = world["c1"]

    def enrolments():
        return [{**row, "token": "", "since": ""} for row in c1.ctl("enrolment", "list")["workers"]]

    # First they join after the backup, and then they take a new token after the next.
    for has_joined in False, True:
        file = back_up(world)
        for name, options in kinds.items():
            if has_joined:
                world.must(name, "join", c1.invite(name, "--replace"))
            else:
                world.join(name, *options)
        before = enrolments()
        world.lose_disk("c1")
        advice = world.restore("c1", file)["advice"]
        for name, options in kinds.items():
            assert not options or options[0] in advice.partition("For one that has joined since")[2]
            invitation = c1.ctl(*advised(advice, "is refused", name), *([] if has_joined else options))["invitation"]
            world.must(name, "join", invitation)
            world.wait_until_connected("c1", name)
        assert enrolments() == before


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
    world.set_names({"localhost": "127.0.0.1"})
    for number, name in enumerate((*SERVERS, "w1", "w2"), start=11):
        world.host(name, f"203.0.113.{number}")
    c1, c2 = world.machine("c1", "server"), world.machine("c2", "server")
    c1.set_up("init", "--advertise", "203.0.113.11", "--engine", "etcd", "--etcd-endpoints", start_etcd(world))
    c2.set_up("join", c1.invite("--controller"), "--advertise", "203.0.113.12")
    world.join("w1")
    file, cluster = back_up(world), c1.ctl("status")["cluster"]
    world.join("w2")
    world.lose_disk("c1")
    wait_for("c2 leads", lambda: c2.status()["leader"] == "c2")
    term = c2.status()["term"]
    world.lose_disk("c2")
    if is_etcd_lost:
        world.children.kill("etcd")
        shutil.rmtree(world.directory / "etcd")
        start_etcd(world)
    world.restore("c1", file)
    assert c1.status()["term"] > term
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


@pytest.mark.parametrize(("opening", "value"), [
    ("allow_ports", "[2049]"), ("lan_hosts", "[{address: 10.0.0.50, ports: [2049]}]"),
], ids=["allow_ports", "lan_hosts"])
def test_an_import_opens_nothing_on_present_workers(world, opening, value):
    set_up(world, SERVERS[:1])
    c1, file = world["c1"], world.directory / "export.json"
    world.set_settings(f"kubernetes: {{{opening}: {value}}}")
    world.must("c1", "enrolment", "export", file)
    world.children.kill("c1")
    shutil.rmtree(c1.state)
    c1.start()
    world.must("c1", "cluster", "init")
    world.join("w2")
    before = c1.ctl("settings", "show")
    said = world.must("c1", "enrolment", "import", file)
    assert c1.ctl("settings", "show") == before
    assert workers(c1) == ["w1", "w2"]
    for key in opening, "pod_ports", "direct_links":
        assert key in said
