"""A cluster whose processes each run the programs of a folder of their own, and can be upgraded to those of another."""

import random
import signal
import socket
import socketserver
import sys
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from .admin import AdminSocket, output_of
from .cluster import Cluster, ClusterPlan, Member
from .network import LOOPBACK, free_ports, free_range
from .plan import ClientPlan, Exposure, Forward
from .processes import ChildFailed, Children, wait_until

TIMEOUT = 30.0
"""Seconds for anything that is waited for. It only ends a hang: these checks measure no time."""


class Echo(socketserver.ThreadingTCPServer):
    """Sends its name, then whatever it receives: the name shows that a connection reached the right place."""

    daemon_threads = True

    class Handler(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            assert isinstance(self.server, Echo)
            try:
                self.request.sendall(self.server.name.encode())
                while data := self.request.recv(65_536):
                    self.request.sendall(data)
            except OSError:
                pass  # Health checks connect and close without reading.

    def __init__(self, name: str, host: str = LOOPBACK, port: int = 0) -> None:
        self.address_family = socket.AF_INET6 if ":" in host else socket.AF_INET
        super().__init__((host, port), Echo.Handler)
        self.name = name
        self.port = self.server_address[1]
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def connect_through(self, host: str, port: int) -> socket.socket:
        """A connection to host and port that has been shown to lead here, and to carry bytes unchanged in both directions."""
        try:
            connection = socket.create_connection((host, port), timeout=TIMEOUT)
            with connection.makefile("rb") as reader:
                if (name := reader.read(len(self.name))) != self.name.encode():
                    raise ChildFailed(f"{host}:{port} leads to {name!r}, not to {self.name}")
                # More in all than a stream's first credit, so that flow control has to work.
                for _ in range(32):
                    connection.sendall(piece := random.randbytes(32_768))
                    if reader.read(len(piece)) != piece:
                        raise ChildFailed(f"{host}:{port} changed or lost bytes")
            return connection
        except OSError as error:
            raise ChildFailed(f"{host}:{port} does not lead to {self.name}: {error}") from error


class MixedCluster(Cluster):
    """Three servers with the service `echo`. Every process is started through a symbolic link, which an upgrade replaces."""

    def __init__(self, directory: Path, programs: Path, children: Children) -> None:
        self.children = children
        self.service = Echo("service")
        self.spare_ports = free_ports(20)
        first, last = free_range(12)
        self.fixed_ports = [last, last - 1]
        """Of the range of mapped ports; the leader picks from the other end."""
        self.programs: dict[str, Path] = {}
        """The folder of each server and client by its name, if it is not the plan's."""
        ports = [self.spare_ports.pop() for _ in range(3)]
        super().__init__(ClusterPlan(directory, programs, ports, f"{first}-{last}"), children)
        self.plan.services.append(Forward("echo", self.service.port, 0))

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_until(what, condition, self.children, TIMEOUT)

    def admin(self, name: str) -> AdminSocket:
        """The admin socket of a server or client."""
        return self.client_admin(name)

    def get(self, name: str, resource: str) -> Any:
        """A JSON resource of a server or client, which has to answer."""
        if (document := self.admin(name).get_json(resource)) is None:
            raise ChildFailed(f"{name} does not answer GET {resource}")
        return document

    def ctl(self, name: str, *arguments: str, programs: Path | None = None) -> str:
        """The output of a gotunnelctl, by default of the process's own version."""
        folder = self.programs.get(name, self.plan.programs) if programs is None else programs
        return output_of([folder / "gotunnelctl", *arguments, "--socket", self.admin(name).path])

    def client_plan(self, name: str, holder: Member, target_port: int, mapped_port: int = 0) -> ClientPlan:
        """A client with a forward to `echo`, the exposure `web` and one link, so that the other servers have to relay."""
        forward = Forward("echo", self.service.port, self.spare_ports.pop())
        return ClientPlan(name, [holder.port], 1, [forward], [Exposure("web", target_port, mapped_port)])

    def upgrade(self, name: str, programs: Path) -> None:
        """Replaces a running process by the program in another folder; fails unless it took over every connection."""
        link = next((self.plan.directory / f"{name}.bin").iterdir())
        link.unlink()
        link.symlink_to(programs / link.name)
        self.ctl(name, "upgrade")
        self.programs[name] = programs
        handoff = self.get(name, "/v1/status")["process"].get("handoff")
        if not handoff or handoff["lost"] or not handoff["carried"]:
            raise ChildFailed(f"{name} did not take over its connections: {handoff}")

    def _start(self, process: str, program: str, configuration: str) -> None:
        link = self.plan.directory / f"{configuration}.bin" / program
        link.parent.mkdir(exist_ok=True)
        link.unlink(missing_ok=True)
        link.symlink_to(self.programs.get(configuration, self.plan.programs) / program)
        self.children.start(process, [link, "--config", self.plan.directory / f"{configuration}.yaml"], cwd=self.plan.directory)


@contextmanager
def mixed_cluster(programs: Path) -> Iterator[MixedCluster]:
    """A cluster that is not configured yet. On a failure, the end of every log is printed."""
    # SIGTERM has to unwind the stack like Ctrl-C, or the children would stay.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    with tempfile.TemporaryDirectory(prefix="gt-") as folder, Children(Path(folder)) as children:
        try:
            yield MixedCluster(Path(folder), programs, children)
        except ChildFailed:
            for log in sorted(Path(folder).glob("*.log")):
                print(f"--- {log.stem}\n{children.log_tail(log.stem)}", flush=True)
            raise
