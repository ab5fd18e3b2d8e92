import os

import pytest

# Between them, these have every part on the worker. test_generated.py checks that.
FAST_SEEDS = (11, 46, 56, 87, 129, 135, 141, 150, 178)
# These have every part of a cluster. test_clusters.py checks that.
FAST_CLUSTER_SEEDS = (123, 2427, 182094)


def _chosen_seeds():
    """HOSTS_SEEDS=7 or HOSTS_SEEDS=0-49,87 chooses others, for hosts and for clusters."""
    spans = [span.partition("-") for span in os.environ.get("HOSTS_SEEDS", "").split(",") if span]
    return [seed for first, _, last in spans for seed in range(int(first), int(last or first) + 1)]


def pytest_generate_tests(metafunc):
    # A cluster needs the machine for itself, for two minutes or more.
    clusters = [FAST_CLUSTER_SEEDS[0], *(pytest.param(seed, marks=pytest.mark.long) for seed in FAST_CLUSTER_SEEDS[1:])]
    for name, fast in ("seed", FAST_SEEDS), ("cluster_seed", clusters):
        if name in metafunc.fixturenames:
            metafunc.parametrize(name, _chosen_seeds() or fast)
