"""Packages the programs under test."""

import os
import subprocess
from pathlib import Path

from .lab import DIRECTORY, SOURCES, expect


def programs_directory() -> Path:
    directory = Path(os.environ.get("GOTUNNEL_PROGRAMS", SOURCES / "bin")).resolve()
    expect((directory / "gotunnelctl").is_file(), f"{directory}/gotunnelctl is missing; run: make build")
    return directory


def build() -> Path:
    """Returns the directory of the packages, which the hosts can see."""
    target = DIRECTORY / "packages"
    environment = os.environ | {"GOTUNNEL_PROGRAMS": str(programs_directory()), "COMPRESSION": "none", "DIST": str(target)}
    command = [str(SOURCES / "scripts/make-deb"), "server", "client"]
    made = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    expect(made.returncode == 0, f"scripts/make-deb failed: {made.stderr[-1500:]}")
    return target
