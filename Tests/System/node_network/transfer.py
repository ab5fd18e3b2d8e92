"""A verified transfer that runs during faults."""

import random
import threading
import time

from support.hosts import connect
from support.processes import wait_for
from support.traffic import assert_same_bytes

from .network import TRANSFER_PORT


class Transfer:
    """Echoes random bytes on several connections."""

    def __init__(self, source, address, count=2, size=8_000, port=TRANSFER_PORT):
        self.size = size
        self.connections = [connect(source, address, port) for _ in range(count)]
        self.rounds, self.longest_pause, self.errors, self.is_over = [0] * count, 0.0, [], False
        self.threads = [threading.Thread(target=self._run, args=(index,), daemon=True) for index in range(count)]

    def __enter__(self):
        for thread in self.threads:
            thread.start()
        self.progress()
        return self

    def __exit__(self, *_):
        self.is_over = True
        for thread, connection in zip(self.threads, self.connections, strict=True):
            thread.join()
            connection.close()

    def progress(self):
        """Waits until every connection has carried new bytes. Returns the longest pause since the last call."""
        before = list(self.rounds)
        wait_for("the transfer goes on",
                 lambda: self.errors or all(now > then + 1 for now, then in zip(self.rounds, before, strict=True)))
        assert not self.errors
        pause, self.longest_pause = self.longest_pause, 0.0
        return pause

    def _run(self, index):
        connection = self.connections[index]
        try:
            connection.recv(100)
            with connection.makefile("rb") as reader:
                while not self.is_over:
                    began = time.monotonic()
                    connection.sendall(piece := random.randbytes(self.size))
                    assert_same_bytes(reader.read(len(piece)), piece)
                    self.longest_pause = max(self.longest_pause, time.monotonic() - began)
                    self.rounds[index] += 1
                    time.sleep(0.02)
        except (OSError, AssertionError) as error:
            self.errors.append(error)
