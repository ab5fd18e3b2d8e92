"""Commands that run to their end, and waiting for a condition."""

import os
import subprocess
import time
from collections.abc import Callable, Mapping
from typing import Any, TypeVar

T = TypeVar("T")

TIMEOUT: float = 30.0
"""Seconds for anything that is waited for. It only ends a hang, and says nothing about speed."""


def attempt(*command: object, timeout: float = TIMEOUT, env: Mapping[str, object] | None = None,
            **options: Any) -> subprocess.CompletedProcess[str]:
    """Runs a command that may fail. `env` is added to the environment."""
    environment = os.environ | {name: str(value) for name, value in (env or {}).items()}
    return subprocess.run([str(word) for word in command], stdin=None if "input" in options else subprocess.DEVNULL,
                          capture_output=True, text=True, timeout=timeout, env=environment, **options)


def run(*command: object, **options: Any) -> str:
    """The standard output of a command that has to succeed."""
    return checked(attempt(*command, **options))


def checked(result: subprocess.CompletedProcess[str]) -> str:
    if result.returncode != 0:
        raise AssertionError(f"'{' '.join(result.args)}' ended with code {result.returncode}:\n{result.stdout}{result.stderr}")
    return result.stdout


def wait_for(what: str, condition: Callable[[], T | None], timeout: float = TIMEOUT) -> T:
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
