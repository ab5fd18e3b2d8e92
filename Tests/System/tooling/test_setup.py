"""scripts/setup and the Makefile report obstacles before anything is built."""

import re
from pathlib import Path

from tunnelkit.commands import attempt, run

from support import ROOT


def test_every_obstacle_is_reported_at_once(directory):
    """On a machine without apt, sudo, Swift and pkg-config."""
    (directory / "bin").mkdir()
    for program in Path("/usr/bin").iterdir():
        if program.name not in ("apt-get", "sudo", "swift", "pkg-config"):
            (directory / "bin" / program.name).symlink_to(program)
    run("cp", "-a", ROOT / "scripts", directory)
    result = attempt(directory / "scripts/setup", "demo", env={"PATH": directory / "bin"})
    assert result.returncode == 1
    assert "setup: install this distribution's equivalents of these Debian packages: pkg-config" in result.stderr
    assert "setup: install Swift 6.2 or newer" in result.stderr


def test_no_target_sets_up_after_it_has_built():
    targets = re.findall(r"(?m)^([a-z-]+):.*## ", (ROOT / "Makefile").read_text())
    assert "demo-kubernetes" in targets
    for target in targets:
        assert "scripts/setup" not in run("make", "--dry-run", target, cwd=ROOT).partition("scripts/build")[2], target
