"""Direct links between workers: what neighbours gain, and how many links a fleet keeps."""

import base64
import hmac
import json
import re
import secrets
import time
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from tunnelkit.admin import AdminSocket, output_of
from tunnelkit.processes import wait_until

from . import cable
from .fleet import TIMEOUT
from .load import Load
from .loopback import gbit_of
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .packet_tunnels import BACKEND_PORT, Host, node_address, server_section, succeeds
from .routes import start_raw_backend

UPLINK_MBIT: int = 20
UPLINK_MS: int = 40
RELAYED: str = "by a server"
FLEET: int = 1000
SITE_SIZE: int = 4
CONVERSATIONS: int = 100


@dataclass(frozen=True)
class Worker:
    host: Host
    admin: AdminSocket

    def links(self) -> int:
        match = re.search(rb'^gotunnel_paths\{state="direct"\} (\d+)', self.admin.get("/metrics")[1], re.MULTILINE)
        return int(match[1]) if match else 0


def _start_daemon(site: Site, host: Host, role: str, name: str, keys: list[str]) -> AdminSocket:
    here = site.directory
    admin = AdminSocket(here / f"{name}.sock")
    lines = [f"{role}:", f"name: {name}", f"state_dir: {here}/{name}", f"admin: {{socket: {admin.path}}}", *keys]
    (here / f"{name}.yaml").write_text("\n  ".join(lines) + "\n")
    site.children.start(name, [*host, site.programs / f"gotunnel-{role}", "--config", here / f"{name}.yaml"])
    return admin


def _enrol(directory: Path, number: int) -> dict[str, str]:
    """Writes a token and returns its entry in a backup, which is much quicker than `join`. The key is an HKDF of the token."""
    secret = secrets.token_hex(32)
    path = directory / f"w{number}.token"
    path.touch(0o600)
    path.write_text(f"gt1_{number:08x}_{secret}")
    key = hmac.digest(hmac.digest(b"", secret.encode(), "sha256"), b"gotunnel/1 client token\x01", "sha256")
    return {"name": f"w{number}", "token": f"{number:08x}", "key": base64.b64encode(key).decode(),
            "since": "2026-01-01T00:00:00.000Z"}


def _start_server(site: Site, host: Host, workers: int) -> AdminSocket:
    here = site.directory
    admin = _start_daemon(site, host, "server", "c1", [f'addr: "{cable.FAR}:17000"', "tokens: []", server_section(here)])
    wait_until("the server has its node address", partial(node_address, admin), site.children)
    backup = {"workers": [_enrol(here, number) for number in range(workers)], "settings": "kubernetes: {direct_links: true}"}
    (here / "backup.json").write_text(json.dumps(backup))
    output_of([site.programs / "gotunnelctl", "enrolment", "import", "--socket", admin.path, here / "backup.json"])
    return admin


def _start_site(site: Site, router: Host, number: int, is_direct: bool = True) -> list[Worker]:
    """Its subnet is not a private one, so that other sites dial it."""
    workers = []
    for index, host in enumerate(cable.lay_site(site, router, f"198.18.{number}", SITE_SIZE), number * SITE_SIZE):
        keys = [f'server_addrs: ["{cable.FAR}:17000"]', f"token_file: {site.directory}/w{index}.token",
                f"kubernetes: {{node_network: true, direct_links: {json.dumps(is_direct)}}}"]
        workers.append(Worker(host, _start_daemon(site, host, "client", f"w{index}", keys)))
    for worker in workers:
        wait_until("a worker has its node address", partial(node_address, worker.admin), site.children, TIMEOUT)
    return workers


def _wait_for_links(site: Site, workers: list[Worker], count: int) -> None:
    wait_until("the workers have their direct links", lambda: all(worker.links() >= count for worker in workers),
               site.children, TIMEOUT, pause=0.5)


