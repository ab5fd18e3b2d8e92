"""The ways to the same backends that are compared: straight, through two HAProxy, through gotunnel."""

from dataclasses import dataclass, field

from tunnelkit.admin import require_programs
from tunnelkit.network import LOOPBACK, free_ports, is_listening
from tunnelkit.plan import Forward
from tunnelkit.processes import anonymous_memory_bytes, cpu_seconds, wait_until
from tunnelkit.tunnel import Tunnel, TunnelPlan

from . import haproxy, nginx
from .load import Load
from .measure import NONE, OURS, THEIRS, Site


@dataclass(frozen=True)
class Route:
    """One way to the backends: where it begins, and the processes that carry the bytes."""
    load: Load
    raw: str
    """Where `load serve` is reached, such as `127.0.0.1:80`."""
    web: str = ""
    """Where the web server is reached."""
    web_server: nginx.WebServer | None = None
    relays: list = field(default_factory=list)
    """The client's side first."""
    files_per_stream: int = 1
    """That a relay has open."""
    bypass: str = ""
    """Where `load serve` is reached over the same cable, past the relays."""
    twin: str = ""
    """Where `load serve` is reached through a second pair of such relays, if there is one."""

    def cpu_seconds(self) -> float:
        """CPU time used so far by all relays together."""
        return sum(cpu_seconds(relay) for relay in self.relays)

    def memory_bytes(self) -> list[int]:
        """The memory that each relay has now."""
        return [anonymous_memory_bytes(relay) for relay in self.relays]


@dataclass(frozen=True)
class Backends:
    """What every route leads to."""
    raw: int
    """The port of `load serve`."""
    web: nginx.WebServer


def start_backends(site: Site) -> Backends:
    """Starts `load serve` and the web server."""
    (raw,) = free_ports(1)
    start_raw_backend(site, f"{LOOPBACK}:{raw}")
    # Before anything else looks for free ports.
    wait_until("the backend listens", lambda: is_listening(raw), site.children)
    web = nginx.start(site)
    wait_until("nginx listens", lambda: is_listening(web.port), site.children)
    return Backends(raw, web)


def start_raw_backend(site: Site, address: str, within: tuple[str, ...] = ()):
    """Starts `load serve`."""
    site.children.start("backend-raw", Load(site.load.program, within).command("serve", address))


def start_direct(site: Site, backends: Backends) -> Route:
    """No relay at all: what the machine itself can do, and the control of every run."""
    return Route(site.load, f"{LOOPBACK}:{backends.raw}", f"{LOOPBACK}:{backends.web.port}", backends.web)


def start_haproxy(site: Site, backends: Backends) -> Route:
    """Two HAProxy in a row."""
    (raw, web), relays = haproxy.start_pair(site, [backends.raw, backends.web.port])
    return Route(site.load, f"{LOOPBACK}:{raw}", f"{LOOPBACK}:{web}", backends.web, relays, files_per_stream=2)


def start_gotunnel(site: Site, backends: Backends) -> Route:
    """A gotunnel client and server with one link between them; a forward for each backend."""
    server, raw, web = free_ports(3)
    forwards = [Forward("raw", backends.raw, raw), Forward("web", backends.web.port, web)]
    tunnel = start_tunnel(site, f"{LOOPBACK}:{server}", forwards)
    return Route(site.load, f"{LOOPBACK}:{raw}", f"{LOOPBACK}:{web}", backends.web, [tunnel.client, tunnel.server])


STARTERS = {NONE: start_direct, THEIRS: start_haproxy, OURS: start_gotunnel}


def start_tunnel(site: Site, server_address: str, forwards: list[Forward], **options) -> Tunnel:
    """A gotunnel client and server; `options` are those of `TunnelPlan`."""
    require_programs(site.programs)
    plan = TunnelPlan(directory=site.directory, programs=site.programs, server_address=server_address,
                      log_level="notice", forwards=forwards, **options)
    tunnel = Tunnel(plan, site.children)
    tunnel.write_configuration()
    tunnel.start_server()
    tunnel.start_client()
    return tunnel

