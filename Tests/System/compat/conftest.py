from dataclasses import dataclass
from pathlib import Path

import pytest
from tunnelkit.admin import PROGRAMS
from tunnelkit.commands import run

from support import ROOT, releases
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

    def folder(self, version):
        return self.old if version == "old" else self.new


def build_release(version):
    """A debug build. The folder is kept, so only the first time takes long."""
    source = ROOT / ".build-compat" / releases.COMMITS[version]
    if not source.exists():
        releases.extract_source(version, source)
    for program in PROGRAMS:
        if not (source / ".build/debug" / program).exists():
            run("swift", "build", "--package-path", source, "--disable-index-store", "--product", program, timeout=None)
    return source / ".build/debug"


def pytest_collection_modifyitems(config, items):
    """Deselects the releases that lack a feature. A skip would be reported as something that was left unchecked."""
    def is_too_old(item):
        if not (marker := item.get_closest_marker("since")):
            return False
        release = item.callspec.params["versions"]
        order = list(releases.COMMITS)
        return (version_of(release) if isinstance(release, Path) else release) in order[:order.index(marker.args[0])]

    deselected = [item for item in items if is_too_old(item)]
    config.hook.pytest_deselected(items=deselected)
    items[:] = [item for item in items if item not in deselected]


@pytest.fixture(
    scope="package", params=releases.given_programs() or list(releases.COMMITS), ids=lambda release: Path(release).name)
def versions(request, programs):
    old = request.param if isinstance(request.param, Path) else build_release(request.param)
    return Versions(old, programs, version_of(old))


@pytest.fixture
def cluster(directory, programs, children):
    """Not configured yet. Its processes run the present programs, unless `cluster.programs` names others."""
    return MixedCluster(directory, programs, children)
