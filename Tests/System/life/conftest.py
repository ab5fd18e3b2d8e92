import pytest

from paths.world import new_world


@pytest.fixture
def world(programs):
    with new_world(programs) as empty:
        yield empty
