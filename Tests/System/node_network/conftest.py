import pytest

from support.processes import new_world

from .pair import Pair
from .world import SERVERS, WORKERS, NodeWorld


@pytest.fixture
def hosts(programs):
    """No daemon runs yet."""
    with new_world(programs, NodeWorld) as site:
        yield site


@pytest.fixture
def pair(request, programs):
    """Not set up yet. Its topology may be given as a parameter."""
    with new_world(programs, ports=()) as world:
        yield Pair(world, getattr(request, "param", "private"), getattr(request.module, "IS_DUAL_STACK", False))


@pytest.fixture(scope="module")
def shared_site(programs):
    with new_world(programs, NodeWorld) as site:
        for host in (*SERVERS, *WORKERS):
            site.start(host)
        site.wait_until_whole()
        for worker in WORKERS:
            site.put_node(worker, site.node(worker))
        yield site


@pytest.fixture
def site(shared_site):
    """All hosts reach each other. The tests of a module share them, and leave every daemon running."""
    shared_site.wait_until_whole()
    return shared_site
