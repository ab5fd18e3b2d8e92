"""How long streams wait when the link under them is reset: on loopback and over a slow cable."""

from dataclasses import dataclass
from functools import partial

from tunnelkit.network import LOOPBACK, free_ports
from tunnelkit.plan import Forward

from . import cable
from .load import Load
from .measure import OURS, Figure, Measure, Pace, Site, Stage
from .routes import start_raw_backend, start_tunnel

STREAMS = 100


@dataclass(frozen=True)
class BreakableTunnel:
    """A tunnel whose link passes `load relay`, on the client's side."""
    load: Load
    raw: str
    control: str
    """Who dials this resets the link."""


def _raise_on(site: Site, slow: bool) -> dict[str, BreakableTunnel]:
    ends = cable.lay(site, loss_percent=0) if slow else None
    near, far = (ends.near, ends.far) if ends else ((), ())
    backend, server, relay, control, forward = free_ports(5)
    server_address = f"{cable.FAR if slow else LOOPBACK}:{server}"
    load = Load(site.load.program, near)
    start_raw_backend(site, f"{LOOPBACK}:{backend}", far)
    site.children.start("relay", load.command("relay", f"{LOOPBACK}:{relay}", server_address, f"{LOOPBACK}:{control}"))
    start_tunnel(site, server_address, [Forward("raw", backend, forward)], dial_address=f"{LOOPBACK}:{relay}",
                 server_within=far, client_within=near)
    return {OURS: BreakableTunnel(load, f"{LOOPBACK}:{forward}", f"{LOOPBACK}:{control}")}


def _stage(name: str, where: str, slow: bool) -> Stage:
    key = f"{name}_ms"

    def run(tunnel: BreakableTunnel, _: float) -> dict[str, float]:
        return {key: tunnel.load.run("resume", tunnel.raw, STREAMS, tunnel.control)["seconds"] * 1e3}

    measure = Measure(name, f"from a reset of the link until {STREAMS} busy streams have answered again, {where}", (
        Figure(key, f"{STREAMS} streams answer again", "ms", digits=1),
    ), run, cable.obstacle if slow else lambda: "")
    return Stage(f"reset of the link, {where}", (OURS,), None, (measure,), partial(_raise_on, slow=slow),
                 short=Pace(7, 0), long=Pace(25, 0))


LOOPBACK_RESUME = _stage("resume", "on loopback", slow=False)
SLOW_RESUME = _stage("slow-resume", f"{cable.ROUND_TRIP_MS} ms round trip", slow=True)
