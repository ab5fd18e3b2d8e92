"""Throughput, latency and new connections on loopback: direct, two HAProxy, gotunnel."""

import time
from dataclasses import replace

from . import web
from .measure import NONE, OURS, THEIRS, Figure, Measure, Site, Stage
from .routes import STARTERS, Route, start_backends

GB = 1e9
HEAD_START_SECONDS = 0.5
"""How long bulk data flows before the pings beside it begin."""


def raise_on(site: Site) -> dict[str, Route]:
    """All relays are started before the first measurement and stay up: an idle relay costs next to nothing."""
    backends = start_backends(site)
    routes = {side: start(site, backends) for side, start in STARTERS.items()}
    twin = STARTERS[OURS](site.afterwards.enter_context(site.part()), backends)
    return routes | {OURS: replace(routes[OURS], twin=twin.raw)}


def gbit_of(result: dict) -> float:
    """The throughput that `load` has measured."""
    return result["bytes"] * 8 / GB / result["seconds"]


def ping_beside_bulk(route: Route, seconds: float, rate: int | None = None, through: str = "") -> tuple[dict, dict]:
    """Pings on one connection, `rate` a second or without a pause, while another uploads. Returns both results, pings first.

    `through` is where the pings go, if not the way of the upload.
    """
    pings = ("steady", through or route.raw, rate) if rate else ("pingpong", through or route.raw)
    duration = seconds + 2 * HEAD_START_SECONDS
    with route.load.started("pump", route.raw, "up", 1, duration) as pump:
        time.sleep(HEAD_START_SECONDS)
        return route.load.run(*pings, seconds), route.load.result_of(pump)


def _bulk(direction: str, streams: int) -> Measure:
    key = f"{direction}{streams}"
    label = f"bulk {direction}, {streams} stream{'s' if streams > 1 else ''}"

    def run(route: Route, seconds: float) -> dict[str, float]:
        before = route.cpu_seconds()
        result = route.load.run("pump", route.raw, direction, streams, seconds)
        spent = route.cpu_seconds() - before
        return {f"{key}_gbit": gbit_of(result), f"{key}_cpu": spent / (result["bytes"] / GB)}

    return Measure(f"bulk-{direction}-{streams}", f"{label}: throughput, and CPU time of both relays", (
        Figure(f"{key}_gbit", label, "Gbit/s", more_is_better=True, digits=2),
        Figure(f"{key}_cpu", "  CPU of both relays", "s/GB", digits=2),
    ), run)


def _run_pingpong(route: Route, seconds: float) -> dict[str, float]:
    result = route.load.run("pingpong", route.raw, seconds)
    return {"ping_p50": result["p50_us"], "ping_p99": result["p99_us"], "ping_p999": result["p999_us"]}


def _run_beside_bulk(route: Route, seconds: float) -> dict[str, float]:
    ping, _ = ping_beside_bulk(route, seconds)
    # Bulk gives way to pings, so it is measured by itself, with pings from its first byte to its last.
    with route.load.started("pingpong", route.raw, seconds + HEAD_START_SECONDS) as pings:
        bulk = route.load.run("pump", route.raw, "up", 1, seconds)
        route.load.result_of(pings)
    return {"beside_p50": ping["p50_us"], "beside_p99": ping["p99_us"], "beside_p999": ping["p999_us"],
            "beside_gbit": gbit_of(bulk)}


def _run_apart(route: Route, seconds: float) -> dict[str, float]:
    ping, _ = ping_beside_bulk(route, seconds, through=route.twin)
    return {"apart_p50": ping["p50_us"], "apart_p99": ping["p99_us"]}


def _steady(rate: int) -> Measure:
    key = f"steady{rate}"

    def run(route: Route, seconds: float) -> dict[str, float]:
        ping, _ = ping_beside_bulk(route, seconds, rate)
        return {f"{key}_p50": ping["p50_us"], f"{key}_p99": ping["p99_us"]}

    return Measure(f"steady-{rate}", f"{rate} round trips a second beside an upload, timed from when due", (
        Figure(f"{key}_p50", f"{rate} pings/s beside bulk, p50", "us"),
        Figure(f"{key}_p99", "  p99", "us"),
    ), run)


def _connect(at_once: int, name: str) -> Measure:
    key = name.replace("-", "")

    def run(route: Route, seconds: float) -> dict[str, float]:
        result = route.load.run("connect", route.raw, at_once, seconds)
        return {f"{key}_rate": result["count"] / result["seconds"], f"{key}_p99": result["p99_us"] / 1e3}

    return Measure(name, f"new connections, {at_once} at once: connect, one byte there and back, close", (
        Figure(f"{key}_rate", f"new connections, {at_once} at once", "1/s", more_is_better=True),
        Figure(f"{key}_p99", "  p99", "ms", digits=2),
    ), run)


STAGE = Stage("loopback", (NONE, THEIRS, OURS), (OURS, THEIRS), (
    _bulk("up", 1),
    _bulk("down", 1),
    _bulk("up", 8),
    _bulk("down", 8),
    Measure("pingpong", "round trips of one byte, and what the relays add to them", (
        Figure("ping_p50", "1-byte round trip, p50", "us"),
        Figure("ping_p99", "  p99", "us"),
        Figure("ping_p999", "  p99.9", "us"),
        Figure("ping_added_p50", "  added over direct, p50", "us", added_to="ping_p50"),
        Figure("ping_added_p99", "  added over direct, p99", "us", added_to="ping_p99"),
    ), _run_pingpong),
    web.keep_alive(64),
    _connect(16, "connect"),
    _connect(64, "connect-64"),
    Measure("beside-bulk", "round trips of one byte while another connection uploads", (
        Figure("beside_p50", "round trip beside bulk, p50", "us"),
        Figure("beside_p99", "  p99", "us"),
        Figure("beside_p999", "  p99.9", "us"),
        Figure("beside_gbit", "  the bulk meanwhile", "Gbit/s", more_is_better=True, digits=2),
    ), _run_beside_bulk),
    Measure("apart", "as beside-bulk, but gotunnel has a second tunnel for the pings", (
        Figure("apart_p50", "pings in a 2nd gotunnel, p50", "us"),
        Figure("apart_p99", "  p99", "us"),
    ), _run_apart),
    _steady(500),
    _bulk("up", 64),
    _bulk("down", 64),
    web.keep_alive(1),
    web.keep_alive(512),
), raise_on, tries=3)
