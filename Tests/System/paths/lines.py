"""A worker at the end of an emulated line, and transfers over it."""

import socket
import threading
import time
from contextlib import contextmanager, suppress

from tunnelkit.hosts import CLOSED_PORT, connect, run
from tunnelkit.namespaces import network_namespace

SINK_PORT = CLOSED_PORT + 1


def set_up(world, sysctls=None, **line):
    """c1, and w1 behind the line; without one, both are on fast links. `sysctls` are by host."""
    world.host("c1", "203.0.113.11")
    if line:
        world.long_line("line", "198.51.100.0/24", **line)
    world.host("w1", "198.51.100.7", "line" if line else "internet")
    for host, settings in (sysctls or {}).items():
        for key, value in settings.items():
            with network_namespace(host), open(f"/proc/sys/net/ipv4/{key}", "w") as file:
                file.write(value)
    world.init("c1")


def join(world):
    world.join("w1")
    world.wait_until_connected("w1", "c1")


def path(world, observer, source, target):
    """The row of `/v1/paths`; empty if there is none."""
    rows = world[observer].admin.get_json("/v1/paths")
    return next((row for row in rows if (row["from"], row["to"]) == (source, target)), {})


@contextmanager
def sending(world, source, target, connections=4, bytes_per_second=None):
    """In one direction, as fast as the path allows or at that rate."""
    def send(connection):
        piece = bytes(65_536 if bytes_per_second is None else bytes_per_second // connections // 50)
        with connection, suppress(OSError):
            while not is_over.is_set():
                connection.sendall(piece)
                time.sleep(0 if bytes_per_second is None else 0.02)

    def discard(connection):
        with connection, suppress(OSError):
            while connection.recv(1 << 20):
                pass

    is_over, ends = threading.Event(), []
    with network_namespace(target):
        listener = socket.create_server(("", SINK_PORT))
    with listener:
        for _ in range(connections):
            ends += [connect(source, world.node(target), SINK_PORT), listener.accept()[0]]
            threading.Thread(target=send, args=[ends[-2]], daemon=True).start()
            threading.Thread(target=discard, args=[ends[-1]], daemon=True).start()
    try:
        yield
    finally:
        is_over.set()
        # Reset, so that what is still in their buffers does not keep the line busy.
        run(source, f"ss -K dport = :{SINK_PORT}")
