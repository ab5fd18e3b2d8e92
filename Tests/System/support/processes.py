"""Scripts of the checkout, and daemons whose logs a failure shows."""

import tempfile
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.commands import attempt, checked, run
from tunnelkit.namespaces import private_namespaces
from tunnelkit.processes import Children
from tunnelkit.world import World

from . import CANNOT_RUN_HERE, ROOT, logs


def run_script(name, *arguments, timeout=600, **options):
    """The output of a script that has to succeed. If it cannot run on this machine, the test is skipped."""
    result = attempt(ROOT / name, *arguments, timeout=timeout, cwd=ROOT, **options)
    if result.returncode == CANNOT_RUN_HERE:
        pytest.skip(f"{name}: {result.stderr.strip()}")
    return checked(result)


def version_of(programs):
    return run(programs / "gotunnelctl", "--version").splitlines()[0].split()[-1]


@contextmanager
def temporary_directory():
    """Unlike pytest's tmp_path, its name is short enough for Unix sockets, and packages of 100 MB do not pile up in it."""
    with tempfile.TemporaryDirectory(prefix="gt-") as name:
        yield Path(name)


@contextmanager
def supervised(directory):
    """Child processes that end with the block. A failure shows the end of their logs, which are in `directory`."""
    def tails():
        return "\n".join(f"--- {log.stem}\n{children.log_tail(log.stem)}" for log in sorted(directory.glob("*.log")))

    with Children(directory) as children, logs.on_failure(tails):
        yield children


@contextmanager
def new_world(programs, kind=World, **options):
    """Its namespaces, files and processes end with the block."""
    directory = Path("/run/world")
    # The lines outlast the daemons, which would otherwise wait in vain for answers to their farewells.
    with private_namespaces(), Children(directory) as lines, supervised(directory) as children:
        directory.mkdir(mode=0o700)
        yield kind(programs, directory, children, lines=lines, **options)
