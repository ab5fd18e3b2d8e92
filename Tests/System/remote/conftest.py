import pytest

from .fleet import installed_fleet


@pytest.fixture(scope="module")
def fleet(debs):
    with installed_fleet(debs) as fleet:
        yield fleet
