"""What it costs three servers when a fleet joins the node network, and each worker gets an address."""

import time
from functools import partial

from tunnelkit.admin import AdminSocket, output_of
from tunnelkit.processes import anonymous_memory_bytes, cpu_seconds, wait_until

from . import cable
from .files import file_limit
from .fleet import SPARE_FILES, TIMEOUT
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .packet_tunnels import Host

SERVERS: list[str] = [f"{cable.lan_address(number)}:17000" for number in range(3)]
LATE_WORKERS: int = 100


def _start_servers(network: cable.Network) -> dict[str, AdminSocket]:
    names = network.names[:len(SERVERS)]
    network.plan_cluster(names, ["fleet-*"])
    servers = [network.start(name) for name in names]
    network.wait("the servers have node addresses", lambda: all(server.node_address() for server in servers))
    return {server.name: server.admin for server in servers}


def _route_sources(hosts: list[Host], fleet: Host) -> None:
    """Each worker dials from a loopback address of its own, as the servers' limits per source require."""
    for host in (*hosts, fleet):
        output_of([*host, "sysctl", "-w", "net.ipv4.conf.all.route_localnet=1"])
    for host in hosts:
        output_of([*host, "ip", "route", "delete", "local", "127.0.0.0/8", "table", "local"])
        output_of([*host, "ip", "route", "add", "127.0.0.0/8", "via", cable.lan_address(len(hosts))])
    output_of([*fleet, "sysctl", "-w", "net.ipv4.conf.all.arp_announce=2"])


def _cpu_seconds(site: Site, admins: dict[str, AdminSocket]) -> float:
    return sum(cpu_seconds(site.children.process(name)) for name in admins)


def _addresses(admin: AdminSocket) -> int:
    return sum(bool(row.get("node_address")) for row in admin.get_json("/v1/workers") or [])


def _join(site: Site, host: Host, admins: dict[str, AdminSocket], numbers: range, idle_load: float = 0) -> float:
    """Returns the servers' CPU time for each worker, in milliseconds, without the final count of the addresses."""
    samples: list[float] = []

    def sample() -> None:
        samples.append(_cpu_seconds(site, admins) - idle_load * time.monotonic())

    def has_addresses() -> bool:
        time.sleep(1)
        sample()
        return all(_addresses(admin) >= numbers[-1] for admin in admins.values())

    sample()
    site.children.start(f"fleet-{numbers[0]}", [
        *host, site.programs / "gotunnel-chaos", "fleet", "--node-network", "--clients", len(numbers), "--first", numbers[0],
        *(f"--server={address}" for address in SERVERS), "--token-file", site.directory / "fleet.token",
        "--state", site.directory / "fleet"])
    wait_until("every worker has a link to every server",
               lambda: sum(admin.counter("gotunnel_clients") for admin in admins.values()) >= len(SERVERS) * numbers[-1],
               site.children, TIMEOUT, pause=0.25)
    wait_until("every worker has an address", has_addresses, site.children, TIMEOUT, pause=0.25)
    return (samples[-1] - samples[0]) / len(numbers) * 1e3


def _run(workers: int, outer: Site, seconds: float) -> dict[str, float]:
    with outer.part() as site:
        network = cable.lay_lan(site, len(SERVERS) + 1)
        *hosts, fleet = network.hosts
        _route_sources(hosts, fleet)
        admins = _start_servers(network)
        processes = [site.children.process(name) for name in admins]
        memory = sum(map(anonymous_memory_bytes, processes))
        began = time.monotonic()
        figures = {"cpu": _join(site, fleet, admins, range(1, workers + 1))}
        figures["join"] = time.monotonic() - began
        time.sleep(seconds)
        before = _cpu_seconds(site, admins)
        time.sleep(seconds)
        idle_load = (_cpu_seconds(site, admins) - before) / seconds
        figures["memory"] = (sum(map(anonymous_memory_bytes, processes)) - memory) / (len(SERVERS) * workers) / 1024
        figures["late"] = _join(site, fleet, admins, range(workers + 1, workers + LATE_WORKERS + 1), idle_load)
        for name in admins:
            site.children.kill(name)
    return {f"nodes{workers}_{key}": value for key, value in figures.items()}


def _measure(workers: int) -> Measure:
    files = len(SERVERS) * workers + SPARE_FILES
    return Measure(f"nodes-{workers}", f"{workers} workers join three servers and get node addresses", (
        Figure(f"nodes{workers}_join", f"{workers} workers join", "s", digits=1),
        Figure(f"nodes{workers}_cpu", "  CPU of all servers", "ms/worker", digits=1),
        Figure(f"nodes{workers}_late", f"  the same for {LATE_WORKERS} more", "ms/worker", digits=1),
        Figure(f"nodes{workers}_memory", "  memory of a server", "KiB/session", digits=1),
    ), partial(_run, workers), lambda: cable.obstacle() or ("" if file_limit() >= files else f"needs 'ulimit -n {files}'"))


STAGE: Stage = Stage("fleet with node addresses", (OURS,), None, (_measure(1000), _measure(5000)), lambda site: {OURS: site},
                     short=Pace(1, 5.0), long=Pace(3, 10.0))
