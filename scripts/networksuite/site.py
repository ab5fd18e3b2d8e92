"""The network of docs/networks.md on the loopback interface of a namespace, with its servers, client and fronts."""

import os
import random
import re
import shutil
import socket
import sys
import tempfile
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from threading import Event
from typing import Any

from tunnelkit.admin import AdminSocket, make_token, output_of
from tunnelkit.mixed import TIMEOUT, Echo
from tunnelkit.network import LOOPBACK
from tunnelkit.processes import ChildFailed, Children, wait_until

ROOT = Path(__file__).resolve().parents[2]
FRONT_NAME = "tunnel.example.org"
FRONT = "203.0.113.10"
FRONT_INSIDE = "10.0.0.10"
"""The source of connections to the servers."""
WORKER = "198.51.100.7"
"""The source of connections to the front."""
SERVERS = {"c1": "10.0.0.11", "c2": "10.0.0.12", "c3": "10.0.0.13"}
WEBSITE = "10.0.0.20"
CLIENT = "w1"
FORWARD_PORT = 8080
SYSTEM_CAS = "/etc/ssl/certs/ca-certificates.crt"


def expect(condition: object, problem: str) -> None:
    if not condition:
        raise ChildFailed(problem)


def example(marker: str) -> str:
    """The code block after `<!-- example: MARKER -->` in the manual."""
    blocks: list[str] = re.findall(rf"(?s)<!-- example: {marker} -->\n```\w*\n(.*?)```", (ROOT / "docs/networks.md").read_text())
    expect(len(blocks) == 1, f"docs/networks.md has {len(blocks)} examples '{marker}'")
    return blocks[0]


def enter_namespaces() -> None:
    """Executes this program again in new namespaces, and there sets up the addresses."""
    if os.environ.get("GOTUNNEL_OUTER_NETWORK") in (None, os.readlink("/proc/self/ns/net")):
        os.environ["GOTUNNEL_OUTER_NETWORK"] = os.readlink("/proc/self/ns/net")
        os.execvp("unshare", ["unshare", "--net", "--mount", sys.executable, *sys.argv])
    # The daemons and gotunnelctl must not see the proxies and CAs of the machine.
    for name in [name for name in os.environ if name.upper().endswith("_PROXY") or name.startswith("SSL_CERT_")]:
        del os.environ[name]
    output_of(["ip", "link", "set", "lo", "up"])
    sources = {FRONT: WORKER} | dict.fromkeys([*SERVERS.values(), WEBSITE], FRONT_INSIDE)
    for address in [WORKER, FRONT_INSIDE, *sources]:
        output_of(["ip", "address", "add", f"{address}/32", "dev", "lo"])
    for destination, source in sources.items():
        output_of(["ip", "route", "replace", "table", "local", "local", destination, "dev", "lo", "src", source])


def is_bound(port: int) -> bool:
    """Whether a front listens on the port. Connecting would take a turn of its round robin."""
    return bool(output_of(["ss", "-Hltn", f"sport = :{port}"]))


