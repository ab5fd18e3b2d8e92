"""Continues and undoes the restores that recordings have from 0.6.0 on."""

import pytest

from life.cluster import add_controller, assert_works, files, give_up, workers

from .recording import recordings_with, wait_for_enrolment
from .restored import CONTROLLERS, IN_PLACE, LATER, ON_EMPTY_MACHINE, SWITCHED_OFF, Restored

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), recordings_with("restored")]


@pytest.fixture
def facts(recording):
    return recording["restored"]


@pytest.fixture
def world(site, facts):
    world = Restored(site.programs, site.children)
    world.start_kubernetes(*CONTROLLERS)
    return world


def test_the_restored_cluster_continues(world, facts):
    restored = world[ON_EMPTY_MACHINE]
    for name in ON_EMPTY_MACHINE, "w1", LATER:
        world[name].start()
    wait_for_enrolment(restored, facts["enrolment_after"])
    assert_works(world, ON_EMPTY_MACHINE)
    world.wait_until_connected(ON_EMPTY_MACHINE, LATER)
    status = restored.ctl("status")
    assert status["cluster"] == facts["cluster"]
    assert status["term"] >= facts["term"], "fencing tokens decrease"


def test_the_timelines_stay_apart(world, facts):
    for name in ON_EMPTY_MACHINE, SWITCHED_OFF:
        world[name].start()
    world.wait("the old side reports the split", lambda: world.split_from(SWITCHED_OFF) == {ON_EMPTY_MACHINE: "restored"})
    world.wait("the restored side reports it", lambda: world.split_from(ON_EMPTY_MACHINE) == {SWITCHED_OFF: "leaderless"})
    wait_for_enrolment(world[ON_EMPTY_MACHINE], facts["enrolment_after"])
    wait_for_enrolment(world[SWITCHED_OFF], facts["enrolment_before"])


def test_both_restores_are_undone(world, facts):
    for name in ON_EMPTY_MACHINE, IN_PLACE:
        world[name].start()
        give_up(world, name, ["restore", "--undo"])
        assert not world.journal(name).exists()
    # It has led, so its changes are kept.
    (kept,) = files(world[ON_EMPTY_MACHINE])
    assert kept.match("var/lib/gotunnel/undone-*.backup")

    # They elect a leader only if the one that was restored in place has its own vote back.
    for name in IN_PLACE, SWITCHED_OFF, "w1":
        world[name].start()
    for name in IN_PLACE, SWITCHED_OFF:
        world.wait(f"{name} has a leader", lambda name=name: world[name].status()["leader"])
        wait_for_enrolment(world[name], facts["enrolment_before"])
    add_controller(world, ON_EMPTY_MACHINE, world[IN_PLACE].invite("--controller", "--replace"))
    assert_works(world, *CONTROLLERS)
    assert workers(world[ON_EMPTY_MACHINE]) == ["w1"]
