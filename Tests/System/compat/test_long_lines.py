"""Busy, long lines between this version and a release, which has lanes from 0.5.0 on."""

from contextlib import ExitStack

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import count_packets, transfer_from
from tunnelkit.world import PORT

from paths.lanes import LINK_PORT, bulk, lane_packets, lanes, wait_for_lane
from support.processes import new_world

from .steps import complaints

pytestmark = [pytest.mark.root, pytest.mark.needs("cc", "nft")]
ROUNDS = 25
"""Of each transfer: 1.5 MB each way, over ten times what opens a lane."""


def transfer(world, *paths):
    with ExitStack() as stack:
        transfers = [stack.enter_context(bulk(source, world.node(target))) for source, target in paths]
        while min(min(each.rounds) for each in transfers) < ROUNDS:
            for each in transfers:
                each.progress()


def end_direct_links(world):
    world.set_settings("kubernetes: {direct_links: false}")
    wait_for("the direct link is gone", lambda: not world.listens("w1") and not world.listens("w2")
             and not world.is_direct("w1", "w2"))


def check_no_lane_to_an_old_end(world, others):
    dials = count_packets("w1", "postrouting", f"oif eth0 tcp dport {{ {LINK_PORT}, {PORT} }} tcp flags syn")
    transfer(world, ("w1", "c1"), ("w1", "w2"))
    assert world.is_direct("w1", "w2")
    assert dials() == 0

    end_direct_links(world)
    dials = count_packets("w1", "postrouting", f"oif eth0 tcp dport {LINK_PORT} tcp flags syn")
    transfer(world, ("w1", "w2"))
    if others == "new":
        # The same line and load do open a lane between new ends, and what it carries reaches the old worker.
        with bulk("w1", world.node("w2")), transfer_from("w1", world.node("w2"), count=1, size=100) as small:
            wait_for_lane(world, "w2", "c1")
            small.progress()
    else:
        assert (lanes(world, "w1"), lane_packets(world, "w1")) == (0, 0)
    assert dials() == 0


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
@pytest.mark.since("0.4.0")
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

        if versions.is_before_0_5:
            check_no_lane_to_an_old_end(world, others)
        else:
            check_lanes_between_versions(world)
        for name in kinds:
            assert world[name].admin.counter("gotunnel_protocol_violations_total", required=True) == 0, name
            assert complaints(world.children, name) == [], name
