"""Verified transfers inside VXLAN, between daemons that differ in how they take an overlay's segments."""

import json
from contextlib import ExitStack
from itertools import combinations_with_replacement

from tunnelkit.hosts import run, transfer_from

from .world import LAN, ORDINARY, SERVERS, WORKERS

ON = {}
OFF = {"launcher": ("env", "GOTUNNEL_OVERLAY_OFFLOAD=off")}
BEFORE_6_2 = {"launcher": ("env", "GOTUNNEL_OVERLAY_OFFLOAD=gro")}
PADDED = {"launcher": ("env", "GOTUNNEL_OVERLAY_OFFLOAD=padded")}
"""The writes that distributions' kernels need, also where this kernel does not."""
DAEMONS = (*SERVERS, *WORKERS)


def add_overlay(site, number, source, target, checksum="udpcsum", outer=4, inner=4):
    """Returns the target's address in it. `outer` and `inner` are versions of IP."""
    prefix, length = (f"10.244.{number}.", "24") if inner == 4 else (f"fd00:244:{number}::", "64 nodad")
    for end, (host, other) in enumerate([(source, target), (target, source)], start=1):
        ends = f"local {site.node(host, outer)} remote {site.node(other, outer)}"
        run(host, f"ip link add overlay{number} up mtu 1350 type vxlan id {number} dstport 8472 {checksum} {ends}",
            f"ip address add {prefix}{end}/{length} dev overlay{number}")
    return f"{prefix}2"


def wait_for_long_packets(site, host, device, direction):
    def average_length():
        counts = json.loads(run(host, f"ip -json -stats link show {device}"))[0]["stats64"][direction]
        return counts["bytes"] / max(counts["packets"], 1)

    site.wait(f"{direction} packets of {device} on {host} are longer than the MTU", lambda: average_length() > 1_500)


def route_ordinary_node():
    """Through c1."""
    run(ORDINARY, f"ip route add 198.19.0.0/16 via {LAN['c1']}")
    for server in SERVERS:
        # A veth would pass pending checksums on, and nobody would verify them.
        run(server, "ethtool -K eth0 tx off")


def damage(site):
    """Retransmissions would hide it from a transfer."""
    names = "IpInHdrErrors Ip6InHdrErrors TcpInCsumErrors UdpInCsumErrors Udp6InCsumErrors"
    counters = "".join(run(host, f"nstat -asz {names}") for host in (*DAEMONS, ORDINARY))
    invalid = sum(int(line.split()[1]) for line in counters.splitlines() if "Errors" in line)
    return invalid, site.dropped(DAEMONS, "malformed"), site.dropped(DAEMONS, "device")


def check_every_pairing(site, kinds, checksum):
    """Each kind is options of `start`. The same connections last while the daemons change on their persistent devices."""
    running = dict.fromkeys(DAEMONS, ON)
    for host in DAEMONS:
        site.start(host)
    site.wait_until_whole()
    route_ordinary_node()
    paths = [("w1", "c1"), ("w1", "w2"), ("w1", ORDINARY)]
    with ExitStack() as stack:
        transfers = [
            stack.enter_context(transfer_from(path[0], add_overlay(site, number, *path, checksum), count=1, size=60_001))
            for number, path in enumerate(paths, start=1)]
        for relay in kinds:
            for workers in combinations_with_replacement(kinds, 2):
                for host, kind in zip(DAEMONS, (relay, relay, relay, *workers), strict=True):
                    if running[host] != kind:
                        site.restart(host, **kind)
                        running[host] = kind
                        # While no server has its device open, packets expire in the ring of fallbacks, which counts as damage.
                        if host == SERVERS[0]:
                            site.wait("its device is open", lambda: "LOWER_UP" in run(SERVERS[0], "ip link show gotunnel0"))
                site.wait_until_whole()
                before = damage(site)
                for transfer in transfers * 3:
                    transfer.progress()
                assert damage(site) == (0, 0, before[2]), running
