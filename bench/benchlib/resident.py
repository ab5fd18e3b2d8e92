"""The memory of the relay on the worker's side, beside HAProxy's."""

import subprocess
import time
from pathlib import Path

from .measure import OURS, THEIRS, Figure, Measure, Pace, Site, Stage
from .routes import STARTERS, Route, start_backends


def memory_mib(process: "subprocess.Popen[bytes]", field: str) -> float:
    """A field of /proc/PID/status, such as VmRSS."""
    status = Path(f"/proc/{process.pid}/status").read_text()
    return int(status.split(f"{field}:")[1].split()[0]) / 1024


def _start_sides(site: Site) -> dict[str, Route]:
    backends = start_backends(site)
    return {side: STARTERS[side](site, backends) for side in (THEIRS, OURS)}


def _run(route: Route, seconds: float) -> dict[str, float]:
    route.load.run("pingpong", route.raw, seconds)
    time.sleep(seconds)
    return {"resident_total": memory_mib(route.relays[0], "VmRSS"), "resident_anonymous": memory_mib(route.relays[0], "RssAnon")}


STAGE = Stage("memory on the worker", (THEIRS, OURS), (OURS, THEIRS), (
    Measure("resident", "resident memory of the relay on the worker's side, after one connection", (
        Figure("resident_total", "resident", "MiB", digits=1),
        Figure("resident_anonymous", "  of that not from files", "MiB", digits=1),
    ), _run),
), _start_sides, short=Pace(1, 0.5), long=Pace(3, 2.0))
