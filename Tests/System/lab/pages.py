"""Lets the reader of the walk-throughs follow a page on the lab's hosts."""

from dataclasses import dataclass

import pytest
from labkit import packages
from labkit.lab import DIRECTORY, HOME, KUBELAB, run

from quick_start.walk_through import Reader

PACKAGES = DIRECTORY / "packages"
"""The current directory of every command."""


@dataclass(frozen=True)
class Host:
    name: str
    environment: tuple[str, ...] = ()

    def command(self, *words):
        return [KUBELAB, "exec", self.name, "env", *self.environment, *words]


def reader_at(hosts, **placeholders):
    """`hosts` maps each prompt of a page to its Host."""
    if not PACKAGES.exists():
        packages.provide(PACKAGES)
    for host in hosts.values():
        # The reader's home is /root, which a host would otherwise share with the machine.
        run(host.name, "sh", "-c", f"[ /root -ef {HOME} ] || mount --bind {HOME} /root")
    return Reader(hosts, PACKAGES, **placeholders)


class Page:
    """Is followed in parts, so that a test can act and look in between."""

    def __init__(self, reader, steps):
        self._reader, self._steps = reader, list(steps)

    def follow_until(self, start):
        """Stops before the next command that begins so."""
        while not self._steps[0].command.startswith(start):
            self._reader.follow(self._steps.pop(0))

    def fail_next(self):
        """Returns what the next command prints as it fails. It stays the next one."""
        with pytest.raises(AssertionError, match="ended with code") as failure:
            self._reader.follow(self._steps[0])
        return str(failure.value)

    def finish(self):
        while self._steps:
            self._reader.follow(self._steps.pop(0))
