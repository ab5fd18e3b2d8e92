"""The released versions."""

import os
import shutil
from pathlib import Path

import pytest
from tunnelkit.commands import attempt, run

from . import ROOT

COMMITS = {"0.1.0": "10f1d95", "0.2.0": "59bc4c4", "0.3.0": "f649201", "0.4.0": "c873ca9"}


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
