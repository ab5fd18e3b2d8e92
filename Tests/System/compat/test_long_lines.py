"""Busy, long lines between this version and a release."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import transfer_from
from tunnelkit.world import PORT

from paths.lanes import bulk, wait_for_lane
from support.processes import new_world

from .steps import complaints

pytestmark = [pytest.mark.root, pytest.mark.needs("cc", "nft")]


def end_direct_links(world):
    world.set_settings("kubernetes: {direct_links: false}")
    wait_for("the direct link is gone", lambda: not world.listens("w1") and not world.listens("w2")
             and not world.is_direct("w1", "w2"))


def check_lanes_between_versions(world):
    with bulk("w1", world.node("w2")), transfer_from("w1", world.node("w2"), count=1, size=100) as small:
        wait_for_lane(world, "w1", "w2", PORT)
        small.progress()
    assert world.is_direct("w1", "w2")

    end_direct_links(world)
    with bulk("w1", world.node("w2")), transfer_from("w1", world.node("w2"), count=1, size=100) as small:
        # The two connections of w2 end at c1 too.
        wait_for_lane(world, "c1", "w1", spares=2)
        small.progress()


@pytest.mark.parametrize(("dialler", "others"), [("new", "old"), ("old", "new")], ids=["new-dials-old", "old-dials-new"])
def test_transfers_directly_and_relayed(versions, dialler, others):
    """w1 is behind NAT, so it dials both c1 and w2. Each worker has a long line."""
    kinds = {"c1": others, "w1": dialler, "w2": others}
    with new_world(versions.new) as world:
        world.host("c1", "203.0.113.11")
        world.long_line("line1", "198.51.100.0/24")
        world.site("router", "198.51.100.11", uplink="line1", w1="192.168.1.11")
        world.long_line("line2", "192.0.2.0/24")
        world.host("w2", "192.0.2.7", "line2")
        for name, kind in kinds.items():
            world.machine(name, "server" if name == "c1" else "client").programs = versions.folder(kind)
        world.init("c1")
        for name in "w1", "w2":
            world.join(name)
            world.wait_until_connected(name, "c1")
        world.wait_until_connected("w1", "w2")
        with bulk("w1", world.node("w2")):
            world.wait_until_direct("w1", "w2")

        check_lanes_between_versions(world)
        for name in kinds:
            assert world[name].admin.counter("gotunnel_protocol_violations_total", required=True) == 0, name
            assert complaints(world.children, name) == [], name
