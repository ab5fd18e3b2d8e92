import os
from pathlib import Path

import pytest
from tunnelkit.commands import run

from support.processes import run_script, temporary_directory


@pytest.fixture(scope="package")
def dist(programs):
    with temporary_directory() as directory:
        yield directory


@pytest.fixture(scope="package")
def debs(dist):
    """The directory of the Debian packages."""
    run_script("scripts/make-deb", env={"COMPRESSION": os.environ.get("COMPRESSION", "gzip"), "DIST": dist / "debs"})
    return dist / "debs"


@pytest.fixture(scope="package")
def common_deb(debs):
    [path] = debs.glob("gotunnel-common_*.deb")
    return path


@pytest.fixture(scope="package")
def tarball(dist):
    return Path(run_script("scripts/make-tarball", env={"COMPRESSION": "none", "DIST": dist}).strip())


@pytest.fixture(scope="package")
def unpacked(dist, tarball):
    """The contents of the tarball."""
    (dist / "unpacked").mkdir()
    run("tar", "--extract", "--strip-components=1", "--file", tarball, "--directory", dist / "unpacked")
    return dist / "unpacked"
