"""Old machines that return: from a snapshot, after a move, and after their removal."""

import shutil

import pytest
from tunnelkit.commands import wait_for

from support.doctor import doctor

from .cluster import SERVERS, add_controller, advised, assert_works, back_up, give_up, set_up, workers

pytestmark = pytest.mark.root
OTHERS = "203.0.113.12/31"


def split_of(machine):
    return wait_for(f"{machine.name} sees the split", lambda: machine.status().get("split"))


@pytest.mark.parametrize("takes_a_change", [pytest.param(False, marks=pytest.mark.long), True])
def test_a_controller_goes_back_to_when_it_was_alone(world, takes_a_change):
    set_up(world, SERVERS[:1])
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
            c1.invite("w3")
    if takes_a_change:
        assert "enrolled only here: w2" in split_of(c1)["message"]
        for name in SERVERS:
            assert "reverted snapshot" in split_of(world[name])["message"]
        assert doctor(world["c2"], "quorum")[0].startswith("fault")
        world["c2"].invite("w4")
        give_up(world, "c1", advised(split_of(world["c2"])["remedy"], "to keep this side"))
        add_controller(world, "c1", world["c2"].invite("c1", "--controller", "--replace"))
    assert_works(world, *SERVERS)
    assert [workers(world[name]) for name in SERVERS] == [["w1"]] * 3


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
