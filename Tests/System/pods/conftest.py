import pytest

from support.processes import new_world

from .world import CLIENTS, SERVERS, PodWorld


@pytest.fixture(scope="module")
def site(programs):
    """The daemons run and the pods reach each other. The tests of a module share it."""
    with new_world(programs, PodWorld) as site:
        for host in (*SERVERS, *CLIENTS):
            site.start(host, "pod_network: true")
        pairs = [(host, worker) for host in (*SERVERS, *CLIENTS) for worker in CLIENTS if host != worker]
        for host, worker in pairs:
            site.wait_for_route(host, worker, f"node {worker}")
        # As on a new Node, the bridge is newer than the rules, which must still apply to it.
        site.make_pods()
        for source, target in [*pairs, ("w1", "c2"), ("w2", "c1")]:
            site.wait_for_pod(source, target)
        yield site
