"""What a fleet's own messages cost when every worker talks to every other, as Cilium's health checks make them."""

import socket
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path

from tunnelkit.hosts import run
from tunnelkit.namespaces import network_namespace
from tunnelkit.processes import cpu_seconds

from . import cable
from .direct_links import start_servers
from .fleet import TIMEOUT
from .measure import Figure, Measure, Pace, Site, Stage

SIZES: dict[str, int] = {"10 workers": 10, "100 workers": 100}
EVENTS: dict[str, str] = {"meet": "all pairs begin to talk", "idle": "idling", "join": "a join", "flap": "a flap",
                          "revoke": "a revocation"}
ECHO_REQUEST: bytes = bytes.fromhex("0800f7ff00000000")
SETTLING_SECONDS: int = 45
"""The first four redials of a pair that cannot link take this long."""
FLAP_SECONDS: int = 10
"""An idle link times out in less."""


class Mesh:
    """Three controllers, and workers in a network each."""

    def __init__(self, site: Site, size: int, is_direct: bool) -> None:
        self.site = site
        self.network = cable.lay_lan(site, 4)
        self.router, *self.controllers = self.network.names
        self.server = start_servers(self.network, self.controllers, size + 1)
        if not is_direct:
            run(self.router, "nft table ip wall { chain forward { type filter hook forward priority 0 ; "
                "ip saddr 198.18.0.0/16 ip daddr 198.18.0.0/16 reject with tcp reset ; } ; }")
        self.workers: dict[str, str] = {}
        for _ in range(size):
            self._add_worker()

    def _add_worker(self) -> str:
        name = f"w{len(self.workers)}"
        self.network.host(name, f"198.18.{len(self.workers)}.2", self.router)
        worker = self.network.start(name)
        self.network.wait(f"{name} has its node address", worker.node_address, TIMEOUT)
        self.workers[name] = worker.node_address()
        return name

    def _probe_all(self, worker: str) -> None:
        """Two pings and their answers make a pair."""
        with network_namespace(worker), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP) as prober:
            for address in self.workers.values():
                for _ in range(2):
                    prober.sendto(ECHO_REQUEST, (address, 0))
                time.sleep(0.005)

    def meet(self) -> None:
        for worker in self.workers:
            self._probe_all(worker)
        time.sleep(SETTLING_SECONDS)

    def join(self) -> None:
        self._probe_all(self._add_worker())

    def flap(self) -> None:
        with self.network.cut("w1"):
            time.sleep(FLAP_SECONDS)

    def revoke(self) -> None:
        self.server.ctl("revoke", "w2")
        self.site.children.stop("w2")

    def _counters(self) -> dict[str, tuple[float, float]]:
        """For each machine but the revoked one: the kB that it has sent, with all headers, and its daemon's CPU seconds."""
        counters = {}
        for name in {*self.controllers, *self.workers} - {"w2"}:
            process = self.site.children.process(name)
            sent = Path(f"/proc/{process.pid}/net/dev").read_text().partition("eth0:")[2].split()[8]
            counters[name] = (int(sent) / 1e3, cpu_seconds(process))
        return counters

    def cost(self, event: Callable[[], None], seconds: float) -> tuple[float, float]:
        """The kB and CPU seconds of all machines, until the event is over and `seconds` have passed."""
        before, end = self._counters(), time.monotonic() + seconds
        event()
        time.sleep(max(0, end - time.monotonic()))
        after = self._counters()
        kilobytes, cpu = (sum(after[name][part] - before.get(name, (0, 0))[part] for name in after) for part in (0, 1))
        return kilobytes, cpu


def _run(kind: str, side: tuple[Site, int], seconds: float) -> dict[str, float]:
    outer, size = side
    figures: dict[str, float] = {}
    with outer.part() as site:
        mesh = Mesh(site, size, is_direct=kind == "direct")
        for name, event in zip(EVENTS, (mesh.meet, lambda: None, mesh.join, mesh.flap, mesh.revoke), strict=True):
            figures[f"mesh_{kind}_{name}_kb"], figures[f"mesh_{kind}_{name}_cpu"] = mesh.cost(event, seconds)
    return figures


def _measure(kind: str) -> Measure:
    figures = tuple(figure for name, label in EVENTS.items() for figure in (
        Figure(f"mesh_{kind}_{name}_kb", f"{kind}, {label}", "kB"), Figure(f"mesh_{kind}_{name}_cpu", "  CPU", "s", digits=2)))
    return Measure(f"mesh-{kind}", f"the control traffic of 10 and 100 workers, all of whose pairs are {kind}", figures,
                   partial(_run, kind), cable.obstacle)


STAGE: Stage = Stage("all pairs in use", tuple(SIZES), ("100 workers", "10 workers"), (_measure("relayed"), _measure("direct")),
                     lambda site: {name: (site, size) for name, size in SIZES.items()}, short=Pace(1, 15.0), long=Pace(3, 15.0))
