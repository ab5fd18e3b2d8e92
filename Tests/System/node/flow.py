"""Connections to echo servers that say who they are."""

import random
import select
import socket

from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo, assert_same_bytes, read

NAME_LENGTH = 10


def start_echo(name, host=LOOPBACK, port=0):
    server = Echo(name.ljust(NAME_LENGTH), host, port)
    # Accepted sockets inherit these. With buffers that grow, filling one path would take tens of megabytes.
    for option in (socket.SO_RCVBUF, socket.SO_SNDBUF):
        server.socket.setsockopt(socket.SOL_SOCKET, option, 131_072)
    return server


class Flow:
    """A connection to an echo server. It knows who answered, and compares every byte that comes back."""

    def __init__(self, connection, label):
        self.connection = connection
        self.label = label
        self.peer = read(self.connection, NAME_LENGTH).decode().strip()
        self._unread = bytearray()

    def assert_reaches(self, peer):
        assert self.peer == peer, self.label
        self.exchange()
        return self

    def fill(self):
        """Writes without reading until the path takes no more, so that the daemons hold bytes in their own buffers."""
        while select.select([], [self.connection], [], 0.3)[1]:
            piece = random.randbytes(65_536)
            self._unread += piece[:self.connection.send(piece)]

    def exchange(self):
        """Reads back what `fill` wrote, and then one new piece."""
        try:
            self._read_back()
            self._unread += random.randbytes(16_384)
            self.connection.sendall(self._unread)
            self._read_back()
        except OSError as error:
            error.add_note(self.label)
            raise

    def _read_back(self):
        assert_same_bytes(read(self.connection, len(self._unread)), self._unread, self.label)
        self._unread.clear()
