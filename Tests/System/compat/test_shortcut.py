"""The shortcut between every kind of Node, beside a release that has none, and across live upgrades and rollbacks."""

import json
from contextlib import ExitStack
from itertools import combinations
from pathlib import Path

import pytest
from tunnelkit.hosts import run, transfer_from
from tunnelkit.namespaces import private_namespaces

from hosts import flannel
from stored.worker_kinds import CONTROLLERS, NODES, WorkerKinds
from support.processes import supervised

from .steps import install

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "tc")]
MEMBERS = (*CONTROLLERS, *NODES)


def wait_for_frames(world, name, direction):
    def frames():
        return json.loads(run(name, "ip -json -stats link show gotunnel-pods"))[0]["stats64"][direction]["packets"]

    world.wait(f"{name} takes the shortcut", lambda: world[name].status()["process"].get("offload") == "shortcut")
    world.wait(f"{direction} frames pass the shortcut of {name}", lambda: frames() > 20)


def test_transfers_last_while_each_node_gains_the_shortcut_and_loses_it(versions):
    with private_namespaces(), supervised(Path("/run/world")) as children, ExitStack() as stack:
        world = WorkerKinds(versions.old, Path("/run/world"), children)
        for name in MEMBERS:
            install(world[name], versions.old)
        world.set_up()
        world.check_workers()
        members = flannel.start_with_pods(world, *MEMBERS)
        transfers = [
            stack.enter_context(transfer_from(f"{source.name}-pod", f"{target.pods}.5", count=1, size=20_001))
            for source, target in combinations(members, 2)]

        def change(name, programs):
            install(world[name], programs)
            world.upgrade(name)
            for transfer in transfers:
                transfer.progress()

        for name in MEMBERS:
            change(name, versions.new)
            wait_for_frames(world, name, "tx")
        # A daemon unwraps only what another has wrapped.
        for name in MEMBERS:
            wait_for_frames(world, name, "rx")
        for name in MEMBERS:
            change(name, versions.old)
            assert "clsact" not in run(name, "tc qdisc show")
            assert "gotunnel-pods" not in run(name, "ip link")
