"""Restores that an operator should not have typed. Each test follows the advice, and ends in one cluster that works."""

import pytest
from tunnelkit.commands import wait_for

from support.doctor import doctor

from .cluster import SERVERS, add_controller, advised, assert_works, back_up, give_up, refusal, set_up, workers

pytestmark = pytest.mark.root


def grow_after_backup(world):
    """The backup knows only c1, and w2 is revoked after it."""
    set_up(world, SERVERS[:1])
    world.join("w2")
    file = back_up(world)
    for name in "c2", "c3":
        add_controller(world, name, world["c1"].invite("--controller"))
    world.must("c1", "revoke", "w2")
    return file


def split_of(machine):
    return wait_for(f"{machine.name} sees the split", lambda: machine.status().get("split"))


@pytest.mark.parametrize("is_rotated", [False, pytest.param(True, marks=pytest.mark.long)])
def test_a_restore_beside_later_controllers_undoes_itself(world, is_rotated):
    file = grow_after_backup(world)
    if is_rotated:
        world.must("c1", "cluster", "rotate-secret")
    world.lose_disk("c1")
    assert "This is the backup of the controller c1" in world.type("c1", "restore", file).stderr
    world["c1"].start()
    assert split_of(world["c1"])["suspended"]
    assert not world["c1"].status()["ready"]
    result = world.type("c1", "restore", file)
    world.children.stop("c1")
    assert result.returncode == 78
    assert not world["c1"].configuration.exists()
    command = advised(result.stderr, "then run" if is_rotated else "to add this controller")
    add_controller(world, "c1", world["c2"].ctl(*command)["invitation"])
    assert_works(world, *SERVERS)
    assert workers(world["c1"]) == ["w1"]


@pytest.mark.long
@pytest.mark.parametrize("keeps_restore", [False, True])
def test_the_operator_chooses_when_a_cut_off_majority_returns(world, keeps_restore):
    file = grow_after_backup(world)
    world.lose_disk("c1")
    with world.cut("c1", "203.0.113.12/31"):
        world.restore("c1", file)
        world.wait_for_links("w2", 1)
    wait_for("c1 names the revocation", lambda: "revoked only there: w2" in split_of(world["c1"])["message"])
    world.wait_for_links("w2", 0)
    assert "takes no changes" in world.type("c1", "invite", "w3").stderr
    assert not split_of(world["c2"])["suspended"]
    assert world["c2"].admin.counter("gotunnel_cluster_split") == 1
    assert workers(world["c2"]) == ["w1"]
    (finding,) = doctor(world["c1"], "quorum")
    losers, winner = (["c2", "c3"], "c1") if keeps_restore else (["c1"], "c2")
    command = advised(finding, "to keep this side" if keeps_restore else "to keep that one")
    said = {name: give_up(world, name, command) for name in losers}
    wait_for("the side that stays has a leader", lambda: world[winner].status()["leader"])
    for name in losers:
        assert "ServiceAccount" not in said[name]
        add_controller(world, name, world[winner].ctl(*advised(said[name], "run there"))["invitation"])
    assert_works(world, *SERVERS)


@pytest.mark.long
def test_a_restore_in_place_is_undone_with_its_vote(world):
    set_up(world, SERVERS)
    with world.cut("c1", "203.0.113.12/31"):
        wait_for("c1 has no leader", lambda: world["c1"].status()["leader"] is None)
        world.restore("c1", back_up(world))
    give_up(world, "c1", advised(split_of(world["c1"])["remedy"], "to keep that one"))
    assert "203.0.113.12" in (world["c1"].state / "peers.json").read_text()
    world["c1"].start()
    assert_works(world, *SERVERS)
    assert "lost_votes" not in world["c2"].status()


def test_another_controllers_backup_makes_this_machine_what_it_was(world):
    set_up(world, SERVERS[:2])
    file = back_up(world, "c2")
    for name in "c1", "c2":
        world.lose_disk(name)
    said = refusal(world, "c1", file)
    assert "this is the backup of c2, and this machine has the address of c1" in said
    assert not world["c1"].root.exists()
    assert world.restore("c1", file, *said.partition("repeat this command with ")[2].split())["name"] == "c1"
    assert world["c1"].ctl("peers") == []
    add_controller(world, "c2", world["c1"].invite("--controller"))
    assert_works(world, "c1", "c2")


@pytest.mark.parametrize("are_apart", [False, pytest.param(True, marks=pytest.mark.long)])
def test_copies_of_one_controller(world, are_apart):
    set_up(world, SERVERS[:1])
    file = back_up(world)
    world.lose_disk("c1")
    copies = [world.machine("c2", "server"), world["c1"]]
    if are_apart:
        with world.cut("c1", "203.0.113.12"):
            for copy in copies:
                world.restore(copy.name, file)
        for copy in copies:
            assert split_of(copy)["suspended"]
            assert "takes no changes" in world.type(copy.name, "revoke", "w1").stderr
        said = give_up(world, "c2", advised(split_of(world["c1"])["remedy"], "to keep this side"))
    else:
        for copy in copies:
            world.must(copy.name, "restore", file)
        for copy in reversed(copies):
            copy.start()
        world.must("c1", "restore", file)
        said = world.type("c2", "restore", file).stderr
        world.children.stop("c2")
    assert_works(world, "c1")
    add_controller(world, "c2", world["c1"].ctl(*advised(said, "undone"))["invitation"])
    assert_works(world, "c1", "c2")


def test_a_listener_that_the_machine_lacks(world):
    world.host("c1", "203.0.113.11")
    world.host("c2", "203.0.113.12")
    world.machine("c1", "server").set_up("init", "--advertise", "203.0.113.11", "--listen", "203.0.113.11")
    file = back_up(world)
    world.lose_disk("c1")
    new = world.machine("c2", "server")
    options = refusal(world, "c2", file).partition("repeat this command with ")[2].replace("ADDRESS", "203.0.113.12")
    world.restore("c2", file, *options.split())
    world.machine("w1", "client", host="c1").set_up("join", new.invite("w1"))
    assert world["w1"].linked() == ["c1"]
