"""Linux namespaces for the calling thread, and so for the sockets, threads and processes that it makes."""

import ctypes
import os
from contextlib import contextmanager
from pathlib import Path

import pytest

from .processes import run

_CLONE_FS, _CLONE_NEWNS, _CLONE_NEWNET = 0x200, 0x20000, 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _call(function, *arguments):
    """Python has os.setns and os.unshare only from 3.12."""
    if getattr(_libc, function)(*arguments) != 0:
        code = ctypes.get_errno()
        raise OSError(code, f"{function}: {os.strerror(code)}")


@contextmanager
def network_namespace(name):
    """Enters a namespace, given by its name in `ip netns` or by its absolute path."""
    with open("/proc/thread-self/ns/net") as own, Path("/run/netns", name).open() as other:
        _call("setns", other.fileno(), _CLONE_NEWNET)
        try:
            yield
        finally:
            _call("setns", own.fileno(), _CLONE_NEWNET)


@contextmanager
def private_namespaces():
    """A network with only a loopback interface, mounts that the machine does not see, and an empty /run."""
    directory = os.getcwd()
    with open("/proc/thread-self/ns/net") as network, open("/proc/thread-self/ns/mnt") as mounts:
        try:
            _call("unshare", _CLONE_NEWNET | _CLONE_NEWNS)
        except PermissionError:
            pytest.skip("needs permission to make namespaces")
        try:
            run("mount", "--make-rprivate", "/")
            run("mount", "-t", "tmpfs", "tmpfs", "/run")
            run("ip", "link", "set", "lo", "up")
            yield
        finally:
            # A thread cannot change its mount namespace while it shares its root directory with threads that it has started.
            _call("unshare", _CLONE_FS)
            _call("setns", mounts.fileno(), _CLONE_NEWNS)
            _call("setns", network.fileno(), _CLONE_NEWNET)
            os.chdir(directory)
