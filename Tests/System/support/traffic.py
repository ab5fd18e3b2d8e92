"""An echo server, and checks of the bytes that a connection has carried."""

import random
import socket
import socketserver
import threading
from hashlib import sha256

from tunnelkit.network import LOOPBACK

from . import TIMEOUT


def assert_same_bytes(received, sent, label="the connection"):
    """Compares digests, because pytest would take minutes to show the difference between megabytes."""
    assert len(received) == len(sent), f"{label} lost or added bytes"
    assert sha256(received).hexdigest() == sha256(sent).hexdigest(), f"{label} changed bytes"


class Echo(socketserver.ThreadingTCPServer):
    """Sends its name, then whatever it receives: the name shows that a connection reached the right place."""

    daemon_threads = True

    class Handler(socketserver.BaseRequestHandler):
        def handle(self):
            try:
                self.request.sendall(self.server.name.encode())
                while data := self.request.recv(65_536):
                    self.request.sendall(data)
            except OSError:
                pass  # Health checks connect and close without reading.

    def __init__(self, name, host=LOOPBACK, port=0):
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), Echo.Handler)
        self.name = name
        self.port = self.server_address[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def connect_through(self, host, port):
        """A connection to host and port that has been shown to lead here, and to carry bytes unchanged in both directions."""
        route = f"{host}:{port} to {self.name}"
        try:
            connection = socket.create_connection((host, port), timeout=TIMEOUT)
            with connection.makefile("rb") as reader:
                assert reader.read(len(self.name)) == self.name.encode(), route
                # More in all than a stream's first credit, so that flow control has to work.
                for _ in range(32):
                    connection.sendall(piece := random.randbytes(32_768))
                    assert_same_bytes(reader.read(len(piece)), piece, route)
        except OSError as error:
            error.add_note(route)
            raise
        return connection
