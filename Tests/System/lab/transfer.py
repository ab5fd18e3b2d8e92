"""Verified TCP transfers between two pods, which go on while a test breaks something."""

import contextlib
import itertools
import random
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from labkit.lab import TIMEOUT, wait_for

from . import podnet
from .podnet import PORT

CONNECTIONS = 4
BLOCK = 4096
INTERVAL = 0.02
"""Seconds between two blocks. It is the resolution of a pause, and leaves the CPU to the cluster."""


def _blocks(seed):
    generator = random.Random(seed)
    while True:
        yield generator.randbytes(BLOCK)


class _Stream:
    """One direction of a connection."""

    def __init__(self, sender, receiver, is_over, pool):
        self.sent, self.arrivals = 0, []
        seed = random.random()
        self.tasks = [pool.submit(self._send, sender, seed, is_over), pool.submit(self._receive, receiver, seed)]

    def _send(self, sender, seed, is_over):
        blocks = _blocks(seed)
        while not is_over.wait(INTERVAL):
            sender.sendall(next(blocks))
            self.sent += 1
        sender.shutdown(socket.SHUT_WR)

    def _receive(self, receiver, seed):
        blocks = _blocks(seed)
        with receiver.makefile("rb") as received:
            while block := received.read(BLOCK):
                assert block == next(blocks), "other bytes arrived"
                self.arrivals.append(time.monotonic())
        assert len(self.arrivals) == self.sent, "the stream ended early"

    def has_ended(self):
        return any(task.done() for task in self.tasks)


class Transfer:
    def __init__(self, streams):
        self._streams = streams

    def wait_for_progress(self):
        """Until every stream has delivered something that was sent after this call. Raises the error of one that broke."""
        goals = [(stream, stream.sent + 5) for stream in self._streams]
        wait_for("the transfer goes on", lambda: all(stream.has_ended() or len(stream.arrivals) > goal for stream, goal in goals))
        for stream in self._streams:
            for task in stream.tasks:
                if task.done():
                    task.result()

    def pause_during(self, fault):
        """The transfer must go on while the context `fault` lasts. Returns the longest gap in any stream, in seconds."""
        self.wait_for_progress()
        starts = [len(stream.arrivals) - 1 for stream in self._streams]
        with fault:
            self.wait_for_progress()
            arrivals = [stream.arrivals[start:] for stream, start in zip(self._streams, starts, strict=True)]
        return max(later - earlier for times in arrivals for earlier, later in itertools.pairwise(times))


@contextlib.contextmanager
def transfer(one, other):
    """In both directions. At the end, every byte must have arrived."""
    is_over, streams = threading.Event(), []
    with ThreadPoolExecutor(4 * CONNECTIONS) as pool, contextlib.ExitStack() as stack:
        for _ in range(CONNECTIONS):
            # Only one listener can have the port, and the connection outlives it.
            with podnet.connection(one, other, (other.address, PORT), TIMEOUT) as ends:
                caller, called = (stack.enter_context(end.dup()) for end in ends)
            streams += [_Stream(caller, called, is_over, pool), _Stream(called, caller, is_over, pool)]
        stack.callback(is_over.set)
        yield Transfer(streams)
        is_over.set()
        for stream in streams:
            for task in stream.tasks:
                task.result()
