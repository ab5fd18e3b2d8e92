from pathlib import Path

import pytest

from support.namespaces import private_namespaces
from support.processes import supervised

from .network import make_network, make_pods
from .site import CLIENTS, SERVERS, Site


@pytest.fixture(scope="module")
def site(programs):
    """The daemons run and the pods reach each other. The tests of a module share it."""
    directory = Path("/run/pods")
    with private_namespaces(), supervised(directory) as children:
        directory.mkdir(mode=0o700)
        make_network()
        site = Site(programs, directory, children)
        for host in (*SERVERS, *CLIENTS):
            site.start(host)
        pairs = [(host, worker) for host in (*SERVERS, *CLIENTS) for worker in CLIENTS if host != worker]
        for host, worker in pairs:
            site.wait_for_route(host, worker, f"node {worker}")
        # As on a new Node, the bridge is newer than the rules, which must still apply to it.
        make_pods()
        for source, target in [*pairs, ("w1", "c2"), ("w2", "c1")]:
            site.wait_for_pod(source, target)
        yield site
