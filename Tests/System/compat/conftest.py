from dataclasses import dataclass
from pathlib import Path

import pytest

from support import releases
from support.cluster import MixedCluster
from support.processes import version_of


@dataclass(frozen=True)
class Versions:
    old: Path
    new: Path
    release: str
    """The version of the old programs."""

    @property
    def is_first_release(self):
        """It has no enrolment, and no `client.addresses`, whose records it must never be sent."""
        return self.release == "0.1.0"

    @property
    def has_node_network(self):
        return self.release not in ("0.1.0", "0.2.0")

    @property
    def is_before_0_4(self):
        """It has no `allow_from`, no direct links, and no dialled, ordinary or ephemeral workers."""
        return self.release in ("0.1.0", "0.2.0", "0.3.0")

    @property
    def is_before_0_5(self):
        """It has no lanes, and its node network carries only IPv4."""
        return releases.is_before(self.release, "0.5.0")

    def folder(self, version):
        return self.old if version == "old" else self.new


def pytest_collection_modifyitems(config, items):
    """Deselects the releases that lack a feature. A skip would be reported as something that was left unchecked."""
    def is_too_old(item):
        if not (marker := item.get_closest_marker("since")):
            return False
        release = item.callspec.params["versions"]
        return releases.is_before(version_of(release) if isinstance(release, Path) else release, marker.args[0])

    deselected = [item for item in items if is_too_old(item)]
    config.hook.pytest_deselected(items=deselected)
    items[:] = [item for item in items if item not in deselected]


@pytest.fixture(
    scope="package", params=releases.given_programs() or list(releases.COMMITS), ids=lambda release: Path(release).name)
def versions(request, programs):
    old = request.param if isinstance(request.param, Path) else releases.build(request.param)
    return Versions(old, programs, version_of(old))


@pytest.fixture
def cluster(directory, programs, children):
    """Not configured yet. Its processes run the present programs, unless `cluster.programs` names others."""
    return MixedCluster(directory, programs, children)
