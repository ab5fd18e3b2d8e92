from pathlib import Path

import pytest

from support.namespaces import private_namespaces
from support.processes import supervised

from .network import SERVERS, WORKERS
from .pair import Pair
from .site import empty_site


@pytest.fixture
def hosts(programs):
    """No daemon runs yet."""
    with empty_site(programs) as site:
        yield site


@pytest.fixture
def pair(request, programs):
    """Not set up yet. Its topology may be given as a parameter."""
    directory = Path("/run/pair")
    with private_namespaces(), supervised(directory) as children:
        directory.mkdir(mode=0o700)
        yield Pair(getattr(request, "param", "private"), programs, directory, children)


@pytest.fixture(scope="module")
def shared_site(programs):
    with empty_site(programs) as site:
        for host in (*SERVERS, *WORKERS):
            site.start(host)
        site.wait_until_whole()
        for worker in WORKERS:
            site.put_node(worker, site.address(worker))
        yield site


@pytest.fixture
def site(shared_site):
    """All hosts reach each other. The tests of a module share them, and leave every daemon running."""
    shared_site.wait_until_whole()
    return shared_site
