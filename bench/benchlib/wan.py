"""What kubectl and a kubelet feel over a long link: HTTPS directly, through two HAProxy, and through gotunnel."""

import os
import statistics
import time
from functools import partial

from tunnelkit.network import LOOPBACK, make_certificate
from tunnelkit.plan import Forward
from tunnelkit.processes import wait_until

from . import cable, haproxy
from .curl import Curl, transfers
from .measure import NONE, OURS, THEIRS, Figure, Measure, Pace, Site, Stage
from .programs import find_program
from .routes import start_tunnel

FILES = {"small": 1_000, "1mb": 1_000_000, "30mb": 30_000_000}
DOWNLOADS = 8
HEAD_START_SECONDS = 1.0
REQUESTS_PER_SECOND = 5


def _start_web_server(site: Site, port: int, within: tuple[str, ...]) -> None:
    certificate, key = make_certificate(site.directory, "web")
    for name, size in FILES.items():
        (site.directory / name).write_bytes(os.urandom(size))
    temporary = "".join(f"{kind}_temp_path temporary;" for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
    configuration = site.directory / "nginx.conf"
    configuration.write_text(f"""
        daemon off; master_process off; pid nginx.pid; events {{}}
        http {{
            access_log off; {temporary}
            server {{
                listen {port} ssl; root {site.directory};
                ssl_protocols TLSv1.3; ssl_ecdh_curve X25519; ssl_certificate {certificate}; ssl_certificate_key {key};
            }}
        }}""")
    command = [find_program("nginx"), "-p", site.directory, "-c", configuration, "-e", "stderr"]
    site.children.start("backend-web", [*within, *command])


def _start_sides(site: Site, round_trip_ms: int, loss_percent: float) -> dict[str, Curl]:
    queue_bytes = cable.QUEUE_BYTES * round_trip_ms // cable.ROUND_TRIP_MS
    ends = cable.lay(site, loss_percent, queue_bytes, round_trip_ms)
    # The namespaces are new, so every port is free.
    web, server, forward = 6443, 17000, 16443
    _start_web_server(site, web, ends.far)
    start_tunnel(site, f"{cable.FAR}:{server}", [Forward("web", web, forward)], server_within=ends.far, client_within=ends.near)
    (front,), _ = haproxy.start_pair(site, [web], ends)
    addresses = {NONE: f"{cable.FAR}:{web}", THEIRS: f"{LOOPBACK}:{front}", OURS: f"{LOOPBACK}:{forward}"}
    # Without the curve, this machine's OpenSSL policy could add a round trip to every handshake.
    sides = {side: Curl(address, ends.near, ("--curves", "X25519")) for side, address in addresses.items()}
    for side, curl in sides.items():
        wait_until(f"the web server answers ({side})", partial(curl.answers, "/small"), site.children)
    return sides


def _stage(name: str, round_trip_ms: int, loss_percent: float) -> Stage:
    def request(curl: Curl, _: float) -> dict[str, float]:
        return {f"{name}_request": statistics.median(curl.get("/small")[0].seconds for _ in range(3)) * 1e3}

    def short_list(curl: Curl, _: float) -> dict[str, float]:
        return {f"{name}_1mb": curl.get("/1mb")[0].seconds * 1e3}

    def long_list(curl: Curl, seconds: float) -> dict[str, float]:
        (transfer,) = curl.get_for(seconds, "/30mb")
        return {f"{name}_30mb": transfer.size * 8 / 1e6 / transfer.seconds}

    def downloads(curl: Curl, seconds: float) -> dict[str, float]:
        count = max(3, int((seconds - HEAD_START_SECONDS) * REQUESTS_PER_SECOND) // 2)
        with curl.started(f"/30mb?[1-{DOWNLOADS}]", "--parallel", "--parallel-immediate", "--max-time", str(seconds)) as bulk:
            time.sleep(HEAD_START_SECONDS)
            # The first request opens the connection.
            _, *beside = curl.get(f"/small?[0-{count}]", "--rate", f"{REQUESTS_PER_SECOND}/s")
            size = sum(transfer.size for transfer in transfers(bulk, may_time_out=True))
        return {f"{name}_eight": size * 8 / 1e6 / seconds,
                f"{name}_beside": statistics.median(transfer.seconds for transfer in beside) * 1e3}

    measures = (
        Measure(f"{name}-request", "a small HTTPS request on a new connection",
                (Figure(f"{name}_request", "new HTTPS request", "ms"),), request, cable.obstacle),
        Measure(f"{name}-1mb", "a list of 1 MB on a new connection",
                (Figure(f"{name}_1mb", "1 MB list", "ms"),), short_list, cable.obstacle),
        Measure(f"{name}-30mb", "a list of 30 MB on a new connection, cut off at the end of the run",
                (Figure(f"{name}_30mb", "30 MB list", "Mbit/s", more_is_better=True, digits=1),), long_list, cable.obstacle),
        Measure(f"{name}-downloads", f"{DOWNLOADS} downloads at once, and small requests on a kept connection beside them", (
            Figure(f"{name}_eight", f"{DOWNLOADS} downloads", "Mbit/s", more_is_better=True, digits=1),
            Figure(f"{name}_beside", "  request beside them, p50", "ms"),
        ), downloads, cable.obstacle),
    )
    return Stage(f"HTTPS, {round_trip_ms} ms, {cable.MBIT} Mbit/s, {loss_percent:g} % loss", (NONE, THEIRS, OURS), (OURS, THEIRS),
                 measures, partial(_start_sides, round_trip_ms=round_trip_ms, loss_percent=loss_percent),
                 short=Pace(3, 5.0), long=Pace(7, 60.0))


CLEAN = _stage("wan", 80, 0)
LOSSY = _stage("wanloss", 40, 0.5)
