"""Sockets inside the probes' network namespaces. The suite holds both ends of a connection, so it sees what each pod would."""

import contextlib
import ctypes
import ipaddress
import os
import socket
import struct
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from . import probes
from .lab import CheckError, expect, get, host_path
from .probes import Probe

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
PORT = 7000
"""Where the suite listens in a pod."""
CLUSTER_DNS = "10.96.0.10"
REPLY_TIMEOUT = 20.0
"""Seconds for an answer that normally takes milliseconds."""

Address = tuple[str, int]

_CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


def _enter(namespace: int) -> None:
    if _libc.setns(namespace, _CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "cannot enter a network namespace")


@dataclass(frozen=True)
class Endpoint:
    """A pod or a host."""

    name: str
    namespace: Path
    address: str

    def socket(self, kind: int, port: int = 0, timeout: float = REPLY_TIMEOUT) -> socket.socket:
        """A socket stays in the namespace that its thread was in when it was made."""
        with Path("/proc/thread-self/ns/net").open() as home, self.namespace.open() as namespace:
            _enter(namespace.fileno())
            try:
                made = socket.socket(socket.AF_INET, kind)
            finally:
                _enter(home.fileno())
        made.settimeout(timeout)
        if port:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            made.bind((self.address, port))
        return made


def host(name: str, address: str = "") -> Endpoint:
    return Endpoint(name, Path(f"/run/netns/kl-{name}"), address)


def pod(node: str) -> Endpoint:
    """The probe on `node`. Its namespace is the one in which its address can be bound."""
    address = probes.pod_address(Probe(node))
    for namespace in host_path(node, "/run/netns").iterdir():
        endpoint = Endpoint(Probe(node).name, namespace, address)
        with contextlib.suppress(OSError), endpoint.socket(UDP, PORT):
            return endpoint
    raise CheckError(f"no network namespace on {node} has the address {address}")


def pod_cidr(node: str) -> str:
    return str(get("node", node)["spec"]["podCIDR"])


def gateway(node: str) -> str:
    return str(ipaddress.ip_network(pod_cidr(node))[1])


@contextlib.contextmanager
def connection(
    source: Endpoint, target: Endpoint, address: Address, timeout: float = REPLY_TIMEOUT
) -> Iterator[tuple[socket.socket, socket.socket]]:
    """Both ends of a TCP connection to `address`, which must lead to `target`."""
    with target.socket(TCP, PORT, timeout) as listener, source.socket(TCP, timeout=timeout) as caller:
        listener.listen()
        caller.connect(address)
        with listener.accept()[0] as called:
            called.settimeout(timeout)
            yield caller, called


def _exchange_tcp(source: Endpoint, target: Endpoint, address: Address, timeout: float) -> str:
    with connection(source, target, address, timeout) as (caller, called):
        peer = called.getpeername()
        for sender, receiver in ((caller, called), (called, caller)):
            message = os.urandom(3000)
            sender.sendall(message)
            sender.shutdown(socket.SHUT_WR)
            with receiver.makefile("rb") as received:
                expect(received.read() == message, "other bytes arrived")
        return str(peer[0])


def _exchange_udp(source: Endpoint, target: Endpoint, address: Address, timeout: float) -> str:
    with target.socket(UDP, PORT, timeout) as called, source.socket(UDP, timeout=timeout) as caller:
        # A connected socket takes replies only from this very address.
        caller.connect(address)
        for size in (1, 1400, 4000):
            message = os.urandom(size)
            caller.send(message)
            received, peer = called.recvfrom(1 << 16)
            called.sendto(received, peer)
            expect(caller.recv(1 << 16) == message, f"a datagram of {size} bytes came back changed")
        return str(peer[0])


def exchange(kind: int, source: Endpoint, target: Endpoint, address: Address, timeout: float = REPLY_TIMEOUT) -> str:
    """Sends data to `address` and back. Returns the source address that `target` saw."""
    try:
        return (_exchange_tcp if kind == TCP else _exchange_udp)(source, target, address, timeout)
    except (CheckError, OSError) as error:
        route = f"from {source.name} to {target.name} at {address[0]}:{address[1]}"
        raise CheckError(f"{'TCP' if kind == TCP else 'UDP'} {route}: {error}") from None


def resolve(kind: int, source: Endpoint, name: str, timeout: float = REPLY_TIMEOUT) -> str:
    """The address of `name` in the cluster's DNS. Like a resolver, it uses a new socket for each query."""
    identifier = os.urandom(2)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = identifier + struct.pack("!5H", 0x0100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, 1, 1)
    try:
        with source.socket(kind, timeout=timeout) as resolver:
            resolver.connect((CLUSTER_DNS, 53))
            if kind == UDP:
                resolver.send(query)
                answer = resolver.recv(512)
            else:
                resolver.sendall(struct.pack("!H", len(query)) + query)
                with resolver.makefile("rb") as stream:
                    answer = stream.read(int.from_bytes(stream.read(2), "big"))
    except OSError as error:
        raise CheckError(f"DNS over {'TCP' if kind == TCP else 'UDP'} from {source.name}: {error}") from None
    expect(answer[:2] == identifier and answer[6:8] == b"\0\1", f"{source.name} got no single address for {name}: {answer!r}")
    return socket.inet_ntoa(answer[-4:])


def time_query(source: Endpoint, timeout: float) -> float:
    """Seconds for a query over UDP, which must name the apiserver's Service."""
    started = time.monotonic()
    address = resolve(UDP, source, "kubernetes.default.svc.cluster.local", timeout)
    expect(address == "10.96.0.1", f"{source.name} was told that the apiserver is at {address}")
    return time.monotonic() - started
