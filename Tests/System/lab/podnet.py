"""Sockets inside the probes' network namespaces. The suite holds both ends of a connection, so it sees what each pod would."""

import contextlib
import ipaddress
import os
import socket
import struct
import threading
import time
from dataclasses import dataclass
from pathlib import Path

from labkit import probes
from labkit.lab import TIMEOUT, LabError, get, host_path
from labkit.probes import Probe
from tunnelkit.namespaces import network_namespace
from tunnelkit.traffic import Transfer, echo

TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
PORT = 7000
"""Where the suite listens in a pod."""
CLUSTER_DNS = "10.96.0.10"
REPLY_TIMEOUT = 20.0
"""Seconds for an answer that normally takes milliseconds."""


@dataclass(frozen=True)
class Endpoint:
    """A pod or a host."""

    name: str
    namespace: Path
    address: str
    port: int = PORT
    """Where `connection` and `exchange` listen."""

    def socket(self, kind, port=0, timeout=REPLY_TIMEOUT):
        """A socket stays in the namespace that its thread was in when it was made."""
        with network_namespace(self.namespace):
            made = socket.socket(socket.AF_INET6 if ":" in self.address else socket.AF_INET, kind)
        made.settimeout(timeout)
        if port:
            made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            made.bind((self.address, port))
        return made


def host(name, address="", port=PORT):
    return Endpoint(name, Path(f"/run/netns/kl-{name}"), address, port)


def pod(node, version=4):
    """The probe on `node`. Its namespace is the one in which its address can be bound."""
    address = probes.pod_address(Probe(node), version)
    for namespace in host_path(node, "/run/netns").iterdir():
        endpoint = Endpoint(Probe(node).name, namespace, address)
        with contextlib.suppress(OSError), endpoint.socket(UDP, PORT):
            return endpoint
    raise LabError(f"no network namespace on {node} has the address {address}")


def pod_cidr(node):
    return str(get("node", node)["spec"]["podCIDR"])


def gateway(node):
    return str(ipaddress.ip_network(pod_cidr(node))[1])


@contextlib.contextmanager
def connection(source, target, address, timeout=REPLY_TIMEOUT):
    """Both ends of a TCP connection to `address`, which must lead to `target`."""
    with target.socket(TCP, target.port, timeout) as listener, source.socket(TCP, timeout=timeout) as caller:
        listener.listen()
        caller.connect(address)
        with listener.accept()[0] as called:
            called.settimeout(timeout)
            yield caller, called


def _exchange_tcp(source, target, address, timeout):
    with connection(source, target, address, timeout) as (caller, called):
        peer = called.getpeername()
        for sender, receiver in ((caller, called), (called, caller)):
            message = os.urandom(3000)
            sender.sendall(message)
            sender.shutdown(socket.SHUT_WR)
            with receiver.makefile("rb") as received:
                assert received.read() == message, "other bytes arrived"
        return str(peer[0])


def _exchange_udp(source, target, address, timeout):
    with target.socket(UDP, target.port, timeout) as called, source.socket(UDP, timeout=timeout) as caller:
        # A connected socket takes replies only from this very address.
        caller.connect(address)
        for size in (1, 1400, 4000):
            message = os.urandom(size)
            caller.send(message)
            received, peer = called.recvfrom(1 << 16)
            called.sendto(received, peer)
            assert caller.recv(1 << 16) == message, f"a datagram of {size} bytes came back changed"
        return str(peer[0])


def exchange(kind, source, target, address, timeout=REPLY_TIMEOUT):
    """Sends data to `address` and back. Returns the source address that `target` saw."""
    try:
        return (_exchange_tcp if kind == TCP else _exchange_udp)(source, target, address, timeout)
    except (AssertionError, OSError) as error:
        route = f"from {source.name} to {target.name} at {address[0]}:{address[1]}"
        raise LabError(f"{'TCP' if kind == TCP else 'UDP'} {route}: {error}") from None


def resolve(kind, source, name, timeout=REPLY_TIMEOUT, server=CLUSTER_DNS):
    """The address of `name` in the cluster's DNS, of `server`'s family. Like a resolver, it uses a new socket for each query."""
    family, record, length = (socket.AF_INET6, 28, 16) if ":" in server else (socket.AF_INET, 1, 4)
    identifier = os.urandom(2)
    labels = b"".join(bytes([len(label)]) + label.encode() for label in name.split("."))
    query = identifier + struct.pack("!5H", 0x0100, 1, 0, 0, 0) + labels + struct.pack("!BHH", 0, record, 1)
    try:
        with source.socket(kind, timeout=timeout) as resolver:
            resolver.connect((server, 53))
            if kind == UDP:
                resolver.send(query)
                answer = resolver.recv(512)
            else:
                resolver.sendall(struct.pack("!H", len(query)) + query)
                with resolver.makefile("rb") as stream:
                    answer = stream.read(int.from_bytes(stream.read(2), "big"))
    except OSError as error:
        raise LabError(f"DNS over {'TCP' if kind == TCP else 'UDP'} from {source.name}: {error}") from None
    assert answer[:2] == identifier
    assert answer[6:8] == b"\0\1", f"{source.name} got no single address for {name}: {answer!r}"
    return socket.inet_ntop(family, answer[-length:])


def time_query(source, timeout):
    """Seconds for a query over UDP, which must name the apiserver's Service."""
    started = time.monotonic()
    address = resolve(UDP, source, "kubernetes.default.svc.cluster.local", timeout)
    assert address == "10.96.0.1", f"{source.name} was told that the apiserver is at {address}"
    return time.monotonic() - started


def transfer(one, other):
    """Between two pods, on four connections."""
    def dial():
        # Only one listener can have the port, and the connection outlives it.
        with connection(one, other, (other.address, PORT), TIMEOUT) as (caller, called):
            threading.Thread(target=echo, args=(called.dup(),), daemon=True).start()
            return caller.dup()

    return Transfer([dial], 4, [4_096])
