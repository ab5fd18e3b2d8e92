"""A large list from a real kube-apiserver on loopback: directly, through two HAProxy, and through gotunnel."""

from dataclasses import dataclass, replace

from tunnelkit.kubeapi import NODES
from tunnelkit.network import free_ports

from . import apiserver
from .curl import Curl
from .measure import NONE, OURS, THEIRS, Figure, Measure, Pace, Site, Stage
from .routes import STARTERS, Route, start_backends

NODE_COUNT = 2000
LISTS = 3


@dataclass(frozen=True)
class Side:
    route: Route
    curl: Curl


def _start_sides(site: Site) -> dict[str, Side]:
    backends = start_backends(site)
    (port,) = free_ports(1)
    apiserver.start_kubernetes(site.directory, site.children, port)
    api = apiserver.API(site.directory, port)
    for index in range(NODE_COUNT):
        api.request(NODES, apiserver.node(index))
    routes = {side: start(site, replace(backends, raw=port)) for side, start in STARTERS.items()}
    header = ("--header", f"Authorization: Bearer {apiserver.TOKEN}")
    return {side: Side(route, Curl(route.raw, options=header)) for side, route in routes.items()}


def _run(side: Side, _: float) -> dict[str, float]:
    before = side.route.cpu_seconds()
    seconds = sum(side.curl.get(NODES)[0].seconds for _ in range(LISTS))
    return {"list_ms": seconds / LISTS * 1e3, "list_cpu": (side.route.cpu_seconds() - before) / LISTS * 1e3}


def _obstacle() -> str:
    return "" if apiserver.APISERVER.exists() and apiserver.ETCD.exists() else "needs 'cluster/lab/setup'"


STAGE = Stage("kube-apiserver", (NONE, THEIRS, OURS), (OURS, THEIRS), (
    Measure("apiserver-list", f"a list of {NODE_COUNT} Nodes as JSON from a real kube-apiserver", (
        Figure("list_ms", f"list of {NODE_COUNT} Nodes", "ms"),
        Figure("list_cpu", "  CPU of both relays", "ms"),
    ), _run, _obstacle),
), _start_sides, short=Pace(3, 0), long=Pace(7, 0))
