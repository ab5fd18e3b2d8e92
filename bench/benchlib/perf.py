"""Sampling the relays of a route with perf(1)."""

from collections import Counter
from contextlib import contextmanager
from pathlib import Path
from typing import Iterator

from .load import output_of, started
from .programs import find_program
from .routes import Route

KERNEL = "[kernel.kallsyms]"
"""What perf calls the file of the kernel's functions."""


@contextmanager
def recording(route: Route, profile: Path, event: str = "cpu-clock") -> Iterator[None]:
    """Samples the relays, 10 000 times in a second of their running, during the `with` block."""
    relays = ",".join(str(relay.pid) for relay in route.relays)
    # perf records until `cat` ends, which it does when its input is closed.
    with started([_perf(), "record", "-N", "-e", event, "-F", 10_000, "-p", relays, "-o", profile, "--", "cat"]) as recorder:
        yield
        output_of(recorder)


def samples(profile: Path) -> Counter[tuple[str, str]]:
    """How often each function was seen running, by the name of its file and its own name for the linker."""
    with started([_perf(), "script", "-i", profile, "--no-demangle", "-F", "ip,sym,dso"]) as reader:
        lines = [line.split(maxsplit=2) for line in output_of(reader).splitlines()]
    return Counter((Path(file.strip("()")).name, function) for _, function, file in lines)


def _perf() -> str:
    return find_program("perf", group="profile")
