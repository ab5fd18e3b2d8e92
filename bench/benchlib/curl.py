"""HTTPS requests by curl, which reports their times."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from .load import Void, started
from .programs import find_program

TIMED_OUT = 28


@dataclass(frozen=True)
class Transfer:
    seconds: float
    size: int


@dataclass(frozen=True)
class Curl:
    """The way to one web server."""
    address: str
    within: tuple[str, ...] = ()
    """The command prefix that runs curl in another network namespace."""
    options: tuple[str, ...] = ()

    @contextmanager
    def started(self, path: str, *options: str) -> Iterator["subprocess.Popen[str]"]:
        """Requests `path` in the background. A range such as `?[1-8]` in it makes several requests."""
        # The benchmark's own servers have self-signed certificates, and one of them is reached under several addresses.
        command = [*self.within, find_program("curl"), "--disable", "--silent", "--insecure", "--noproxy", "*", "--http1.1",
                   "--output", "/dev/null", "--write-out", "%{exitcode} %{http_code} %{time_total} %{size_download}\n"]
        with started([*command, *self.options, *options, f"https://{self.address}{path}"]) as process:
            yield process

    def get(self, path: str, *options: str) -> list[Transfer]:
        with self.started(path, "--max-time", "120", *options) as process:
            return transfers(process)

    def get_for(self, seconds: float, path: str, *options: str) -> list[Transfer]:
        """Cuts off what takes longer."""
        with self.started(path, "--max-time", str(seconds), *options) as process:
            return transfers(process, may_time_out=True)

    def answers(self, path: str) -> bool:
        try:
            return bool(self.get(path))
        except Void:
            return False


def transfers(process: "subprocess.Popen[str]", may_time_out: bool = False) -> list[Transfer]:
    """Waits for a started curl."""
    results = []
    for line in process.communicate()[0].splitlines():
        code, status, seconds, size = line.split()
        if not (may_time_out and int(code) == TIMED_OUT) and (code, status) != ("0", "200"):
            raise Void(f"curl ended with code {code} and HTTP status {status}")
        results.append(Transfer(float(seconds), int(size)))
    if not results:
        raise Void(f"curl made no request: exit code {process.returncode}")
    return results
