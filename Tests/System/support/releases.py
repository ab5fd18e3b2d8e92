"""The released versions."""

import fcntl
import os
import shutil
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.admin import PROGRAMS
from tunnelkit.commands import attempt, run

from . import ROOT
from .processes import temporary_directory, version_of

COMMITS = {"0.8.0": "0373e880"}
"""The releases with which the present programs link."""
LATEST = list(COMMITS)[-1]
UNSUPPORTED = "0.7.0"
"""The last release that they refuse. Its commit is 048d2d69."""

BUILDS = ROOT / ".build-compat"
WORKSPACE = BUILDS / "workspace"
"""Every release is built here in turn, so that they share the compiled dependencies."""


def given_programs():
    """The directories in $GOTUNNEL_RELEASED, by their versions."""
    folders = [Path(folder).resolve() for folder in os.environ.get("GOTUNNEL_RELEASED", "").split(":") if folder]
    return {version_of(folder): folder for folder in folders}


def extract_source(version, target):
    """Skips the test in a clone that lacks the release's commit."""
    commit = COMMITS.get(version, version)
    if attempt("git", "-C", ROOT, "cat-file", "-e", commit).returncode != 0:
        pytest.skip(f"this clone lacks {commit}, the commit of {version}; fetch its history")
    target.mkdir(parents=True, exist_ok=True)
    run("bash", "-o", "pipefail", "-c", 'git archive "$0" | tar -x -C "$1"', commit, target, cwd=ROOT)


def build(version):
    """Returns a directory with the debug programs of a release, or of any commit. It is kept for the next call."""
    programs = BUILDS / version
    if programs.exists():
        return programs
    BUILDS.mkdir(exist_ok=True)
    with (BUILDS / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # Another run may have built them meanwhile.
        if not programs.exists():
            fill_workspace(version)
            run(WORKSPACE / "scripts/build", "--debug", *PROGRAMS, timeout=None)
            # Renamed at the end, so that an interrupted run does not leave half of the programs for the next.
            partial = WORKSPACE / "programs"
            partial.mkdir()
            for program in PROGRAMS:
                shutil.move(WORKSPACE / ".build/debug" / program, partial)
            assert version not in COMMITS or version_of(partial) == version
            partial.rename(programs)
    return programs


def fill_workspace(version):
    """Replaces all but the build folder. The present script builds, because a change of options recompiles everything."""
    WORKSPACE.mkdir(exist_ok=True)
    run("rm", "-rf", *(path for path in WORKSPACE.iterdir() if path.name != ".build"))
    extract_source(version, WORKSPACE)
    for name in ("scripts", "packaging"):
        run("rm", "-rf", WORKSPACE / name)
        (WORKSPACE / name).symlink_to(ROOT / name)


def programs_of(version):
    """Builds them unless $GOTUNNEL_RELEASED lists them."""
    return given_programs().get(version) or build(version)


@contextmanager
def debs_of(version):
    """A directory with the packages of the server and the client, made by the release's own scripts."""
    programs = programs_of(version)
    with temporary_directory() as directory:
        source = directory / "source"
        extract_source(version, source)
        # The programs have left their build folder, so the notices come from the checkouts of the present one.
        (source / ".build").symlink_to(ROOT / ".build")
        environment = {"GOTUNNEL_PROGRAMS": programs, "VERSION": version, "COMPRESSION": "none", "DIST": directory / "debs"}
        run(source / "scripts/make-deb", "server", "client", env=environment, timeout=600)
        yield directory / "debs"
