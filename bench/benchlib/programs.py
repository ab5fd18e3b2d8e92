"""Programs of the system, and those that are compiled for a benchmark."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

SOURCES = Path(__file__).resolve().parent.parent


def find_program(name: str, group: str = "bench") -> str:
    """The path of a program of the system; daemons live in sbin, which a user's PATH may not name."""
    found = shutil.which(name, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin")
    if found is None:
        sys.exit(f"{name} is not installed. Run:  scripts/setup {group}")
    return found


def compile_program(name: str, directory: Path) -> Path:
    """Compiles bench/NAME.c, with the NAME-*.c that belong to it."""
    program = directory / name
    sources = [SOURCES / f"{name}.c", *sorted(SOURCES.glob(f"{name}-*.c"))]
    subprocess.run([find_program("cc"), "-std=gnu11", "-O2", "-Wall", "-Wextra", "-pthread", "-o", program, *sources], check=True)
    return program
