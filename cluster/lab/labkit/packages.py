"""Packages the programs under test."""

import os
import shutil
import subprocess
from pathlib import Path

from .lab import SOURCES, expect


def programs_directory() -> Path:
    directory = Path(os.environ.get("GOTUNNEL_PROGRAMS", SOURCES / "bin")).resolve()
    expect((directory / "gotunnelctl").is_file(), f"{directory}/gotunnelctl is missing; run: make build")
    return directory


def provide(target: Path) -> None:
    """Fills a directory with the packages of the server and the client: those in $GOTUNNEL_PACKAGES, or else new ones."""
    if given := os.environ.get("GOTUNNEL_PACKAGES"):
        _copy(Path(given).resolve(), target)
    else:
        _build(target)


def _copy(source: Path, target: Path) -> None:
    target.mkdir(parents=True, exist_ok=True)
    for component in ("common", "server", "client"):
        pattern = f"gotunnel-{component}_*.deb"
        files: list[Path] = list(source.glob(pattern))
        remedy: str = "keep only one" if files else "run: make packages"
        expect(len(files) == 1, f"GOTUNNEL_PACKAGES: {source} has {len(files)} of {pattern}; {remedy}")
        shutil.copyfile(files[0], target / files[0].name)


def _build(target: Path) -> None:
    environment = os.environ | {"GOTUNNEL_PROGRAMS": str(programs_directory()), "COMPRESSION": "none", "DIST": str(target)}
    command = [str(SOURCES / "scripts/make-deb"), "server", "client"]
    made = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
    expect(made.returncode == 0, f"scripts/make-deb failed: {made.stderr[-1500:]}")
