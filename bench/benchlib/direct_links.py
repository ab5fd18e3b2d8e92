"""Direct links between workers: what neighbours gain, and how many links a fleet keeps."""

import base64
import hmac
import json
import secrets
import time
from functools import partial
from pathlib import Path

from tunnelkit.commands import checked
from tunnelkit.hosts import run
from tunnelkit.machines import Machine
from tunnelkit.processes import wait_until

from . import cable
from .fleet import TIMEOUT
from .load import Load
from .loopback import gbit_of
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .packet_tunnels import BACKEND_PORT, succeeds
from .routes import start_raw_backend

UPLINK_MBIT: int = 20
UPLINK_MS: int = 40
RELAYED: str = "by a server"
FLEET: int = 1000
SITE_SIZE: int = 4
CONVERSATIONS: int = 100


def _links(worker: Machine) -> int:
    return int(worker.admin.counter('gotunnel_paths{state="direct"}'))


def _enrol(directory: Path, number: int) -> dict[str, str]:
    """Writes a token and returns its entry in a backup, which is much quicker than `join`. The key is an HKDF of the token."""
    secret = secrets.token_hex(32)
    path = directory / f"w{number}.token"
    path.touch(0o600)
    path.write_text(f"gt1_{number:08x}_{secret}")
    key = hmac.digest(hmac.digest(b"", secret.encode(), "sha256"), b"gotunnel/1 client token\x01", "sha256")
    return {"name": f"w{number}", "token": f"{number:08x}", "key": base64.b64encode(key).decode(),
            "since": "2026-01-01T00:00:00.000Z"}


def start_servers(network: cable.Network, names: list[str], workers: int) -> Machine:
    """Enrols w0 and the following workers, and returns the first server."""
    here = network.directory
    network.plan_cluster(names, [])
    server, *_ = [network.start(name) for name in names]
    network.wait("the server has its node address", server.node_address)
    backup = {"workers": [_enrol(here, number) for number in range(workers)], "settings": "kubernetes: {direct_links: true}"}
    (here / "backup.json").write_text(json.dumps(backup))
    checked(server.attempt("enrolment", "import", here / "backup.json"))
    return server


def _start_site(site: Site, network: cable.Network, number: int, is_direct: bool = True) -> list[Machine]:
    """Behind the network's last host. Its subnet is not a private one, so that other sites dial it."""
    workers = []
    for index in range(SITE_SIZE):
        name = f"w{number * SITE_SIZE + index}"
        network.host(name, f"198.18.{number}.{index + 2}", network.names[-1])
        run(name, f"ip route replace default via 198.18.{number}.1 congctl {site.congestion_control}")
        workers.append(network.start(name, f"node_network: true, direct_links: {json.dumps(is_direct)}"))
    for worker in workers:
        network.wait("a worker has its node address", worker.node_address, TIMEOUT)
    return workers


def _wait_for_links(site: Site, workers: list[Machine], count: int) -> None:
    wait_until("the workers have their direct links", lambda: all(_links(worker) >= count for worker in workers),
               site.children, TIMEOUT, pause=0.5)


def _raise_neighbours(site: Site) -> dict[str, tuple[Load, str]]:
    uplink = cable.lay(site, 0, UPLINK_MBIT * UPLINK_MS * 150, UPLINK_MS, UPLINK_MBIT)
    run(uplink.names[0], f"ip route add default dev cable congctl {site.congestion_control}")
    start_servers(uplink, uplink.names[:1], 2 * SITE_SIZE)
    sides = {}
    for number, name in enumerate((RELAYED, OURS)):
        sender, receiver, *_ = _start_site(site, uplink, number, is_direct=name == OURS)
        _wait_for_links(site, [sender], SITE_SIZE - 1 if name == OURS else 0)
        start_raw_backend(site.afterwards.enter_context(site.part()), f"0.0.0.0:{BACKEND_PORT}", tuple(receiver.launcher))
        address = receiver.node_address()
        uplink.wait("the neighbour answers", partial(succeeds, [*sender.launcher, "ping", "-c1", "-W1", address]))
        sides[name] = (Load(site.load.program, tuple(sender.launcher)), f"{address}:{BACKEND_PORT}")
    return sides


def _transfer(side: tuple[Load, str], seconds: float) -> dict[str, float]:
    load, target = side
    return {"neighbours_p50": load.run("pingpong", target, 2)["p50_us"] / 1e3,
            "neighbours_mbit": gbit_of(load.run("pump", target, "up", 1, seconds)) * 1e3}


def _count(outer: Site, seconds: float) -> dict[str, float]:
    with outer.part() as site:
        network = cable.lay_lan(site, 1)
        server = start_servers(network, network.names, FLEET)
        workers = [worker for number in range(FLEET // SITE_SIZE) for worker in _start_site(site, network, number)]

        def sample(key: str) -> dict[str, float]:
            time.sleep(seconds)
            return {f"sites_{key}_links": sum(map(_links, workers)) / 2,
                    f"sites_{key}_introductions": server.admin.counter("gotunnel_introductions")}

        _wait_for_links(site, workers, SITE_SIZE - 1)
        idle = sample("idle")
        for one, other in zip(workers[:CONVERSATIONS], workers[-CONVERSATIONS:], strict=True):
            run(one.name, f"ping -A -c5 -w30 {other.node_address()}")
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
