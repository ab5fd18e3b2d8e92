"""The released versions."""

import os
import shutil
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.admin import PROGRAMS
from tunnelkit.commands import attempt, run

from . import ROOT
from .processes import temporary_directory, version_of

COMMITS = {"0.1.0": "10f1d95", "0.2.0": "59bc4c4", "0.3.0": "f649201", "0.4.0": "c873ca9", "0.5.0": "749bea89"}
LATEST = list(COMMITS)[-1]


def is_before(version, release):
    order = list(COMMITS)
    return version in order[:order.index(release)]


def given_programs():
    """The directories in $GOTUNNEL_RELEASED."""
    return [Path(folder).resolve() for folder in os.environ.get("GOTUNNEL_RELEASED", "").split(":") if folder]


def extract_source(version, target):
    """Skips the test in a clone that lacks the release's commit."""
    if attempt("git", "-C", ROOT, "cat-file", "-e", COMMITS[version]).returncode != 0:
        pytest.skip(f"this clone lacks {COMMITS[version]}, the commit of {version}; fetch its history")
    # Renamed at the end, so that an interrupted run does not leave half a tree for the next.
    partial = target.with_name(f"{target.name}.partial")
    shutil.rmtree(partial, ignore_errors=True)
    partial.mkdir(parents=True)
    run("bash", "-o", "pipefail", "-c", 'git archive "$0" | tar -x -C "$1"', COMMITS[version], partial, cwd=ROOT)
    partial.rename(target)


def build(version):
    """A debug build. The folder is kept, so only the first time takes long."""
    source = ROOT / ".build-compat" / COMMITS[version]
    if not source.exists():
        extract_source(version, source)
    missing = [program for program in PROGRAMS if not (source / ".build/debug" / program).exists()]
    if is_before(version, "0.5.0"):
        for program in missing:
            run("swift", "build", "--package-path", source, "--disable-index-store", "--product", program, timeout=None)
    elif missing:
        # The release's script links the Swift runtime in, which a guest does not have.
        run(source / "scripts/build", "--debug", *missing, timeout=None)
    return source / ".build/debug"


def programs_of(version):
    """Builds them unless $GOTUNNEL_RELEASED is set. Skips the test if that lists only other releases."""
    given = {version_of(folder): folder for folder in given_programs()}
    if given and version not in given:
        pytest.skip(f"GOTUNNEL_RELEASED does not list {version}")
    return given.get(version) or build(version)


@contextmanager
def debs_of(version):
    """A directory with the packages of the server and the client, made by the release's own scripts."""
    programs = programs_of(version)
    with temporary_directory() as directory:
        source = directory / "source"
        extract_source(version, source)
        # For programs that were copied out of their build, the notices come from the checkouts of the present one.
        (source / ".build").symlink_to(ROOT / ".build")
        environment = {"GOTUNNEL_PROGRAMS": programs, "VERSION": version, "COMPRESSION": "none", "DIST": directory / "debs"}
        run(source / "scripts/make-deb", "server", "client", env=environment, timeout=600)
        yield directory / "debs"
