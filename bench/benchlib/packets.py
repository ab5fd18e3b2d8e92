"""Downloads over the node network, beside streams, no tunnel and wireguard-go. The worker is at the near end."""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from tunnelkit.admin import output_of
from tunnelkit.network import LOOPBACK

from . import cable
from .load import Load
from .loopback import gbit_of
from .measure import NONE, Figure, Measure, Pace, Site, Stage
from .packet_tunnels import BACKEND_PORT, FORWARD_PORT, obstacle, start_gotunnel, start_wireguard
from .routes import start_raw_backend

WIREGUARD, STREAMS, PACKETS = "wireguard-go", "streams", "packets"


@dataclass(frozen=True)
class Side:
    load: Load
    backend: str


def _start_sides(site: Site, lay: Callable[[Site], cable.Network]) -> dict[str, Side]:
    ends = lay(site)
    start_raw_backend(site, f"0.0.0.0:{BACKEND_PORT}", ends.far)
    tunnels = {PACKETS: start_gotunnel(site, ends), WIREGUARD: start_wireguard(site, ends)}
    # Inside both packet tunnels, the sender has the congestion control of a direct connection.
    for tunnel in tunnels.values():
        output_of([*ends.far, "ip", "route", "add", f"{tunnel.addresses[1]}/32", "dev", tunnel.devices[0],
                   "congctl", site.congestion_control])
    load = Load(site.load.program, ends.near)
    hosts = {NONE: cable.FAR} | {side: tunnel.addresses[0] for side, tunnel in tunnels.items()}
    sides = {side: Side(load, f"{host}:{BACKEND_PORT}") for side, host in hosts.items()}
    return sides | {STREAMS: Side(load, f"{LOOPBACK}:{FORWARD_PORT}")}


def _stage(name: str, title: str, lay: Callable[[Site], cable.Network], short: Pace) -> Stage:
    def downloads(count: int) -> Measure:
        def run(side: Side, seconds: float) -> dict[str, float]:
            return {f"{name}{count}_mbit": gbit_of(side.load.run("pump", side.backend, "down", count, seconds)) * 1e3}

        label = "1 download" if count == 1 else f"{count} downloads"
        return Measure(f"{name}-{count}", f"{label} over the node network, beside streams, no tunnel and wireguard-go",
                       (Figure(f"{name}{count}_mbit", label, "Mbit/s", more_is_better=True),), run, obstacle)

    return Stage(title, (NONE, WIREGUARD, STREAMS, PACKETS), (PACKETS, WIREGUARD), (downloads(1), downloads(8)),
                 partial(_start_sides, lay=lay), short=short, long=Pace(5, 30.0))


CLEAN = _stage("packets", "node network, veth", cable.lay_veth, Pace(3, 2.0))
LOSSY = _stage("packetloss", f"node network, 40 ms, {cable.MBIT} Mbit/s, 0.5 % loss",
               partial(cable.lay, loss_percent=0.5, queue_bytes=2 * cable.QUEUE_BYTES, round_trip_ms=40), Pace(1, 15.0))
