"""What can happen to a controller, for as long as a context lasts."""

import contextlib

from labkit import tunnel
from labkit.lab import kubelab


@contextlib.contextmanager
def server_crash(host):
    """SIGKILL. The unit starts the server again."""
    tunnel.crash(host)
    yield


@contextlib.contextmanager
def server_down(host):
    """SIGKILL, and the server stays down."""
    tunnel.kill(host)
    try:
        yield
    finally:
        tunnel.start(host)


@contextlib.contextmanager
def silent_cut(host):
    kubelab("cut", host).output()
    try:
        yield
    finally:
        kubelab("restore", host).output()
