"""What pods get on a long line that loses packets: downloads inside VXLAN, and requests and a call beside them."""

import time
from dataclasses import dataclass
from functools import partial

from . import cable
from .load import Load
from .loopback import gbit_of
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .overlay import STARTERS, WIREGUARD, add_vxlan, wait_for_pod
from .packet_tunnels import BACKEND_PORT, obstacle
from .routes import start_raw_backend

MBIT, ROUND_TRIP_MS = 50, 40
QUEUE_BYTES: int = MBIT * 1_000_000 // 8 * ROUND_TRIP_MS // 1000 * 6 // 5
LOSS_PERCENTS: tuple[int, ...] = (0, 1, 3)
DOWNLOADS: int = 4
DATAGRAMS_PER_SECOND: int = 100
HEAD_START_SECONDS: float = 3.0
"""For the downloads to leave slow start, and for gotunnel to open its lane."""


@dataclass(frozen=True)
class Side:
    load: Load
    """On the worker."""
    backend: str
    """In the controller's pod."""


def _start_sides(site: Site, loss_percent: int) -> dict[str, Side]:
    ends = cable.lay(site, loss_percent, QUEUE_BYTES, ROUND_TRIP_MS, MBIT)
    start_raw_backend(site, f"0.0.0.0:{BACKEND_PORT}", ends.far)
    site.children.start("backend-call", Load(site.load.program, ends.far).command("echo", f"0.0.0.0:{BACKEND_PORT}"))
    sides = {}
    for number, name in enumerate((WIREGUARD, OURS)):
        pod, _ = add_vxlan(site, ends.hosts, STARTERS[name](site, ends), number)
        wait_for_pod(site, name, ends.near, pod)
        sides[name] = Side(Load(site.load.program, ends.near), f"{pod}:{BACKEND_PORT}")
    return sides


def _run(key: str, side: Side, seconds: float) -> dict[str, float]:
    load = side.load
    # The last second covers the handshakes of the requests' connections.
    with load.started("pump", side.backend, "down", DOWNLOADS, HEAD_START_SECONDS + seconds + 1) as downloading:
        time.sleep(HEAD_START_SECONDS)
        with (load.started("pingpong", side.backend, seconds) as inside,
              load.started("pingpong", f"{cable.FAR}:{BACKEND_PORT}", seconds) as outside):
            call = load.run("call", side.backend, DATAGRAMS_PER_SECOND, seconds)
            request, plain = load.result_of(inside), load.result_of(outside)
        downloads = load.result_of(downloading)
    return {
        f"{key}_mbit": gbit_of(downloads) * 1e3,
        f"{key}_request_p50": request["p50_us"] / 1e3, f"{key}_request_p99": request["p99_us"] / 1e3,
        f"{key}_plain_p50": plain["p50_us"] / 1e3, f"{key}_plain_p99": plain["p99_us"] / 1e3,
        f"{key}_to_plain": request["p50_us"] / plain["p50_us"],
        f"{key}_call_p99": call["p99_us"] / 1e3, f"{key}_call_lost": 100 * (1 - call["count"] / call["sent"]),
    }


def _stage(loss_percent: int) -> Stage:
    key = f"podloss{loss_percent}"
    about = f"{DOWNLOADS} downloads in VXLAN at {loss_percent} % loss, and requests and a call beside them"
    measure = Measure(f"podloss-{loss_percent}", about, (
        Figure(f"{key}_mbit", f"{DOWNLOADS} downloads", "Mbit/s", more_is_better=True, digits=1),
        Figure(f"{key}_request_p50", "request beside them, p50", "ms", digits=1),
        Figure(f"{key}_request_p99", "  p99", "ms"),
        Figure(f"{key}_plain_p50", "the same over plain TCP, p50", "ms", digits=1),
        Figure(f"{key}_plain_p99", "  p99", "ms"),
        Figure(f"{key}_to_plain", "request to plain TCP, p50", "times", digits=2),
        Figure(f"{key}_call_p99", "call beside them, p99", "ms"),
        Figure(f"{key}_call_lost", "  lost", "%", digits=1),
    ), partial(_run, key), obstacle)
    # One long run rather than several short ones: a p99 needs hundreds of requests, and there are 25 in a second at most.
    return Stage(f"pods, {ROUND_TRIP_MS} ms, {MBIT} Mbit/s, {loss_percent} % loss", (WIREGUARD, OURS), (OURS, WIREGUARD),
                 (measure,), partial(_start_sides, loss_percent=loss_percent), short=Pace(1, 22.0), long=Pace(5, 30.0))


STAGES: tuple[Stage, ...] = tuple(map(_stage, LOSS_PERCENTS))
