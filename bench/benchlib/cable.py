"""A slow cable between two network namespaces (bench/link.c)."""

import os
import signal
import subprocess
from dataclasses import dataclass
from ipaddress import IPv4Address
from pathlib import Path

from tunnelkit.processes import wait_until

from .measure import Site
from .programs import compile_program

PREFIX = "gotunnel-bench-"
MBIT = 100
ROUND_TRIP_MS = 20
QUEUE_BYTES = MBIT * 1_000_000 // 8 * ROUND_TRIP_MS // 1000 * 6 // 5
"""Of each way: a bandwidth-delay product and a fifth more, so that one TCP connection can fill the cable."""
NEAR, FAR = "10.77.0.1", "10.77.0.2"
SEED = 1


def obstacle() -> str:
    """Why there can be no cable, if so."""
    return "" if os.geteuid() == 0 and Path("/dev/net/tun").exists() else "needs root and /dev/net/tun"


@dataclass(frozen=True)
class Cable:
    """Each end is the words of a command that runs another one there."""
    near: tuple[str, ...]
    far: tuple[str, ...]


def lay(site: Site, loss_percent: float, queue_bytes: int = QUEUE_BYTES, round_trip_ms: int = ROUND_TRIP_MS,
        mbit: int = MBIT) -> Cable:
    """Makes the namespaces, which go when the site does, and starts the cable."""
    _keep_processors_awake(site)
    names = _make_namespaces(site)
    ends = [f"/run/netns/{name}:{address}" for name, address in zip(names, (NEAR, FAR))]
    site.children.start("cable", [compile_program("link", site.directory), *ends, mbit, round_trip_ms / 2, queue_bytes,
                                  loss_percent, SEED])
    wait_until("the cable is laid", lambda: "ready" in site.children.log_tail("cable"), site.children)
    return _add_routes(site, names)


def lay_veth(site: Site) -> Cable:
    """The same without delay, loss or a limit."""
    near, far = names = _make_namespaces(site)
    _ip("-n", near, "link", "add", "cable", "type", "veth", "peer", "name", "cable", "netns", far)
    for name, address in zip(names, (NEAR, FAR)):
        _ip("-n", name, "address", "add", f"{address}/24", "dev", "cable")
        _ip("-n", name, "link", "set", "cable", "up")
    return _add_routes(site, names)


def lay_lan(site: Site, count: int) -> list[tuple[str, ...]]:
    """Hosts on one bridge, at FAR and the addresses after it. The first forwards packets."""
    hub, *others = names = _make_namespaces(site, tuple(f"{site.directory.name}-{number}" for number in range(count)))
    _ip("-n", hub, "link", "add", "cable", "type", "bridge")
    _ip("netns", "exec", hub, "sysctl", "-w", "net.ipv4.ip_forward=1")
    for number, name in enumerate(others):
        _ip("-n", hub, "link", "add", f"port{number}", "up", "master", "cable", "type", "veth", "peer", "cable", "netns", name)
    for number, name in enumerate(names):
        _ip("-n", name, "address", "add", f"{lan_address(number)}/24", "dev", "cable")
        _ip("-n", name, "link", "set", "cable", "up")
    return [("ip", "netns", "exec", name) for name in names]


def lay_site(site: Site, router: tuple[str, ...], subnet: str, count: int) -> list[tuple[str, ...]]:
    """Hosts in a /24 whose first three numbers are `subnet`. The router has .1."""
    names = _make_namespaces(site, tuple(f"{subnet}.{number + 2}" for number in range(count)))
    _ip_batch(router, f"link add n{subnet} up type bridge", f"address add {subnet}.1/24 dev n{subnet}", *(
        f"link add p{subnet}.{number} up master n{subnet} type veth peer eth0 netns {name}" for number, name in enumerate(names)))
    subprocess.run([*router, "sysctl", "-qw", "net.ipv4.ip_forward=1"], check=True)
    # `ip netns exec` copies the mount table, which is slow with a thousand namespaces.
    hosts: list[tuple[str, ...]] = [("nsenter", f"--net=/run/netns/{name}") for name in names]
    for number, host in enumerate(hosts):
        _ip_batch(host, f"address add {subnet}.{number + 2}/24 dev eth0", "link set eth0 up",
                  f"route add default via {subnet}.1 congctl {site.congestion_control}")
    return hosts


def _ip_batch(host: tuple[str, ...], *lines: str) -> None:
    subprocess.run([*host, "ip", "-batch", "-"], input="\n".join(lines) + "\n", text=True, check=True)


def lan_address(number: int) -> str:
    return str(IPv4Address(FAR) + number)


def _make_namespaces(site: Site, ends: tuple[str, ...] = ("near", "far")) -> list[str]:
    names = [f"{PREFIX}{os.getpid()}-{end}" for end in ends]
    for name in names:
        site.afterwards.callback(_remove, name)
        _ip("netns", "add", name)
        _ip("-n", name, "link", "set", "lo", "up")
    return names


def _add_routes(site: Site, names: list[str]) -> Cable:
    near, far = [("ip", "netns", "exec", name) for name in names]
    for name, end, address in zip(names, (near, far), (NEAR, FAR)):
        # By the route, because a namespace may not choose among all algorithms for itself.
        _ip("-n", name, "route", "replace", "10.77.0.0/24", "dev", "cable", "src", address, "congctl",
            site.congestion_control)
        # What one connection has learned of the cable is not for the next one to begin with.
        subprocess.run([*end, "sh", "-c", "echo 1 >/proc/sys/net/ipv4/tcp_no_metrics_save"], check=True)
    return Cable(near, far)


def _keep_processors_awake(site: Site):
    """The cable is a program that sleeps between packets. A virtual processor that halts may come back milliseconds late, and the cable jitters.

    So idle processors poll while it is laid, as they do for cyclictest (Documentation/power/pm_qos_interface.rst of Linux).
    """
    try:
        request = site.afterwards.enter_context(open("/dev/cpu_dma_latency", "r+b", buffering=0))
        request.write(bytes(4))
    except OSError as problem:
        print(f"note: idle processors may halt, and the cable may jitter: {problem}")


def remove_leftovers():
    """Removes the namespaces of runs that were killed, with the processes inside."""
    for path in Path("/run/netns").glob(f"{PREFIX}*"):
        owner = path.name.removeprefix(PREFIX).partition("-")[0]
        if owner.isdigit() and not Path("/proc", owner).exists():
            for process in _ip("netns", "pids", path.name).split():
                os.kill(int(process), signal.SIGKILL)
            _remove(path.name)


def _remove(name: str):
    if Path("/run/netns", name).exists():
        _ip("netns", "delete", name)


def _ip(*words: str) -> str:
    return subprocess.run(["ip", *words], check=True, capture_output=True, text=True).stdout
