"""Snapshots from before an upgrade bring the old programs back too."""

import pytest
from tunnelkit.commands import wait_for

from life.cluster import SERVERS, assert_works, revert_two_past_a_revocation, set_up, workers

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


@pytest.mark.parametrize("old", [("c1", "c2"), ("c3",)], ids="-".join)
def test_two_controllers_go_back_and_change_nothing(versions, world, old):
    set_up(world, SERVERS)
    world.join("w2")
    for name in old:
        world[name].programs = versions.old
    revert_two_past_a_revocation(world)
    world["c3"].start()
    wait_for("all have the revocation", lambda: all(workers(world[name]) == ["w1"] for name in SERVERS))
    assert_works(world, *SERVERS)
