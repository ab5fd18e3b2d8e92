"""Finds recognisable payload on the devices of a router or a switch."""

import ctypes
import socket
import struct
from collections import Counter
from contextlib import suppress
from ipaddress import ip_address
from typing import NamedTuple, Self

from .namespaces import network_namespace

RECORD_SIZE = 96
_MARKER = b"*secret*"
_ETH_P_ALL, _SO_ATTACH_FILTER, _SO_RCVBUFFORCE = 3, 26, 33
_SOL_PACKET, _PACKET_STATISTICS, _PACKET_IGNORE_OUTGOING = 263, 6, 23


def record(label: str, number: int = 0) -> bytes:
    """A payload that a wiretap finds at the end of a packet, whatever headers and overlays precede it."""
    return struct.pack("!I84s8s", number, label.encode(), _MARKER)


def number_of(payload: bytes) -> int:
    return int.from_bytes(payload[:4])


def _accept_only_records(tap: socket.socket) -> None:
    """The kernel sorts the packets, so a wiretap needs no thread, and encrypted traffic costs it next to nothing."""
    first, second = struct.unpack("!II", _MARKER)
    program = [
        (0x80, 0, 0, 0),             # ld len
        (0x14, 0, 0, len(_MARKER)),  # sub #8
        (0x07, 0, 0, 0),             # tax
        (0x40, 0, 0, 0),             # ld [x + 0]
        (0x15, 0, 3, first),         # jne #first, drop
        (0x40, 0, 0, 4),             # ld [x + 4]
        (0x15, 0, 1, second),        # jne #second, drop
        (0x06, 0, 0, 1 << 17),       # ret #131072
        (0x06, 0, 0, 0),             # drop: ret #0
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *instruction) for instruction in program))
    tap.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(program), ctypes.addressof(code)))


class Sighting(NamedTuple):
    label: str
    device: str
    source: str
    destination: str
    """The addresses are those of the outermost header."""

    @classmethod
    def of(cls, packet: bytes, device: str) -> Self:
        source, destination = (packet[12:16], packet[16:20]) if packet[0] >> 4 == 4 else (packet[8:24], packet[24:40])
        label = packet[4 - RECORD_SIZE:-len(_MARKER)].rstrip(b"\0").decode(errors="replace")
        return cls(label, device, str(ip_address(source)), str(ip_address(destination)))


class Wiretap:
    """Sees the records that arrive on any device of a namespace, ahead of its firewall. Later devices count too."""

    def __init__(self, place: str) -> None:
        self._place = place
        with network_namespace(place):
            self._socket = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(_ETH_P_ALL))
        _accept_only_records(self._socket)
        self._socket.setsockopt(_SOL_PACKET, _PACKET_IGNORE_OUTGOING, 1)
        self._socket.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, 64 << 20)
        self._socket.setblocking(False)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._socket.close()

    def take(self) -> Counter[Sighting]:
        """Counts the packets since the last call."""
        seen: Counter[Sighting] = Counter()
        with suppress(BlockingIOError):
            while True:
                packet, (device, *_) = self._socket.recvfrom(1 << 17)
                # Other packets may have arrived before the filter was attached.
                if packet.endswith(_MARKER):
                    seen[Sighting.of(packet, device)] += 1
        _, dropped = struct.unpack("II", self._socket.getsockopt(_SOL_PACKET, _PACKET_STATISTICS, 8))
        assert dropped == 0, f"the wiretap on {self._place} has missed packets"
        return seen