class Site:
    """The processes of one check. The servers have the service `echo`, and the client a forward to it."""

    def __init__(self, directory: Path, programs: Path, children: Children) -> None:
        self.directory = directory
        self.programs = programs
        self.children = children
        self.echo = Echo("service")
        self.token = make_token(programs, directory / "token")
        self.certificate, self.key = self.make_certificate("tunnel")

    def make_certificate(self, name: str) -> tuple[Path, Path]:
        """A self-signed certificate for the front, and its key."""
        certificate, key = self.directory / f"{name}.crt", self.directory / f"{name}.key"
        output_of(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes",
                   "-subj", f"/CN={name}", "-addext", f"subjectAltName=DNS:{FRONT_NAME},DNS:*.wild.example.org,IP:{FRONT}",
                   "-keyout", key, "-out", certificate])
        return certificate, key

    def admin(self, name: str) -> AdminSocket:
        return AdminSocket(self.directory / f"{name}.sock")

    def get(self, name: str, resource: str) -> Any:
        document = self.admin(name).get_json(resource)
        expect(document is not None, f"{name} does not answer GET {resource}")
        return document

    def ctl(self, *arguments: str | Path) -> str:
        return output_of([self.programs / "gotunnelctl", *arguments])

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def log(self, name: str) -> str:
        return self.children.log_path(name).read_text(errors="replace")

    def wait_for_log(self, name: str, text: str) -> None:
        self.wait(f"{name} logs '{text}'", lambda: text in self.log(name))

    def _start(self, name: str, role: str, keys: str, lines: list[str], environment: dict[str, str]) -> None:
        lines += [f"name: {name}", f"token_file: {self.token}", f"state_dir: {self.directory / name}",
                  f"admin: {{socket: {self.admin(name).path}}}"]
        configuration = self.directory / f"{name}.yaml"
        configuration.write_text((keys or f"{role}:\n") + "".join(f"  {line}\n" for line in lines))
        self.children.log_path(name).write_text("")
        self.children.start(name, [self.programs / f"gotunnel-{role}", "--config", configuration], env=os.environ | environment)

    def start_servers(self, keys: str = "", count: int = 1) -> None:
        """`keys` is the start of each configuration file, such as an example."""
        addresses = {name: f"{host}:17000" for name, host in list(SERVERS.items())[:count]}
        secret = make_token(self.programs, self.directory / "cluster-secret")
        for name, address in addresses.items():
            lines = [f'addr: "{address}"', "drain_timeout: 0s", f"exposures: {{bind: {SERVERS[name]}}}",
                     f'services: {{echo: {{targets: ["{LOOPBACK}:{self.echo.port}"]}}}}']
            if count > 1:
                lines.append(f"cluster: {{peers: {list(addresses.values())}, secret_file: {secret}}}")
            self._start(name, "server", keys, lines, {})
        for name in addresses:
            self.wait(f"{name} is ready", self.admin(name).is_ready)

    def start_client(self, keys: str, name: str = CLIENT, **environment: str) -> None:
        """Does not wait for a link. Only the client `CLIENT` has the forward."""
        forward = f'forwards: [{{listen: "{LOOPBACK}:{FORWARD_PORT}", service: echo}}]'
        self._start(name, "client", keys, [forward] if name == CLIENT else [], environment)

    def start_front(self, name: str, command: list[str | Path], port: int) -> None:
        self.children.start(name, command)
        self.wait(f"{name} listens", lambda: is_bound(port))

    def start_haproxy(self, configuration: str, port: int) -> None:
        (path := self.directory / "haproxy.cfg").write_text("global\n    maxconn 200\n    nbthread 1\n" + configuration)
        self.start_front("haproxy", ["haproxy", "-db", "-f", path], port)

    def start_nginx(self, server: str) -> None:
        """`server` is a block of the `http` section, for port 443."""
        kinds = ("client_body", "proxy", "fastcgi", "uwsgi", "scgi")
        temporary = "".join(f"{kind}_temp_path {self.directory}/nginx;" for kind in kinds)
        server = server.replace("/etc/ssl/private", str(self.directory))
        (path := self.directory / "nginx.conf").write_text(
            f"daemon off; master_process off; pid {self.directory}/nginx.pid; error_log stderr; events {{}}\n"
            f"http {{ access_log off; {temporary}\n{server}}}\n")
        self.start_front("nginx", ["nginx", "-e", "stderr", "-c", path], 443)

    def connect(self) -> socket.socket:
        """Waits for the client's link, and returns a connection through it that has carried data."""
        self.wait("the client is ready", self.admin(CLIENT).is_ready)
        return self.echo.connect_through(LOOPBACK, FORWARD_PORT)

    @contextmanager
    def traffic(self, streams: int = 2) -> Iterator[Callable[[], None]]:
        """Keeps connections busy, and fails if one loses a byte. Yields a function that waits until each has made progress."""
        stop, rounds = Event(), [0] * streams

        def pump(index: int, connection: socket.socket) -> None:
            with connection, connection.makefile("rb") as reader:
                while not stop.wait(0.02):
                    connection.sendall(piece := random.randbytes(100_000))
                    expect(reader.read(len(piece)) == piece, "a stream changed or lost bytes")
                    rounds[index] += 1

        def progress() -> None:
            before = list(rounds)
            # The first round may have been under way.
            self.wait("the streams go on", lambda: any(pump.done() for pump in pumps)
                      or all(now >= then + 2 for now, then in zip(rounds, before, strict=True)))
            for pump in pumps:
                if pump.done():
                    pump.result()

        connections = [self.connect() for _ in range(streams)]
        with ThreadPoolExecutor(streams) as pool:
            pumps = [pool.submit(pump, index, connection) for index, connection in enumerate(connections)]
            try:
                yield progress
                progress()
            finally:
                stop.set()


@contextmanager
def _replaced(target: str, source: Path) -> Iterator[None]:
    """In this mount namespace only."""
    output_of(["mount", "--bind", source, target])
    try:
        yield
    finally:
        output_of(["umount", "--lazy", target])


@contextmanager
def new_site(programs: Path) -> Iterator[Site]:
    """The front's name resolves, and its certificate is the system's only CA. A failure prints the logs."""
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="gotunnel-networks-")))
        site = Site(directory, programs, stack.enter_context(Children(directory)))
        names = f"{FRONT_NAME} other.example.org a.wild.example.org a.b.wild.example.org"
        (directory / "hosts").write_text(f"{LOOPBACK} localhost\n{FRONT} {names}\n")
        stack.enter_context(_replaced("/etc/hosts", directory / "hosts"))
        stack.enter_context(_replaced(SYSTEM_CAS, shutil.copy(site.certificate, directory / "system-cas.crt")))
        try:
            yield site
        except Exception:
            for log in sorted(directory.glob("*.log")):
                print(f"--- {log.name}\n{site.children.log_tail(log.stem, 8)}", file=sys.stderr)
            raise
