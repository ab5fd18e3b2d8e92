"""The TLS providers side by side: the same programs and loads, with `tls.provider` set at both ends."""

import time
from dataclasses import dataclass, replace

from tunnelkit.network import LOOPBACK, free_ports, is_listening
from tunnelkit.plan import Forward
from tunnelkit.processes import anonymous_memory_bytes, cpu_seconds, wait_until
from tunnelkit.tunnel import Tunnel

from . import loopback
from .files import file_limit
from .measure import Figure, Measure, Pace, Site, Stage
from .routes import Route, start_raw_backend, start_tunnel

PROVIDERS = ("boringssl", "openssl")
CLIENTS = 2000
"""That connect at once, for the handshake figures."""
ACCEPTED = 'gotunnel_handshakes_total{result="accepted"}'


@dataclass(frozen=True)
class Side:
    provider: str
    site: Site
    route: Route


def _start_tunnel(site: Site, provider: str, port: int, forwards: list[Forward]) -> Tunnel:
    options = [f"tls: {{provider: {provider}}}"]
    return start_tunnel(site, f"{LOOPBACK}:{port}", forwards, server_options=options, client_options=options)


def _start_sides(site: Site) -> dict[str, Side]:
    (backend,) = free_ports(1)
    start_raw_backend(site, f"{LOOPBACK}:{backend}")
    wait_until("the backend listens", lambda: is_listening(backend), site.children)
    sides = {}
    for provider in PROVIDERS:
        server, port = free_ports(2)
        tunnel = _start_tunnel(site.afterwards.enter_context(site.part()), provider, server, [Forward("raw", backend, port)])
        sides[provider] = Side(provider, site, Route(site.load, f"{LOOPBACK}:{port}", relays=[tunnel.client, tunnel.server]))
    return sides


def _from_loopback(name: str, keys: tuple[str, ...]) -> Measure:
    """A measure of the loopback stage, with keys of its own: the goals for that stage compare with HAProxy."""
    (measure,) = (measure for measure in loopback.STAGE.measures if measure.name == name)

    def run(side: Side, seconds: float) -> dict[str, float]:
        values = measure.run(side.route, seconds)
        return {f"tls_{key}": values[key] for key in keys}

    figures = tuple(replace(figure, key=f"tls_{figure.key}") for figure in measure.figures if figure.key in keys)
    return Measure(f"tls-{name}", f"{name} with each TLS provider", figures, run)


def _run_handshakes(side: Side, _: float) -> dict[str, float]:
    """Whole handshakes, with the proofs and a new session each. The clock starts at the first, after the fleet's own start."""
    with side.site.part() as part:
        tunnel = _start_tunnel(part, side.provider, free_ports(1)[0], [])
        server = tunnel.server
        assert server is not None
        cpu, memory = cpu_seconds(server), anonymous_memory_bytes(server)
        folder = part.directory
        part.children.start("fleet", [
            part.programs / "gotunnel-chaos", "fleet", "--clients", CLIENTS, "--links", 1, "--tls-provider", side.provider,
            "--server", tunnel.plan.server_address, "--token-file", folder / "token", "--state", folder / "fleet"])

        def accepted() -> float:
            """Without the tunnel's own client."""
            return tunnel.server_admin.counter(ACCEPTED) - 1

        wait_until("the first client is linked", accepted, part.children, 60, 0.02)
        before, began = accepted(), time.monotonic()
        wait_until(f"{CLIENTS} clients are linked", lambda: accepted() >= CLIENTS, part.children, 120, 0.05)
        return {
            "tls_handshake_rate": (CLIENTS - before) / (time.monotonic() - began),
            "tls_handshake_cpu": (cpu_seconds(server) - cpu) / CLIENTS * 1e3,
            "tls_link_memory": (anonymous_memory_bytes(server) - memory) / CLIENTS / 1024,
        }


STAGE = Stage("TLS providers", PROVIDERS, ("openssl", "boringssl"), (
    _from_loopback("bulk-up-1", ("up1_gbit", "up1_cpu")),
    _from_loopback("bulk-down-1", ("down1_gbit", "down1_cpu")),
    _from_loopback("bulk-up-8", ("up8_gbit", "up8_cpu")),
    _from_loopback("pingpong", ("ping_p50",)),
    Measure("tls-handshakes", f"{CLIENTS} clients connect to a new server, with each TLS provider", (
        Figure("tls_handshake_rate", "handshakes", "1/s", more_is_better=True),
        Figure("tls_handshake_cpu", "  CPU of the server", "ms each", digits=2),
        Figure("tls_link_memory", "  memory of the server", "KiB/client", digits=1),
    ), _run_handshakes, lambda: "" if file_limit() >= 2 * CLIENTS else f"needs 'ulimit -n {2 * CLIENTS}'"),
), _start_sides, short=Pace(5, 2.0))
