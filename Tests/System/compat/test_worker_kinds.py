"""Dialled, ordinary and ephemeral workers, an instance and direct links, in a cluster of two versions."""

from pathlib import Path

import pytest
from tunnelkit.namespaces import private_namespaces

from stored.worker_kinds import CONTROLLERS, DIALLED, EPHEMERAL, WORKERS, WorkerKinds
from support.processes import supervised

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


@pytest.mark.parametrize("first", ["old", "new"])
def test_every_kind_joins_and_changes_its_version(versions, first):
    """c1, which invites, has the version `first`. The two ends of the direct link always differ."""
    with private_namespaces(), supervised(Path("/run/world")) as children:
        world = WorkerKinds(versions.new, Path("/run/world"), children)

        def assign_programs(is_swapped):
            for name in (*CONTROLLERS, *WORKERS):
                is_like_c1 = name in ("c1", DIALLED, EPHEMERAL)
                world[name].programs = versions.old if is_like_c1 == ((first == "old") != is_swapped) else versions.new

        def check():
            world.check_workers()
            for name in (*CONTROLLERS, *WORKERS):
                assert world[name].admin.counter("gotunnel_protocol_violations_total", required=True) == 0, name

        assign_programs(is_swapped=False)
        world.set_up()
        check()
        # The servers are down meanwhile, or a slow restart would cost the ephemeral worker its enrolment.
        for names in CONTROLLERS, WORKERS:
            children.stop_together(list(names))
        assign_programs(is_swapped=True)
        for name in (*WORKERS, *CONTROLLERS):
            world[name].start()
        check()
