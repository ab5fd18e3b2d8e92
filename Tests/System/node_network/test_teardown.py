"""A suite makes hundreds of worlds in one process, which may have only 1024 file descriptors."""

import os
from contextlib import suppress
from pathlib import Path

import pytest
from tunnelkit.commands import wait_for

from support.processes import new_world

from .world import NodeWorld

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def open_sockets():
    targets = set()
    for descriptor in Path("/proc/self/fd").iterdir():
        with suppress(FileNotFoundError):
            targets.add(os.readlink(descriptor))
    return {target for target in targets if target.startswith("socket:")}


def test_a_world_closes_its_sockets(programs):
    before = open_sockets()
    with new_world(programs, NodeWorld) as site:
        for host in ("c1", "c2", "c3", "w1"):
            site.start(host)
        site.wait_for_path("w1", "c1")
        its_sockets = open_sockets() - before
    assert its_sockets
    wait_for("its sockets are closed", lambda: not its_sockets & open_sockets())