def _raise_neighbours(site: Site) -> dict[str, tuple[Load, str]]:
    uplink = cable.lay(site, 0, UPLINK_MBIT * UPLINK_MS * 150, UPLINK_MS, UPLINK_MBIT)
    output_of([*uplink.far, "ip", "route", "add", "default", "dev", "cable", "congctl", site.congestion_control])
    _start_server(site, uplink.far, 2 * SITE_SIZE)
    sides = {}
    for number, name in enumerate((RELAYED, OURS)):
        sender, receiver, *_ = _start_site(site, uplink.near, number, is_direct=name == OURS)
        _wait_for_links(site, [sender], SITE_SIZE - 1 if name == OURS else 0)
        start_raw_backend(site.afterwards.enter_context(site.part()), f"0.0.0.0:{BACKEND_PORT}", receiver.host)
        address = node_address(receiver.admin)
        wait_until("the neighbour answers", partial(succeeds, [*sender.host, "ping", "-c1", "-W1", address]), site.children)
        sides[name] = (Load(site.load.program, sender.host), f"{address}:{BACKEND_PORT}")
    return sides


def _transfer(side: tuple[Load, str], seconds: float) -> dict[str, float]:
    load, target = side
    return {"neighbours_p50": load.run("pingpong", target, 2)["p50_us"] / 1e3,
            "neighbours_mbit": gbit_of(load.run("pump", target, "up", 1, seconds)) * 1e3}


def _count(outer: Site, seconds: float) -> dict[str, float]:
    with outer.part() as site:
        hub, = cable.lay_lan(site, 1)
        server = _start_server(site, hub, FLEET)
        workers = [worker for number in range(FLEET // SITE_SIZE) for worker in _start_site(site, hub, number)]

        def sample(key: str) -> dict[str, float]:
            time.sleep(seconds)
            return {f"sites_{key}_links": sum(worker.links() for worker in workers) / 2,
                    f"sites_{key}_introductions": server.counter("gotunnel_introductions")}

        _wait_for_links(site, workers, SITE_SIZE - 1)
        idle = sample("idle")
        for one, other in zip(workers[:CONVERSATIONS], workers[-CONVERSATIONS:], strict=True):
            output_of([*one.host, "ping", "-A", "-c5", "-w30", node_address(other.admin)])
        _wait_for_links(site, workers[:CONVERSATIONS], SITE_SIZE)
        return idle | sample("talking")


def _fleet_obstacle() -> str:
    """All namespaces share one ARP table."""
    limit = Path("/proc/sys/net/ipv4/neigh/default/gc_thresh3")
    needed = 4 * SITE_SIZE * FLEET
    is_too_low = limit.exists() and int(limit.read_text()) < needed
    return cable.obstacle() or (f"needs 'sysctl -w net.ipv4.neigh.default.gc_thresh3={needed}'" if is_too_low else "")


NEIGHBOURS: Stage = Stage(f"neighbours, uplink of {UPLINK_MBIT} Mbit/s and {UPLINK_MS} ms", (RELAYED, OURS), (OURS, RELAYED), (
    Measure("neighbours", "two workers of one site, without and with direct links", (
        Figure("neighbours_mbit", "one transfer", "Mbit/s", more_is_better=True, digits=1),
        Figure("neighbours_p50", "round trip, p50", "ms", digits=2)), _transfer, cable.obstacle),
), _raise_neighbours, short=Pace(3, 5.0), long=Pace(5, 10.0))

SITES: Stage = Stage(f"{FLEET} workers in sites of {SITE_SIZE}", (OURS,), None, (
    Measure(f"sites-{FLEET}", "the direct links and introductions of a fleet of real clients", (
        Figure("sites_idle_links", "idle", "links"),
        Figure("sites_idle_introductions", "  introductions", "entries"),
        Figure("sites_talking_links", f"{CONVERSATIONS} other pairs talk", "links"),
        Figure("sites_talking_introductions", "  introductions", "entries")), _count, _fleet_obstacle),
), lambda site: {OURS: site}, short=Pace(1, 3.0), long=Pace(1, 10.0))
