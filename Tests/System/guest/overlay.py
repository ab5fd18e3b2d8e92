"""Verified transfers inside VXLAN from the worker w2, and what the receiver's kernel has counted meanwhile.

A receiver is a `Guest` or a `Neighbour`.
"""

import hashlib
import itertools
import json
import random
import socket
from dataclasses import dataclass

from tunnelkit import hosts
from tunnelkit.commands import run

SIZE = 1 << 20
MTU = 1_500
"""No packet that is written singly is longer."""
_UPLOAD_PORT, _DOWNLOAD_PORT = 30011, 30012
"""NodePorts, which the filter admits inside an overlay too."""
_ERRORS = "IpInHdrErrors IpExtInCsumErrors UdpInCsumErrors TcpInCsumErrors Ip6InHdrErrors Udp6InCsumErrors"
_numbers = itertools.count(1)


class Neighbour:
    """A namespace of this machine on the guests' LAN."""

    def __init__(self, name, address, topology, children):
        topology.host(name, address)
        self.name, self.launcher, self._children = name, topology.launcher(name), children

    def run(self, script):
        return run(*self.launcher, "bash", "-ec", script)

    def start(self, name, *command):
        self._children.start(f"{self.name}-{name}", [*self.launcher, *command])


@dataclass
class Counts:
    sent: float
    """Bytes per packet on the sender's VXLAN device."""
    outer: float
    """The same on the device by which the overlay's packets arrive."""
    inner: float
    """The same on the receiver's VXLAN device."""
    padded: int
    """UDP packets that have arrived with IPv4 options, or IPv6 destination options."""

    @property
    def path(self):
        """As the daemon calls it. The kernel splits a run of datagrams before VXLAN gets it."""
        if self.outer <= MTU:
            return "gro" if self.inner > MTU else "none"
        if self.inner > MTU:
            return "tunnel_gso_padded" if self.padded else "tunnel_gso"
        return "udp_gso"

    def __str__(self):
        return (f"{self.sent:.0f} bytes per packet sent; received: {self.outer:.0f} outside VXLAN and {self.inner:.0f} inside, "
                f"{self.padded} packets with IP options")


def prepare(receiver):
    """The download is the last upload."""
    data = f"/run/{receiver.name}.data"
    receiver.start("upload", "socat", "-t600", f"TCP6-LISTEN:{_UPLOAD_PORT},fork", f"SYSTEM:tee {data} | sha256sum")
    receiver.start("download", "socat", "-U", f"TCP6-LISTEN:{_DOWNLOAD_PORT},fork", f"OPEN:{data},rdonly")
    receiver.run(f"""
        nft 'table inet options {{
            counter padded {{ }}
            chain arrive {{ type filter hook prerouting priority -500
                ip protocol udp ip hdrlength > 5 counter name padded; ip6 nexthdr 60 counter name padded; }}
        }}'
        for port in {_UPLOAD_PORT} {_DOWNLOAD_PORT}; do until ss -Hltn sport = :$port | grep .; do sleep 1; done; done""")


def _statistics(host, device, direction):
    counters = json.loads(host.run(f"ip -json -stats link show {device}"))[0]["stats64"][direction]
    return counters["bytes"], counters["packets"]


def _length_since(before, host, device, direction="rx"):
    size, packets = _statistics(host, device, direction)
    return (size - before[0]) / (packets - before[1])


def _add_overlay(w2, receiver, address, port, checksum):
    """Returns the name of both devices, and the receiver's address in the overlay."""
    number = next(_numbers)
    # Like a CNI's. Workers would take a device with another name for a LAN, and dial each other through it.
    overlay, version = f"vxlan{number}", 6 if ":" in address else 4
    prefix, length = (f"10.244.{number}.", "24") if version == 4 else (f"fd00:244:{number}::", "64 nodad")
    own = w2.run(f"ip -{version} -brief address show gotunnel0").split()[2].partition("/")[0]
    for host, local, remote, near, far in (w2, own, address, 1, 2), (receiver, address, own, 2, 1):
        # flannel and Calico add permanent neighbours too. ARP gives up after 3 s, and an emulated daemon can take longer.
        host.run(f"""
            ip link add {overlay} up address 02:00:00:00:00:0{near} mtu 1350 \\
                type vxlan id {number} dstport {port} {checksum} local {local} remote {remote}
            ip address add {prefix}{near}/{length} dev {overlay}
            ip neighbour add {prefix}{far} lladdr 02:00:00:00:00:0{far} dev {overlay}""")
    return overlay, f"{prefix}2"


def _upload(w2, target, data):
    """Returns the receiver's SHA-256 of the data."""
    with hosts.connect(w2.name, target, _UPLOAD_PORT, timeout=300) as connection:
        # The distributions' default. BBR sends single segments below 1.2 Mbit/s, and a guest can be that slow.
        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"cubic")
        # Limits what TCP sends again when the guest pauses.
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SIZE // 16)
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        return connection.recv(64).decode()


def length_received(host, device, action):
    """The average length of the data packets that the device receives during the action. An echo has as many bare ACKs."""
    host.run(f"""nft 'table inet lengths {{
        counter acks {{ }}
        chain arrive {{ type filter hook prerouting priority -500; iifname {device} meta length < 100 counter name acks; }}
    }}'""")
    size, packets = _statistics(host, device, "rx")
    action()
    acks = json.loads(host.run("nft --json list counter inet lengths acks"))["nftables"][1]["counter"]
    host.run("nft delete table inet lengths")
    return _length_since((size + acks["bytes"], packets + acks["packets"]), host, device)


def transfer(w2, receiver, address, port=8472, checksum="udpcsum", device="gotunnel0"):
    """Up and down through a new overlay, whose packets go to `address` and carry its family. Returns the upload's `Counts`."""
    overlay, target = _add_overlay(w2, receiver, address, port, checksum)
    receiver.run("nft reset counter inet options padded")
    data = random.randbytes(SIZE)
    digest = hashlib.sha256(data).hexdigest()

    sent, arrived = _statistics(w2, overlay, "tx"), _statistics(receiver, device, "rx")
    assert _upload(w2, target, data) == digest
    padded = json.loads(receiver.run("nft --json list counter inet options padded"))["nftables"][1]["counter"]["packets"]
    counts = Counts(_length_since(sent, w2, overlay, "tx"), _length_since(arrived, receiver, device),
                    _length_since((0, 0), receiver, overlay), padded)
    # Had the large packets been dropped, TCP would have repeated their data in single segments.
    assert _statistics(w2, overlay, "tx")[0] - sent[0] < 1.5 * SIZE, counts

    with hosts.connect(w2.name, target, _DOWNLOAD_PORT, timeout=300) as connection, connection.makefile("rb") as reader:
        assert hashlib.sha256(reader.read()).hexdigest() == digest
    # Retransmissions would hide these too.
    for host in w2, receiver:
        errors = json.loads(host.run(f"nstat --json -asz {_ERRORS}"))["kernel"]
        assert errors == dict.fromkeys(_ERRORS.split(), 0), host.name
    return counts
