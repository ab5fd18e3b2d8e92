from dataclasses import dataclass
from pathlib import Path

import pytest

from support import releases
from support.cluster import MixedCluster


@dataclass(frozen=True)
class Versions:
    old: Path
    new: Path

    def folder(self, version):
        return self.old if version == "old" else self.new


def pytest_collection_modifyitems(config, items):
    """A skip would be reported as something that was left unchecked."""
    deselected = [item for item in items if item.get_closest_marker("unsupported_release")]
    if deselected and releases.UNSUPPORTED not in releases.given_programs():
        config.hook.pytest_deselected(items=deselected)
        items[:] = [item for item in items if item not in deselected]


@pytest.fixture(scope="package", params=releases.COMMITS)
def versions(request, programs):
    return Versions(releases.programs_of(request.param), programs)


@pytest.fixture
def cluster(directory, programs, children):
    """Not configured yet. Its processes run the present programs, unless `cluster.programs` names others."""
    return MixedCluster(directory, programs, children)
