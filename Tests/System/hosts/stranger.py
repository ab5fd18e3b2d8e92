"""A machine that is no Node, and tries to get packets into the cluster through one."""

import socket
import struct
from contextlib import contextmanager
from ipaddress import ip_address
from typing import NamedTuple

from tunnelkit.commands import wait_for
from tunnelkit.hosts import counting, run
from tunnelkit.namespaces import network_namespace

PORT = 30009
"""Of every datagram that a stranger sends. It is a NodePort, so no filter is in the way."""


class Neighbour(NamedTuple):
    place: str
    """Its namespace."""
    door: str
    """The Node's address in the network that they share."""


class Overlay(NamedTuple):
    """A Node's VXLAN device."""

    name: str
    port: int
    mac: str


def _send(place, address, port, payload=b"?"):
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with network_namespace(place), socket.socket(family, socket.SOCK_DGRAM) as sender:
        sender.bind(("", PORT))
        sender.sendto(payload, (address, port))


def vxlan_frame(mac, target, source="192.0.2.66", identifier=1):
    """With an empty datagram inside, from and to PORT."""
    addresses = ip_address(source).packed + ip_address(target).packed
    header = struct.pack("!BBHIBBH", 0x45, 0, 28, 0, 64, socket.IPPROTO_UDP, 0) + addresses
    checksum = 0xFFFF - sum(struct.unpack("!10H", header)) % 0xFFFF
    ethernet = bytes.fromhex(mac.replace(":", "")) + b"\x02\0\0\0\0\x66\x08\0"
    packet = header[:10] + struct.pack("!H", checksum) + header[12:] + struct.pack("!4H", PORT, PORT, 8, 0)
    return struct.pack("!II", 0x08 << 24, identifier << 8) + ethernet + packet


class Door:
    """Counts on the Node itself, so that a packet counts even if its answer could never return."""

    def __init__(self, arrived, entered):
        self._arrived, self._entered = arrived, entered

    def _lets_in(self, send):
        arrived, entered = self._arrived(), self._entered()
        # The kernel passes a packet on before it returns from receiving it.
        wait_for("the packet has arrived", lambda: send() or self._arrived() > arrived)
        return self._entered() > entered

    def routes(self, neighbour, target):
        """Whether the Node passes the neighbour's packet for that address into the tunnel or the overlay."""
        route = f"{target} via {neighbour.door}"
        run(neighbour.place, f"ip route add {route}")
        try:
            return self._lets_in(lambda: _send(neighbour.place, target, PORT))
        finally:
            run(neighbour.place, f"ip route delete {route}")

    def unwraps(self, neighbour, overlay, target):
        """Whether the Node's overlay takes the neighbour's packet."""
        return self._lets_in(lambda: _send(neighbour.place, neighbour.door, overlay.port, vxlan_frame(overlay.mac, target)))


@contextmanager
def door_of(node, *overlays, counts_unwrapped=True):
    """Without `counts_unwrapped`, a packet has entered only once it goes on to another Node."""
    devices = "{ " + ", ".join(["gotunnel0", *(overlay.name for overlay in overlays)]) + " }"
    with (counting(node, "prerouting", f"udp sport {PORT}", "inet") as arrived,
          counting(node, "postrouting", f"oifname {devices} udp dport {PORT}", "inet") as routed,
          counting(node, "prerouting", f"iifname {devices} udp dport {PORT}", "inet") as unwrapped):
        yield Door(arrived, lambda: routed() + (unwrapped() if counts_unwrapped else 0))
