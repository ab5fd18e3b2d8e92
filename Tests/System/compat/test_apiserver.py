"""Connections to the apiserver across an upgrade from a release that intercepts them, and across a rollback."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import ruleset

from clusters.apiserver import CLUSTER_IP, VIRTUAL, Client, announce_virtual_address, wait_for_own_targets
from clusters.office import INTERNAL, lay_out, set_up
from support.processes import new_world

from .steps import install

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
CONTROLLERS = ("c1", "c2")


def is_intercepted(address):
    """By the kernel: a client reports an address before it has written the rules."""
    table = ruleset("w1").partition("table inet gotunnel {")[2].partition("\ntable")[0]
    return f"{address[0]} . {address[1]}" in table


def test_an_upgrade_keeps_them_and_a_rollback_resets_only_those_that_travel_as_packets(versions):
    def open_clients():
        return [Client(world, place, address) for place in ("w1", "pod")
                for address in (CLUSTER_IP, VIRTUAL, (INTERNAL["c1"], 6443))]

    def change(name, programs, kept):
        install(world[name], programs)
        world.upgrade(name)
        world.wait_for_links("w1", 2)
        assert [client.ask() for client in kept] == [client.controller for client in kept]

    with new_world(versions.old) as world:
        lay_out(world, *CONTROLLERS)
        announce_virtual_address(world)
        for name, role in ("c1", "server"), ("c2", "server"), ("w1", "client"):
            install(world.machine(name, role), versions.old)
        set_up(world, *CONTROLLERS)
        streams = open_clients()
        for name in *CONTROLLERS, "w1":
            change(name, versions.new, streams)
        wait_for_own_targets(world, [INTERNAL[name] for name in CONTROLLERS])
        wait_for("nothing new is intercepted", lambda: not is_intercepted(VIRTUAL))
        packets = open_clients()
        assert world["w1"].status()["streams"] == len(streams)
        change("w1", versions.new, streams + packets)

        change("w1", versions.old, streams)
        wait_for("it intercepts again", lambda: "to_apiserver" not in ruleset("w1") and is_intercepted(VIRTUAL))
        later = open_clients()
        # A reset makes Kubernetes' clients dial again at once; silence would not.
        for client in packets:
            with pytest.raises(OSError, match="reset|EOF|closed"):
                client.ask()
        for name in CONTROLLERS:
            change(name, versions.old, streams + later)
