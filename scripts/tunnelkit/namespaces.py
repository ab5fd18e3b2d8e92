"""Named network namespaces."""

import ctypes
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def namespace(name: str) -> Iterator[None]:
    """Sockets and processes that this thread makes meanwhile belong to another network namespace."""
    def enter(descriptor: int) -> None:
        if ctypes.CDLL(None, use_errno=True).setns(descriptor, 0) != 0:
            raise OSError(ctypes.get_errno(), "setns")

    with open("/proc/thread-self/ns/net") as own, open(f"/run/netns/{name}") as other:
        enter(other.fileno())
        try:
            yield
        finally:
            enter(own.fileno())
