"""What a fleet of idle clients with two links each costs three servers, and how fast it recovers when one is killed."""

import statistics
import time
from functools import partial

from tunnelkit.cluster import Cluster, ClusterPlan, Member
from tunnelkit.network import LOOPBACK, free_ports, free_range
from tunnelkit.processes import anonymous_memory_bytes, cpu_seconds, wait_until

from .files import file_limit
from .measure import OURS, Figure, Measure, Pace, Site, Stage

CLIENTS_PER_PROCESS = 5000
SPARE_FILES = 500
SETTLE_SECONDS = 3.0
TIMEOUT = 600


def _start_clients(site: Site, clients: int, ports: list[int]) -> None:
    servers = [word for port in ports for word in ("--server", f"{LOOPBACK}:{port}")]
    for first in range(0, clients, CLIENTS_PER_PROCESS):
        site.children.start(f"fleet-{first}", [
            site.programs / "gotunnel-chaos", "fleet", "--clients", min(CLIENTS_PER_PROCESS, clients - first),
            "--first", first + 1, *servers, "--token-file", site.directory / "token", "--state", site.directory / "fleet"])


def _seconds_until_linked(site: Site, members: list[Member], links: int) -> float:
    def is_linked() -> bool:
        return sum(member.admin.counter("gotunnel_clients") for member in members) >= links

    began = time.monotonic()
    wait_until(f"the servers have {links} links", is_linked, site.children, TIMEOUT, pause=0.25)
    return time.monotonic() - began


def _run(key: str, clients: int, provider: str, outer: Site, seconds: float) -> dict[str, float]:
    """The idle figures are taken after the kill, when each of the two survivors has a session with every client."""
    with outer.part() as site:
        ports, (low, high) = free_ports(3), free_range(2)
        plan = ClusterPlan(site.directory, site.programs, ports, f"{low}-{high}")
        if provider:
            plan.server_options.update({member.name: [f"tls: {{provider: {provider}}}"] for member in plan.members()})
        cluster = Cluster(plan, site.children)
        cluster.write_configuration()  # type: ignore[no-untyped-call]
        cluster.start_servers()  # type: ignore[no-untyped-call]
        cluster.wait_for_leader(cluster.members)
        victim, *survivors = cluster.members
        processes = [site.children.process(member.process) for member in survivors]
        memory = sum(map(anonymous_memory_bytes, processes))
        _start_clients(site, clients, ports)
        join = _seconds_until_linked(site, cluster.members, 2 * clients)
        time.sleep(SETTLE_SECONDS)
        cluster.kill(victim)
        relink = _seconds_until_linked(site, survivors, 2 * clients)
        time.sleep(SETTLE_SECONDS)
        before = [cpu_seconds(process) for process in processes]
        time.sleep(seconds)
        cpu = statistics.mean(cpu_seconds(process) - start for process, start in zip(processes, before, strict=True))
        memory = sum(map(anonymous_memory_bytes, processes)) - memory
        for member in survivors:
            cluster.kill(member)
    figures = {"join": join, "relink": relink, "cpu": cpu / seconds * 100, "memory": memory / (2 * clients) / 1024}
    return {f"{key}_{name}": value for name, value in figures.items()}


def _measure(clients: int, provider: str = "") -> Measure:
    """`provider` is the servers' TLS provider, if it is not the default."""
    key, files = f"fleet{provider}{clients}", max(clients, 2 * min(clients, CLIENTS_PER_PROCESS)) + SPARE_FILES
    name, note = (f"fleet-{provider}", f", with {provider}") if provider else (f"fleet-{clients}", "")
    return Measure(name, f"{clients} idle clients with two links join three servers, of which one is killed{note}", (
        Figure(f"{key}_join", f"{clients} clients join{note}", "s", digits=1),
        Figure(f"{key}_relink", "  relink after a kill", "s", digits=1),
        Figure(f"{key}_cpu", "  idle CPU of a server", "% core", digits=1),
        Figure(f"{key}_memory", "  memory of a server", "KiB/session", digits=1),
    ), partial(_run, key, clients, provider), lambda: "" if file_limit() >= files else f"needs 'ulimit -n {files}'")


STAGE = Stage("fleet", (OURS,), None, (_measure(1000), _measure(1000, "openssl"), _measure(5000), _measure(10_000)),
              lambda site: {OURS: site}, short=Pace(1, 10.0), long=Pace(3, 60.0))
