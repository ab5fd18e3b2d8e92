import pytest

from support.processes import new_world

from .site import Site


@pytest.fixture(scope="package")
def site(programs):
    """Each test leaves it as it has found it."""
    with new_world(programs) as world:
        yield Site(world)
