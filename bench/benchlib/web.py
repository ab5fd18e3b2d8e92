"""HTTP on connections that stay open."""

import re
import signal
import time

from .load import PATIENCE_SECONDS, Void, output_of, started
from .measure import Figure, Measure
from .nginx import WebServer
from .programs import find_program
from .routes import Route

GATHER_SECONDS = 20
"""In which all connections have to reach the web server, and each request has to be answered."""


def keep_alive(connections: int) -> Measure:
    """Small requests by wrk.

    The rate is what nginx counts from when all connections have reached it: making them is not in it. wrk's latencies
    have the first request of each connection in them, which waits for a TLS handshake at HAProxy; the 99th percentile is
    told only where these are too few to matter.
    """
    key = f"http{connections}"
    figures = [Figure(f"{key}_rate", f"HTTP, {connections} keep-alive", "req/s", more_is_better=True)]
    figures.append(Figure(f"{key}_cpu", "  CPU of both relays", "us/req"))
    if connections <= 64:
        figures.append(Figure(f"{key}_p99", "  p99", "ms", digits=2))

    def run(route: Route, seconds: float) -> dict[str, float]:
        command = [find_program("wrk"), "--threads", 1, "--connections", connections, "--latency", "--timeout", f"{GATHER_SECONDS}s",
                   "--duration", f"{PATIENCE_SECONDS}s", f"http://{route.web}/"]
        with started(command) as wrk:
            _wait_for(connections, route.web_server)
            began, before, cpu = time.monotonic(), route.web_server.requests(), route.cpu_seconds()
            time.sleep(seconds)
            count = route.web_server.requests() - before
            rate, cost = count / (time.monotonic() - began), (route.cpu_seconds() - cpu) / max(count, 1) * 1e6
            # wrk ends in order, and says what it has seen.
            wrk.send_signal(signal.SIGINT)
            return {f"{key}_rate": rate, f"{key}_cpu": cost, f"{key}_p99": _p99_milliseconds(output_of(wrk))}

    return Measure(f"http-{connections}", f"small HTTP requests on {connections} connections that stay open", tuple(figures), run)


def _wait_for(connections: int, server: WebServer):
    deadline = time.monotonic() + GATHER_SECONDS
    while server.connections() < connections:
        if time.monotonic() > deadline:
            raise Void(f"{connections} connections have not reached the web server after {GATHER_SECONDS} s")
        time.sleep(0.02)


def _p99_milliseconds(text: str) -> float:
    errors = re.search(r"(Socket errors|Non-2xx).*", text)
    if errors:
        raise Void(f"wrk: {errors.group()}")
    p99 = re.search(r"99%\s+([\d.]+)(us|ms|s)\b", text)
    if not p99:
        raise Void(f"wrk: cannot read its output:\n{text}")
    return float(p99.group(1)) * {"us": 1e-3, "ms": 1.0, "s": 1e3}[p99.group(2)]
