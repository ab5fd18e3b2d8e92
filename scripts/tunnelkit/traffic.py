"""An echo server, and traffic to it of which every byte is verified."""

import itertools
import random
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, suppress
from hashlib import sha256
from typing import Self

from .commands import TIMEOUT, wait_for
from .network import LOOPBACK

Dial = Callable[[], socket.socket]
"""Opens a connection on which everything is echoed from then on."""


def assert_same_bytes(received: bytes, sent: bytes, label: str = "the connection") -> None:
    """Compares digests, because pytest would take minutes to show the difference between megabytes."""
    assert len(received) == len(sent), f"{label} lost or added bytes"
    assert sha256(received).hexdigest() == sha256(sent).hexdigest(), f"{label} changed bytes"


def read(connection: socket.socket, count: int) -> bytes:
    """Fewer only if the connection ends."""
    data = bytearray()
    while len(data) < count and (piece := connection.recv(count - len(data))):
        data += piece
    return bytes(data)


def exchange(connection: socket.socket, size: int, label: str = "the connection") -> None:
    connection.sendall(piece := random.randbytes(size))
    assert_same_bytes(read(connection, size), piece, label)


def echo(connection: socket.socket, greeting: bytes = b"") -> None:
    # Health checks connect and close without reading.
    with suppress(OSError), connection:
        connection.sendall(greeting)
        while data := connection.recv(65_536):
            connection.sendall(data)


class Echo(socketserver.ThreadingTCPServer):
    """Sends its name, then whatever it receives: the name shows that a connection reached the right place."""

    daemon_threads = True
    request_queue_size = 4_096

    def __init__(self, name: str, host: str = LOOPBACK, port: int = 0) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), lambda connection, *_: echo(connection, name.encode()))  # type: ignore[arg-type]
        self.name = name
        self.port: int = self.socket.getsockname()[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def dial(self, host: str, port: int) -> socket.socket:
        """A connection to host and port that leads here."""
        connection = socket.create_connection((host, port), timeout=TIMEOUT)
        assert read(connection, len(self.name)) == self.name.encode(), f"{host}:{port} to {self.name}"
        return connection

    def connect_through(self, host: str, port: int) -> socket.socket:
        """The same, once it has carried bytes unchanged in both directions."""
        route = f"{host}:{port} to {self.name}"
        try:
            connection = self.dial(host, port)
            # More in all than a stream's first credit, so that flow control has to work.
            for _ in range(32):
                exchange(connection, 32_768, route)
        except OSError as error:
            error.add_note(route)
            raise
        return connection


class Transfer:
    """Keeps `count` connections busy during a `with` block, which fails if one breaks, or loses, adds or changes a byte.

    The connections take the `dials` in turn. Each sends one of the `sizes`, waits for the echo, and pauses for `interval`
    seconds. With `new_every`, a short connection is also opened at that interval.
    """

    def __init__(self, dials: Sequence[Dial], count: int = 2, sizes: Sequence[int] = (8_000,), interval: float = 0.02,
                 new_every: float = 0) -> None:
        self.rounds: list[int] = [0] * count
        self.echoed_bytes = 0
        self.new_connections = 0
        self._dials, self._sizes, self._interval, self._new_every = itertools.cycle(dials), sizes, interval, new_every
        self._errors: list[Exception] = []
        self._longest_pause = 0.0
        self._is_over = threading.Event()
        self._threads: list[threading.Thread] = []

    def __enter__(self) -> Self:
        try:
            for index in range(len(self.rounds)):
                self._start(self._keep_busy, index, next(self._dials)())
            if self._new_every:
                self._start(self._keep_opening)
            self.progress()
        except BaseException:
            self._is_over.set()
            raise
        return self

    def __exit__(self, failure: type[BaseException] | None, *_: object) -> None:
        try:
            if failure:
                return
            self.progress()
        finally:
            self._is_over.set()
        # Threads for short connections are added while this runs, but only after the thread that starts them.
        for thread in self._threads:
            thread.join()
        assert self._errors == []
        assert self.new_connections or not self._new_every

    def progress(self) -> float:
        """Waits until every connection has carried new bytes. Returns the longest pause since the last call, in seconds."""
        before = list(self.rounds)
        # The first round may have been under way. A connection's own timeout ends this wait.
        wait_for("the transfer goes on", lambda: self._errors or all(
            now > then + 1 for now, then in zip(self.rounds, before, strict=True)), 10 * TIMEOUT)
        assert self._errors == []
        pause, self._longest_pause = self._longest_pause, 0.0
        return pause

    def pause_during(self, fault: AbstractContextManager[object]) -> float:
        """The transfer must go on while the fault lasts."""
        self.progress()
        with fault:
            return self.progress()

    def _start(self, work: Callable[..., None], *arguments: object) -> None:
        def run() -> None:
            try:
                work(*arguments)
            except (OSError, AssertionError) as error:
                self._errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        self._threads.append(thread)

    def _exchange(self, connection: socket.socket, size: int) -> None:
        began = time.monotonic()
        exchange(connection, size)
        self._longest_pause = max(self._longest_pause, time.monotonic() - began)
        self.echoed_bytes += size

    def _keep_busy(self, index: int, connection: socket.socket) -> None:
        with connection:
            while not self._is_over.wait(self._interval):
                self._exchange(connection, random.choice(self._sizes))
                self.rounds[index] += 1
            _assert_ends(connection)

    def _keep_opening(self) -> None:
        while not self._is_over.wait(self._new_every):
            self._start(self._open_once, next(self._dials))

    def _open_once(self, dial: Dial) -> None:
        with dial() as connection:
            self._exchange(connection, 10)
            _assert_ends(connection)
        self.new_connections += 1


def mixed_transfer(dials: Sequence[Dial], count: int) -> Transfer:
    """Many slow connections with pieces of every size, and a new one every 10 ms, as an upgrade must hand them over."""
    return Transfer(dials, count, (1, 100, 2_000, 20_000), interval=0.1, new_every=0.01)


def _assert_ends(connection: socket.socket) -> None:
    connection.shutdown(socket.SHUT_WR)
    assert connection.recv(1) == b"", "more bytes came back than were sent"
