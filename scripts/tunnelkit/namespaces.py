"""Linux namespaces for the calling thread, and so for the sockets, threads and processes that it makes."""

import ctypes
import os
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from unittest import SkipTest

from .commands import run

_CLONE_FS, _CLONE_NEWNS, _CLONE_NEWNET = 0x200, 0x20000, 0x40000000
_libc: ctypes.CDLL = ctypes.CDLL(None, use_errno=True)
_cleanups: list[ExitStack] = []
"""There is one for each open block of `private_namespaces`, the innermost last."""


def _call(function: str, *arguments: int) -> None:
    """Python has os.setns and os.unshare only from 3.12."""
    if getattr(_libc, function)(*arguments) != 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{function}: {os.strerror(code)}")


@contextmanager
def network_namespace(name: str | Path) -> Iterator[None]:
    """Enters a namespace, given by its name in `ip netns` or by its absolute path."""
    with open("/proc/thread-self/ns/net") as own, Path("/run/netns", name).open() as other:
        _call("setns", other.fileno(), _CLONE_NEWNET)
        try:
            yield
        finally:
            _call("setns", own.fileno(), _CLONE_NEWNET)


def use_private_mounts() -> None:
    """From now on the machine sees no new mount. /run is empty, and so are the names of `ip netns`."""
    _call("unshare", _CLONE_NEWNS)
    run("mount", "--make-rprivate", "/")
    run("mount", "-t", "tmpfs", "tmpfs", "/run")


def end_with_namespaces(stop: Callable[[], None]) -> None:
    """Calls `stop` when the enclosing `private_namespaces` ends, if there is one. An open socket keeps its namespace alive."""
    if _cleanups:
        _cleanups[-1].callback(stop)


@contextmanager
def private_namespaces() -> Iterator[None]:
    """Private mounts, and a network with only a loopback interface."""
    directory = os.getcwd()
    with open("/proc/thread-self/ns/net") as network, open("/proc/thread-self/ns/mnt") as mounts:
        try:
            _call("unshare", _CLONE_NEWNET)
        except PermissionError:
            raise SkipTest("needs permission to make namespaces") from None
        try:
            use_private_mounts()
            run("ip", "link", "set", "lo", "up")
            with ExitStack() as cleanup:
                _cleanups.append(cleanup)
                cleanup.callback(_cleanups.remove, cleanup)
                yield
        finally:
            # A thread cannot change its mount namespace while it shares its root directory with threads that it has started.
            _call("unshare", _CLONE_FS)
            _call("setns", mounts.fileno(), _CLONE_NEWNS)
            _call("setns", network.fileno(), _CLONE_NEWNET)
            os.chdir(directory)
