"""Commands, daemons, and waiting for them."""

import os
import subprocess
import tempfile
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.processes import Children

from . import CANNOT_RUN_HERE, ROOT, TIMEOUT, logs


def attempt(*command, timeout=TIMEOUT, env=None, **options):
    """Runs a command that may fail. `env` is added to the environment."""
    words = [str(word) for word in command]
    environment = os.environ | {name: str(value) for name, value in (env or {}).items()}
    return subprocess.run(
        words, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=timeout, env=environment, **options)


def run(*command, **options):
    """The standard output of a command that has to succeed."""
    return _output_of(attempt(*command, **options))


def run_script(name, *arguments, timeout=600, **options):
    """The same for a script of the checkout. If it cannot run on this machine, the test is skipped."""
    result = attempt(ROOT / name, *arguments, timeout=timeout, cwd=ROOT, **options)
    if result.returncode == CANNOT_RUN_HERE:
        pytest.skip(f"{name}: {result.stderr.strip()}")
    return _output_of(result)


def _output_of(result):
    if result.returncode != 0:
        raise AssertionError(f"'{' '.join(result.args)}' ended with code {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def version_of(programs):
    return run(programs / "gotunnelctl", "--version").splitlines()[0].split()[-1]


def wait_for(what, condition, timeout=TIMEOUT):
    """Polls until `condition` returns something true, and returns that. A failed assertion counts as "not yet"."""
    deadline = time.monotonic() + timeout
    while True:
        failure = None
        try:
            if result := condition():
                return result
        except AssertionError as error:
            failure = error
        if time.monotonic() > deadline:
            raise AssertionError(f"timed out after {timeout:.0f} s waiting until {what}") from failure
        time.sleep(0.05)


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
