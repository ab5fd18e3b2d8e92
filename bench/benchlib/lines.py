"""Two lines at the extremes: a slow one behind a proxy, and a long and fast one."""

import shutil
import subprocess
import time
from collections.abc import Callable
from functools import partial

from tunnelkit.network import LOOPBACK, free_ports
from tunnelkit.plan import Forward
from tunnelkit.processes import wait_until

from . import cable
from .load import Load, started
from .loopback import gbit_of
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .routes import start_raw_backend, start_tunnel

PLAIN, UNPROXIED = "plain TCP", "no proxy"
UNPRIVILEGED: str = "no capability"
DEFAULT_BUFFERS: tuple[int, int] = (4 << 20, 6 << 20)
"""The maxima of tcp_wmem and tcp_rmem on Debian 12 and 13."""
PROXY_PORT = 3128
HEAD_START_SECONDS = 10
"""Long enough for a stream's window, and with it an unbounded queue, to grow."""


def _start_tunnel(site: Site, ends: cable.Network, proxy: str = "none", launcher: tuple[str, ...] = ()) -> tuple[str, str]:
    """Returns where the near end reaches the backend: through the tunnel, and past it."""
    backend, server, forward = free_ports(3)
    start_raw_backend(site, f"0.0.0.0:{backend}", ends.far)
    start_tunnel(site, f"{cable.FAR}:{server}", [Forward("raw", backend, forward)], client_options=[f"proxy: {proxy}"],
                 server_within=ends.far + launcher, client_within=ends.near + launcher)
    return f"{LOOPBACK}:{forward}", f"{cable.FAR}:{backend}"


def _start_squid(site: Site, within: tuple[str, ...]) -> str:
    """Returns its address."""
    (path := site.directory / "squid.conf").write_text(
        f"http_port {LOOPBACK}:{PROXY_PORT}\nhttp_access allow all\npid_filename none\ncache deny all\ncache_mem 0\n"
        f"pinger_enable off\nvisible_hostname proxy\nnetdb_filename none\ndns_nameservers {LOOPBACK}\n"
        "cache_log /dev/null\naccess_log none\nshutdown_lifetime 0 seconds\n")
    # With mounts of its own, its shared memory goes when it does.
    script = f"mount -t tmpfs tmpfs /dev/shm && exec squid -N -d 1 -f {path}"
    site.children.start("squid", [*within, "unshare", "--mount", "sh", "-c", script])
    wait_until("Squid listens", lambda: bool(subprocess.check_output([*within, "ss", "-Hltn", f"sport = :{PROXY_PORT}"])),
               site.children)
    return f"{LOOPBACK}:{PROXY_PORT}"


def _connect_beside_upload(outer: Site, is_proxied: bool, seconds: float) -> dict[str, float]:
    """Each run has a line of its own, because the upload's buffers would take a minute to drain."""
    with outer.part() as site:
        ends = cable.lay(site, 0, queue_bytes=25_000, round_trip_ms=40, mbit=1)
        tunnel, _ = _start_tunnel(site, ends, _start_squid(site, ends.near) if is_proxied else "none")
        load = Load(site.load.program, ends.near)
        with started(load.command("pump", tunnel, "up", 1, 3_600)):
            time.sleep(HEAD_START_SECONDS)
            result = load.run("connect", tunnel, 1, seconds)
    return {"proxied_p50": result["p50_us"] / 1e3, "proxied_p99": result["p99_us"] / 1e3}


def limit_buffers(ends: cable.Network, buffers: tuple[int, int] = DEFAULT_BUFFERS) -> None:
    for end in (ends.near, ends.far):
        subprocess.run([*end, "sysctl", "-qw", f"net.ipv4.tcp_wmem=4096 16384 {buffers[0]}",
                        f"net.ipv4.tcp_rmem=4096 131072 {buffers[1]}"], check=True)


def _download(outer: Site, side: str, count: int, buffers: tuple[int, int], seconds: float) -> float:
    """In Mbit/s. Each run has a new link, so that all sides begin with slow start."""
    with outer.part() as site:
        ends = cable.lay(site, 0, queue_bytes=12_500_000, round_trip_ms=200, mbit=500)
        limit_buffers(ends, buffers)
        launcher = ("setpriv", "--bounding-set=-net_admin", "--inh-caps=-net_admin") if side == UNPRIVILEGED else ()
        tunnel, bypass = _start_tunnel(site, ends, launcher=launcher)
        result = Load(site.load.program, ends.near).run("pump", bypass if side == PLAIN else tunnel, "down", count, seconds)
    return gbit_of(result) * 1e3


def _long(name: str, key: str, label: str, count: int, buffers: tuple[int, int] = DEFAULT_BUFFERS) -> Measure:
    return Measure(name, f"{label}, over a long and fast path, beside plain TCP",
                   (Figure(key, label, "Mbit/s", more_is_better=True),),
                   lambda side, seconds: {key: side(count, buffers, seconds)}, cable.obstacle)


def _run(side: Callable[[float], dict[str, float]], seconds: float) -> dict[str, float]:
    return side(seconds)


PROXIED = Stage("40 ms, 1 Mbit/s, behind Squid", (UNPROXIED, OURS), (OURS, UNPROXIED), (
    Measure("proxied-connect", "new connections beside an upload, through a proxy in front of a slow line", (
        Figure("proxied_p50", "new connection beside an upload, p50", "ms"),
        Figure("proxied_p99", "  p99", "ms"),
    ), _run, lambda: cable.obstacle() or ("" if shutil.which("squid") else "needs squid")),
), lambda site: {side: partial(_connect_beside_upload, site, side == OURS) for side in (UNPROXIED, OURS)},
    short=Pace(1, 15.0), long=Pace(5, 30.0))
LONG = Stage("200 ms, 500 Mbit/s", (PLAIN, UNPRIVILEGED, OURS), (OURS, PLAIN), (
    _long("long-bulk", "long_mbit", "1 download", 1),
    _long("long-eight", "long8_mbit", "8 downloads", 8),
    _long("long-tuned", "long_tuned_mbit", "1 download, buffers of 64 MiB", 1, (64 << 20, 64 << 20)),
), lambda site: {side: partial(_download, site, side) for side in (PLAIN, UNPRIVILEGED, OURS)},
    short=Pace(1, 30.0), long=Pace(5, 60.0))
