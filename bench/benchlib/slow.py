"""Bulk data and pings over a slow cable, with and without loss: gotunnel beside plain TCP."""

from functools import partial

from tunnelkit.network import LOOPBACK, free_ports
from tunnelkit.plan import Forward

from . import cable
from .load import Load
from .loopback import HEAD_START_SECONDS, gbit_of, ping_beside_bulk
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .routes import Route, start_raw_backend, start_tunnel

PLAIN = "plain TCP"


def _raise_on(site: Site, loss_percent: float, queue_bytes: int = cable.QUEUE_BYTES) -> dict[str, Route]:
    """The load and the client are at the near end, the server and the backend at the far one."""
    ends = cable.lay(site, loss_percent, queue_bytes)
    backend, server, forward = free_ports(3)
    start_raw_backend(site, f"0.0.0.0:{backend}", ends.far)
    tunnel = start_tunnel(site, f"{cable.FAR}:{server}", [Forward("raw", backend, forward)],
                          server_within=ends.far, client_within=ends.near)
    load = Load(site.load.program, ends.near)
    bypass = f"{cable.FAR}:{backend}"
    return {PLAIN: Route(load, bypass, bypass=bypass),
            OURS: Route(load, f"{LOOPBACK}:{forward}", relays=[tunnel.client, tunnel.server], bypass=bypass)}


def _bulk(name: str, direction: str) -> Measure:
    key = f"{name}_{direction}"

    def run(route: Route, seconds: float) -> dict[str, float]:
        return {key: gbit_of(route.load.run("pump", route.raw, direction, 1, seconds)) * 1e3}

    return Measure(f"{name}-bulk-{direction}", f"bulk {direction}, one stream beside one plain TCP connection",
                   (Figure(key, f"bulk {direction}, 1 stream", "Mbit/s", more_is_better=True, digits=1),), run, cable.obstacle)


def _run_pingpong(route: Route, seconds: float) -> dict[str, float]:
    result = route.load.run("pingpong", route.raw, seconds)
    return {"slow_ping_p50": result["p50_us"] / 1e3, "slow_ping_p99": result["p99_us"] / 1e3}


def _beside_bulk(name: str) -> Measure:
    def run(route: Route, seconds: float) -> dict[str, float]:
        if route.relays:
            ping, bulk = ping_beside_bulk(route, seconds)
        else:
            ping = bulk = route.load.run("cells", route.raw, HEAD_START_SECONDS, seconds)
        return {f"{name}_beside_p50": ping["p50_us"] / 1e3, f"{name}_beside_p99": ping["p99_us"] / 1e3,
                f"{name}_beside_mbit": gbit_of(bulk) * 1e3}

    return Measure(f"{name}-beside-bulk", "round trips beside bulk, beside those inside one plain TCP connection with bulk", (
        Figure(f"{name}_beside_p50", "round trip beside bulk, p50", "ms", digits=1),
        Figure(f"{name}_beside_p99", "  p99", "ms", digits=1),
        Figure(f"{name}_beside_mbit", "  the bulk meanwhile", "Mbit/s", more_is_better=True, digits=1),
    ), run, cable.obstacle)


def _run_shared(route: Route, seconds: float) -> dict[str, float]:
    with route.load.started("pump", route.bypass, "up", 1, seconds) as rival:
        own = gbit_of(route.load.run("pump", route.raw, "up", 1, seconds))
        return {"shared_percent": 100 * own / (own + gbit_of(route.load.result_of(rival)))}


def _stage(name: str, loss_percent: float, seconds: float, *more: Measure) -> Stage:
    title = f"{cable.ROUND_TRIP_MS} ms, {cable.MBIT} Mbit/s, {loss_percent:g} % loss"
    measures = (*more, _beside_bulk(name), _bulk(name, "up"), _bulk(name, "down"))
    return Stage(title, (PLAIN, OURS), (OURS, PLAIN), measures, partial(_raise_on, loss_percent=loss_percent),
                 short=Pace(3, seconds), long=Pace(10, 30.0))


SLOW = _stage("slow", 0, 4.0, Measure("slow-pingpong", "round trips of one byte while the link carries nothing else", (
    Figure("slow_ping_p50", "1-byte round trip, p50", "ms", digits=2),
    Figure("slow_ping_p99", "  p99", "ms", digits=2),
), _run_pingpong, cable.obstacle))
# A lost packet is a rare thing: short runs differ by luck alone.
LOSSY = _stage("lossy", 1, 8.0)
DEEP_QUEUE = Stage(f"{cable.ROUND_TRIP_MS} ms, {cable.MBIT} Mbit/s, queue 4 MB", (PLAIN, OURS), (OURS, PLAIN),
                   (_beside_bulk("deep"),), partial(_raise_on, loss_percent=0, queue_bytes=4_000_000),
                   short=Pace(3, 6.0), long=Pace(5, 30.0))
SHARED = Stage(f"{cable.ROUND_TRIP_MS} ms, {cable.MBIT} Mbit/s, shared", (PLAIN, OURS), (OURS, PLAIN), (
    Measure("shared-bulk", "an upload's share of a link that a plain TCP connection fills as well",
            (Figure("shared_percent", "share beside plain TCP", "%", more_is_better=True),), _run_shared, cable.obstacle),
), partial(_raise_on, loss_percent=0), short=Pace(3, 8.0), long=Pace(10, 30.0))
