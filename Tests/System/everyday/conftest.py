import pytest

from support.enrolled import LoopbackCluster
from support.processes import supervised, temporary_directory


@pytest.fixture(scope="module")
def site(programs):
    with temporary_directory() as directory, supervised(directory) as children:
        site = LoopbackCluster(directory, programs, children)
        for number, name in enumerate(("c1", "c2", "c3"), start=1):
            # Every controller listens on each mapped port, so on one machine each needs an address of its own.
            site.machine(name, "server").drop_in(f"exposures: {{bind: 127.0.1.{number}}}", "bind")
            site.controller(name)
        yield site
