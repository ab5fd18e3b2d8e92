import pytest

from support.enrolled import Site
from support.processes import supervised, temporary_directory


@pytest.fixture(scope="module")
def site(programs):
    with temporary_directory() as directory, supervised(directory) as children:
        site = Site(directory, programs, children)
        for name in ("c1", "c2", "c3"):
            site.controller(name)
        yield site
