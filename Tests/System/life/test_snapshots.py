"""Old machines that return: from a snapshot, after a move, and after their removal."""

import json
import shutil

import pytest
from tunnelkit.commands import wait_for

from support.doctor import doctor

from .cluster import (
    SERVERS,
    add_controller,
    advised,
    assert_works,
    back_up,
    give_up,
    revert_two_past_a_revocation,
    set_up,
    start_etcd,
    workers,
)

pytestmark = pytest.mark.root
OTHERS = "203.0.113.12/31"


def split_of(machine):
    return wait_for(f"{machine.name} sees the split", lambda: machine.status().get("split"))


def delete_worker(export, name):
    contents = json.loads(export.read_text())
    contents["workers"] = [worker for worker in contents["workers"] if worker["name"] != name]
    del contents["addresses"][name]
    export.write_text(json.dumps(contents))


@pytest.mark.parametrize("takes_a_change", [pytest.param(False, marks=pytest.mark.long), True])
def test_a_controller_goes_back_to_when_it_was_alone(world, takes_a_change):
    set_up(world, SERVERS[:1])
    world.host("w3", "192.168.1.13", "router")
    world.join("w2")
    c1, snapshot = world["c1"], world.directory / "snapshot"
    shutil.copytree(c1.state, snapshot)
    for name in "c2", "c3":
        add_controller(world, name, c1.invite("--controller"))
    world.must("c1", "revoke", "w2")
    with world.cut("c1", OTHERS):
        c1.stop()
        shutil.rmtree(c1.state)
        shutil.copytree(snapshot, c1.state)
        wait_for("the others have a leader", lambda: world["c2"].status()["leader"] in ("c2", "c3"))
        # Each start takes it one term further.
        while True:
            c1.start()
            wait_for("c1 leads", lambda: c1.status()["leader"] == "c1")
            if c1.status()["term"] > world["c2"].status()["term"]:
                break
            c1.stop()
        if takes_a_change:
            world.join("w3")
    if takes_a_change:
        assert "enrolled only here: w2, w3" in split_of(c1)["message"]
        for name in SERVERS:
            assert "reverted snapshot" in split_of(world[name])["message"]
        assert doctor(world["c2"], "quorum")[0].startswith("fault")
        world["c2"].invite("w4")
        file = world.directory / "workers.json"
        remedy = split_of(world["c2"])["remedy"].replace("FILE on the side", f"{file}, on the side")
        world.must("c1", *advised(remedy, "first"))
        give_up(world, "c1", advised(remedy, "to keep this side"))
        add_controller(world, "c1", world["c2"].invite("c1", "--controller", "--replace"))
        delete_worker(file, "w2")
        world.must("c2", *advised(remedy, "delete the revoked workers"))
        world.wait_for_links("w3", 3)
    assert_works(world, *SERVERS)
    assert [workers(world[name]) for name in SERVERS] == [["w1", "w3"] if takes_a_change else ["w1"]] * 3


def assert_leader_gives_way(world):
    world["c3"].start()
    wait_for("all have the revocation", lambda: all(workers(world[name]) == ["w1"] for name in SERVERS))
    world.wait_for_links("w2", 0)
    wait_for("none reports a split", lambda: not any("split" in world[name].status() for name in SERVERS))


@pytest.mark.parametrize("is_voter", [True, pytest.param(False, marks=pytest.mark.long)])
def test_two_controllers_go_back_and_change_nothing(world, is_voter):
    set_up(world, SERVERS)
    world.join("w2")
    if not is_voter:
        world.must("c1", "cluster", "remove", "c3")
    revert_two_past_a_revocation(world)
    assert_leader_gives_way(world)
    assert_works(world, *(SERVERS if is_voter else SERVERS[:2]))


@pytest.mark.long
@pytest.mark.needs("etcd")
def test_two_controllers_go_back_with_their_etcd(world):
    world.set_names({"localhost": "127.0.0.1"})
    for number, name in enumerate((*SERVERS, "w1", "w2"), start=11):
        world.host(name, f"203.0.113.{number}")
    c1 = world.machine("c1", "server")
    c1.set_up("init", "--advertise", "203.0.113.11", "--engine", "etcd", "--etcd-endpoints", start_etcd(world))
    for name in "c2", "c3":
        add_controller(world, name, c1.invite("--controller"))
    for name in "w1", "w2":
        world.join(name)
    revert_two_past_a_revocation(world, has_etcd=True)
    assert_leader_gives_way(world)
    world["c3"].invite("next")


@pytest.mark.long
def test_two_controllers_go_back_and_revoke_another_worker(world):
    set_up(world, SERVERS)
    world.join("w2")
    revert_two_past_a_revocation(world)
    world.type("c1", "revoke", "w1")
    world["c3"].start()
    for name in SERVERS:
        assert "reverted snapshot" in split_of(world[name])["message"]
    assert [workers(world[name]) for name in SERVERS] == [["w2"], ["w2"], ["w1"]]


@pytest.mark.long
def test_the_old_machine_returns_after_a_move(world):
    set_up(world, SERVERS[:1])
    world.join("w2")
    file = back_up(world)
    world.must("c1", "revoke", "w2")
    world["c1"].stop()
    world.machine("c2", "server")
    world.restore("c2", file, "--advertise", world.addresses["c2"])
    world["c1"].start()
    assert "revoked only there: w2" in split_of(world["c2"])["message"]
    assert not split_of(world["c1"])["suspended"]


@pytest.mark.long
def test_a_worker_that_the_other_side_has_revoked_loses_its_direct_links(world):
    set_up(world, SERVERS)
    world.join("w2")
    file = back_up(world)
    world.must("c1", "revoke", "w2")
    # Only the restored controller can tell the workers anything.
    with world.cut("router", OTHERS):
        with world.cut("c1", OTHERS):
            world.lose_disk("c1")
            world.restore("c1", file)
            world.wait_until_direct("w1", "w2")
        assert "revoked only there: w2" in split_of(world["c1"])["message"]
        wait_for("w1 has closed the link", lambda: not world.is_direct("w1", "w2"))
        assert not world.reaches("w2", "w1")


@pytest.mark.long
def test_removed_controllers_return_after_a_restore(world):
    set_up(world, SERVERS)
    file = back_up(world)
    for name in SERVERS:
        world[name].stop()
    world.restore("c1", file)
    for name in "c2", "c3":
        world.must("c1", "remove", name, "--yes")
    for name in "c2", "c3":
        world[name].start()
    for name in "c2", "c3":
        wait_for(f"{name} stops serving", lambda name=name: world[name].status().get("removed"))
    assert_works(world, "c1")
    with world.cut("c1", OTHERS):
        world["c2"].stop()
        world["c2"].start()
        assert world["c2"].status()["removed"]
