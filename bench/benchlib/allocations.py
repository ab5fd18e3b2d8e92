"""How often a real client and a real server allocate for a round trip: sockets, TLS, drivers and timers included."""

import socket
import statistics
import sys
import tempfile
from pathlib import Path

from tunnelkit.network import LOOPBACK, free_ports
from tunnelkit.plan import Forward
from tunnelkit.processes import Children
from tunnelkit.tunnel import Tunnel, TunnelPlan

CEILINGS = {"boringssl": {128: 2, 6000: 2}, "openssl": {128: 6, 6000: 10}}
"""For each process. NIOSSL allocates once for a TLS record that it writes, and once for one that it reads. libssl 3.0 allocates
four times and twice, and its handler twice for each buffer above 2 KiB, which it does not keep."""
SIZES = (128, 6000)
"""Of messages, in bytes: one that is copied out of the buffer that it was read into, and one that is sent in it."""
ROUND_TRIPS = 1000
PROGRAMS = ("client", "server")


def check(programs: Path, counter: Path) -> bool:
    """Prints a line for each size and program, and says whether all keep the ceiling. `counter` is bench/allocations.c, compiled."""
    holds = True
    for provider, ceilings in CEILINGS.items():
        for (size, program), count in _measure(programs, counter, provider).items():
            # Less would mean that nothing is counted.
            is_right = 0 < count <= ceilings[size]
            holds = holds and is_right
            label = f"round trip of {size} B, {program}, {provider}"
            print(f"{label:46}{count:8.2f}  {'ok' if is_right else 'FAILED'}: at most {ceilings[size]}")
    return holds


def _measure(programs: Path, counter: Path, provider: str) -> dict[tuple[int, str], float]:
    with tempfile.TemporaryDirectory(prefix="gotunnel-allocations-") as folder, Children(Path(folder)) as children, \
            socket.create_server((LOOPBACK, 0)) as target:
        files = [Path(folder) / f"{program}.count" for program in PROGRAMS]
        for file in files:
            file.write_bytes(bytes(8))
        client, server = (("env", f"LD_PRELOAD={counter}", f"ALLOCATIONS_FILE={file}") for file in files)
        address, forward = free_ports(2)
        options = [f"tls: {{provider: {provider}}}"]
        tunnel = Tunnel(TunnelPlan(Path(folder), programs, f"{LOOPBACK}:{address}", client_within=client, server_within=server,
                                   server_options=options, client_options=options,
                                   forwards=[Forward("echo", target.getsockname()[1], forward)]), children)
        tunnel.write_configuration()
        tunnel.start_server()
        tunnel.start_client()
        with socket.create_connection((LOOPBACK, forward), timeout=20) as near, _far_end(near, target) as far:
            return {(size, program): count for size in SIZES for program, count in zip(PROGRAMS, _medians(near, far, size, files))}


def _far_end(near: socket.socket, target: socket.socket) -> socket.socket:
    """The connection that `near` leads to; those of health checks say nothing."""
    near.sendall(b"!")
    target.settimeout(20)
    while True:
        far, _ = target.accept()
        far.settimeout(20)
        try:
            if far.recv(1):
                return far
        except ConnectionResetError:
            pass
        far.close()


def _medians(near: socket.socket, far: socket.socket, size: int, files: list[Path]) -> list[float]:
    """For each file. The median leaves out what is done now and then: heartbeats, health checks, filling the pool."""
    readings = []
    for _ in range(ROUND_TRIPS):
        readings.append([int.from_bytes(file.read_bytes(), sys.byteorder) for file in files])
        for sender, receiver in ((near, far), (far, near)):
            sender.sendall(bytes(size))
            _receive(receiver, size)
    return [statistics.median(after - before for before, after in zip(counts, counts[1:])) for counts in zip(*readings)]


def _receive(connection: socket.socket, size: int):
    while size > 0:
        piece = connection.recv(size)
        if not piece:
            raise ConnectionError("the stream has ended")
        size -= len(piece)
