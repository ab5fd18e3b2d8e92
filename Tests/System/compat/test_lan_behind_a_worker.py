"""A LAN behind a worker keeps its way into the cluster through an upgrade and its rollback."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, transfer_from

from clusters.office import lay_out, set_up
from hosts.stranger import Neighbour, door_of
from support.doctor import doctor
from support.processes import new_world

from .test_kernel_state import install

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), pytest.mark.since("0.6.0")]


def test_the_lan_stays_admitted_and_doctor_names_it(versions):
    with new_world(versions.old) as world:
        lay_out(world, "c1")
        world.cable("eth1", w1="192.168.7.1", camera="192.168.7.2")
        world.ip("camera", "route add default via 192.168.7.1")
        for name, role in ("c1", "server"), ("w1", "client"):
            install(world.machine(name, role), versions.old)
        set_up(world, "c1")
        as_the_worker = f"c1 {world.node('w1')}"
        wait_for("the camera gets in", lambda: ask("camera", world.node("c1"), TRANSFER_PORT, timeout=1) == as_the_worker)

        with transfer_from("camera", world.node("c1")) as transfer, door_of("w1") as door:
            for programs in versions.new, versions.old, versions.new:
                for name in "c1", "w1":
                    install(world[name], programs)
                    world.upgrade(name)
                    transfer.progress()
                assert ask("camera", world.node("c1"), TRANSFER_PORT) == as_the_worker
                assert not door.routes(Neighbour("router", "192.168.1.11"), world.node("c1"))
        assert any(line.startswith("warning from eth1") and "lan: [eth1]" in line for line in doctor(world["w1"], "nodes"))
