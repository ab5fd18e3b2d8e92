"""A live upgrade and its rollback leave no kernel object of the other version behind."""

import re
import time
from collections import Counter
from contextlib import ExitStack

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import kernel_state, transfer_from

from clusters.office import INTERNAL, NAS, PUBLIC, allow, lay_out, set_up, wait_for_answer
from support.processes import new_world

from .steps import install, running_programs

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]

CONTROLLERS = ("c1", "c2")
ORDINARY, PUBLIC_NODE, BEHIND_NAT, WITHOUT_DEFAULT = "n1", "n2", "w1", "w2"
MACHINES = (*CONTROLLERS, ORDINARY, PUBLIC_NODE, BEHIND_NAT, WITHOUT_DEFAULT)
"""In the order of an upgrade."""
PAIRS = [
    (BEHIND_NAT, "c1"), (BEHIND_NAT, ORDINARY), (BEHIND_NAT, PUBLIC_NODE), (BEHIND_NAT, WITHOUT_DEFAULT),
    (WITHOUT_DEFAULT, "c2"), (WITHOUT_DEFAULT, PUBLIC_NODE)]
NAS_USERS = (BEHIND_NAT, "pod", WITHOUT_DEFAULT)
FAMILIES = (4, 6)
SETTLED_SECONDS = 3
"""A daemon follows a change within 2 s."""


def add_hosts(world):
    # The Nodes of the controllers have these from the start, which makes the cluster dual stack.
    world.ipv6_addresses |= {name: f"fd00:10::1{name[1]}" for name in CONTROLLERS}
    lay_out(world, *CONTROLLERS)
    for name in CONTROLLERS:
        world.ip(name, f"address add {world.ipv6_addresses[name]}/64 dev lan nodad")
    world.host(ORDINARY, "10.0.0.21", "office", ipv6="fd00:10::21")
    world.host(PUBLIC_NODE, "203.0.113.22", ipv6="2001:db8:1::22")
    for name in ORDINARY, PUBLIC_NODE:
        world.put_node(name, world.addresses[name], world.ipv6_addresses[name])
    world.host(WITHOUT_DEFAULT, "192.0.2.7")
    world.ip(WITHOUT_DEFAULT, "route delete default", *(f"route add {PUBLIC[name]} via 192.0.2.1" for name in CONTROLLERS))


def wait_until_whole(world):
    for name in MACHINES[len(CONTROLLERS):]:
        world.wait_for_links(name, len(CONTROLLERS))
    for one, other in PAIRS:
        for version in FAMILIES:
            world.wait_until_connected(one, other, version)
    for place in NAS_USERS:
        assert wait_for_answer(place, NAS, "nas") in INTERNAL.values()


def lasting_lines(name):
    """Without what depends on the traffic: the values of counters, and the elements of the sets that rules fill."""
    def without_filled_elements(match):
        is_filled = re.search(r"(?m)^\t\tflags .*\bdynamic\b", match[0])
        return re.sub(r"\t\telements = \{[^}]*\}\n", "", match[0]) if is_filled else match[0]

    text = re.sub(r"(?ms)^\t(set|map) \S+ \{$.*?^\t\}$", without_filled_elements, kernel_state(name))
    return sorted(re.sub(r"packets \d+ bytes \d+", "", text).splitlines())


def states():
    return {name: lasting_lines(name) for name in MACHINES}


def settled_states():
    def unchanged():
        before = states()
        time.sleep(SETTLED_SECONDS)
        return before if states() == before else None

    return wait_for("the kernels' states have settled", unchanged)


def assert_same(found, expected, what):
    """Lists the lines that differ, because pytest would cut a comparison of whole states short."""
    differences = [
        f"{name} {sign} {line.strip()}" for name in MACHINES
        for sign, more, fewer in (("has", found, expected), ("lacks", expected, found))
        for line in Counter(more[name]) - Counter(fewer[name])]
    assert not differences, "\n".join([what, *differences])


def change_version(world, programs, transfers):
    for name in MACHINES:
        machine = world[name]
        assert machine.admin.counter("gotunnel_protocol_violations_total", required=True) == 0, name
        install(machine, programs)
        world.upgrade(name)
        assert running_programs(machine) == programs, name
        for way, transfer in transfers.items():
            try:
                transfer.progress()
            except AssertionError as error:
                error.add_note(f"from {way[0]} to {way[1]}, after {name} has changed to {programs}")
                raise
        # Lasting connections may owe their way to conntrack, so new ones are tried in every mix too.
        wait_until_whole(world)


def test_an_upgrade_and_its_rollback_leave_nothing_over(versions):
    with new_world(versions.old) as world:
        add_hosts(world)
        untouched = settled_states()
        for name in MACHINES:
            install(world.machine(name, "server" if name in CONTROLLERS else "client"), versions.old)
        set_up(world, *CONTROLLERS, peers=PUBLIC)
        for name in ORDINARY, PUBLIC_NODE:
            world.join(name, "--node-ip", world.addresses[name])
        world.join(WITHOUT_DEFAULT)
        allow(world)
        wait_until_whole(world)

        with ExitStack() as stack:
            ways = [(one, world.node(other, version)) for one, other in PAIRS for version in FAMILIES]
            ways += [(place, NAS) for place in NAS_USERS]
            transfers = {way: stack.enter_context(transfer_from(*way, count=1)) for way in ways}
            released = settled_states()
            change_version(world, versions.new, transfers)
            wait_for("TPROXY's table is gone", lambda: not any("inet gotunnel {" in kernel_state(name) for name in MACHINES))
            upgraded = settled_states()
            change_version(world, versions.old, transfers)
            assert_same(settled_states(), released, "after the rollback, unlike before the upgrade:")

        world.children.stop_together(list(MACHINES))
        for name in MACHINES:
            world.must(name, "clean-up", "--controller" if name in CONTROLLERS else "--worker")
        assert_same(states(), untouched, "after the release's clean-up, unlike before the setup:")
        for name in MACHINES:
            install(world[name], versions.new)
            world[name].start()
        wait_until_whole(world)
        assert_same(upgraded, settled_states(), "after the upgrade, unlike after a start without the release's objects:")
