import os

# Between them, these have every part on the worker. test_generated.py checks that.
FAST_SEEDS = (11, 46, 56, 87, 129, 135, 141, 150, 178)


def pytest_generate_tests(metafunc):
    """HOSTS_SEEDS=7 or HOSTS_SEEDS=0-199 chooses others."""
    if "seed" in metafunc.fixturenames:
        first, _, last = os.environ.get("HOSTS_SEEDS", "").partition("-")
        metafunc.parametrize("seed", range(int(first), int(last or first) + 1) if first else FAST_SEEDS)
