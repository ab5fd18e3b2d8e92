"""A slow cable between two network namespaces (bench/link.c)."""

import itertools
import os
from functools import cache
from ipaddress import IPv4Address
from pathlib import Path

from tunnelkit.configured import ConfiguredWorld
from tunnelkit.hosts import run
from tunnelkit.namespaces import use_private_mounts

from .measure import Site

MBIT = 100
ROUND_TRIP_MS = 20
QUEUE_BYTES = MBIT * 1_000_000 // 8 * ROUND_TRIP_MS // 1000 * 6 // 5
"""Of each way: a bandwidth-delay product and a fifth more, so that one TCP connection can fill the cable."""
FAR, NEAR = "10.77.0.1", "10.77.0.2"

_numbers = itertools.count()
_use_private_mounts_once = cache(use_private_mounts)


def obstacle() -> str:
    """Why there can be no cable, if so."""
    return "" if os.geteuid() == 0 and Path("/dev/net/tun").exists() else "needs root and /dev/net/tun"


class Network(ConfiguredWorld):
    """Hosts that go when the site does. The first is at FAR. Their names are numbered, because several networks may exist."""

    def __init__(self, site: Site, count: int) -> None:
        _use_private_mounts_once()
        super().__init__(site.programs, site.directory, site.children, ports=())
        site.afterwards.callback(self.remove)
        self.names: list[str] = [f"host{next(_numbers)}" for _ in range(count)]
        self.addresses[self.names[0]] = FAR
        self.hosts: list[tuple[str, ...]] = [tuple(self.launcher(name)) for name in self.names]
        """For each, the words of a command that runs another one there."""
        self.far, self.near = self.hosts[0], self.hosts[-1]

    def launcher(self, name: str) -> list[str]:
        # A benchmark that is killed must not leave a thousand daemons behind.
        return ["setpriv", "--pdeathsig=KILL", *super().launcher(name)]


def lay(site: Site, loss_percent: float, queue_bytes: int = QUEUE_BYTES, round_trip_ms: int = ROUND_TRIP_MS,
        mbit: float = MBIT, schedules: tuple[Path, ...] = ()) -> Network:
    """Makes the namespaces and starts the cable."""
    _keep_processors_awake(site)
    network = Network(site, 2)
    network.line(site.children, "cable", dict(zip(network.names, (FAR, NEAR))), mbit, round_trip_ms, queue_bytes, loss_percent,
                 schedules)
    return _add_routes(site, network)


def lay_veth(site: Site) -> Network:
    """The same without delay, loss or a limit."""
    network = Network(site, 2)
    network.cable("cable", **dict(zip(network.names, (FAR, NEAR))))
    return _add_routes(site, network)


def lay_lan(site: Site, count: int) -> Network:
    """Hosts on one bridge, at FAR and the addresses after it. The first forwards packets."""
    network = Network(site, count)
    hub, *others = network.names
    network.lan(hub, FAR)
    for number, name in enumerate(others, start=1):
        network.host(name, lan_address(number), hub)
    return network


def lan_address(number: int) -> str:
    return str(IPv4Address(FAR) + number)


def _add_routes(site: Site, network: Network) -> Network:
    for name, address in zip(network.names, (FAR, NEAR)):
        # By the route, because a namespace may not choose among all algorithms for itself.
        run(name, f"ip route replace 10.77.0.0/24 dev cable src {address} congctl {site.congestion_control}")
        # What one connection has learned of the cable is not for the next one to begin with.
        run(name, "sysctl -w net.ipv4.tcp_no_metrics_save=1")
    return network


def _keep_processors_awake(site: Site):
    """The cable is a program that sleeps between packets. A virtual processor that halts may come back milliseconds late, and the cable jitters.

    So idle processors poll while it is laid, as they do for cyclictest (Documentation/power/pm_qos_interface.rst of Linux).
    """
    try:
        request = site.afterwards.enter_context(open("/dev/cpu_dma_latency", "r+b", buffering=0))
        request.write(bytes(4))
    except OSError as problem:
        print(f"note: idle processors may halt, and the cable may jitter: {problem}")
