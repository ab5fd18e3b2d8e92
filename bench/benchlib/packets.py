"""Downloads over the node network, beside streams, no tunnel and wireguard-go. The worker is at the near end."""

import shutil
import subprocess
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from tunnelkit import kubeapi
from tunnelkit.admin import AdminSocket, make_token, output_of
from tunnelkit.network import LOOPBACK, make_certificate
from tunnelkit.processes import wait_until

from . import cable
from .load import Load
from .loopback import gbit_of
from .measure import NONE, Figure, Measure, Pace, Site, Stage
from .routes import start_raw_backend

WIREGUARD, STREAMS, PACKETS = "wireguard-go", "streams", "packets"
BACKEND_PORT = 30001
"""A NodePort, which workers may reach."""
FORWARD_PORT, WIREGUARD_PORT = 16443, 51820
WIREGUARD_NEAR, WIREGUARD_FAR = "10.78.0.1", "10.78.0.2"


@dataclass(frozen=True)
class Side:
    load: Load
    backend: str


def _obstacle() -> str:
    return cable.obstacle() or ("" if shutil.which("wireguard-go") and shutil.which("wg") else "needs wireguard-go and wg")


def _start_gotunnel(site: Site, ends: cable.Cable) -> tuple[str, str]:
    """Returns the node addresses of the two ends. They need no apiserver, so none runs."""
    here = site.directory
    token = make_token(site.programs, here / "token")
    (kubeconfig := here / "kubeconfig").write_text(kubeapi.kubeconfig(6443, make_certificate(here, "api")[0], {"token": "t"}))
    kubeconfig.chmod(0o600)
    keys = {
        "client": [f'server_addrs: ["{cable.FAR}:17000"]', f"token_file: {token}", "kubernetes: {node_network: true}",
                   f'forwards: [{{listen: "{LOOPBACK}:{FORWARD_PORT}", service: raw}}]'],
        "server": [f'addr: "{cable.FAR}:17000"', f"tokens: [{{id: worker, token_file: {token}, clients: [client]}}]",
                   f"kubernetes: {{kubeconfig: {kubeconfig}, node_network: true}}",
                   f'services: {{raw: {{targets: ["{LOOPBACK}:{BACKEND_PORT}"]}}}}'],
    }

    def node_address(role: str) -> str:
        rows = AdminSocket(here / f"{role}.sock").get_json("/v1/routes") or []
        return next((row["destination"] for row in rows if (row["kind"], row.get("via")) == ("node_network", "local")), "")

    for role, within in (("server", ends.far), ("client", ends.near)):
        lines = [f"{role}:", f"name: {role}", f"state_dir: {here}/{role}", f"admin: {{socket: {here}/{role}.sock}}", *keys[role]]
        (here / f"{role}.yaml").write_text("\n  ".join(lines) + "\n")
        site.children.start(role, [*within, site.programs / f"gotunnel-{role}", "--config", here / f"{role}.yaml"])
        wait_until(f"the {role} has its node address", partial(node_address, role), site.children)
    return node_address("client"), node_address("server")


def _start_wireguard(site: Site, ends: cable.Cable) -> list[str]:
    """Returns the devices of the two ends. Their names differ, because the control sockets are in one directory."""
    devices = [f"wg{site.directory.name[-8:]}{end}" for end in "nf"]
    keys = [output_of(["wg", "genkey"]) for _ in devices]
    places = ((ends.near, WIREGUARD_NEAR, cable.FAR), (ends.far, WIREGUARD_FAR, cable.NEAR))
    for device, key, peer_key, (within, address, endpoint) in zip(devices, keys, reversed(keys), places, strict=True):
        site.children.start(device, [*within, "wireguard-go", "--foreground", device])
        wait_until("wireguard-go has its device", partial(_succeeds, [*within, "wg", "show", device]), site.children)
        peer = subprocess.check_output(["wg", "pubkey"], input=peer_key, text=True).strip()
        keywords = f"listen-port {WIREGUARD_PORT} peer {peer} endpoint {endpoint}:{WIREGUARD_PORT} allowed-ips 0.0.0.0/0"
        subprocess.run([*within, "wg", "set", device, "private-key", "/dev/stdin", *keywords.split()],
                       input=key, text=True, check=True)
        output_of([*within, "ip", "address", "add", f"{address}/24", "dev", device])
        output_of([*within, "ip", "link", "set", device, "up"])
    return devices


def _succeeds(command: list[str]) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def _start_sides(site: Site, lay: Callable[[Site], cable.Cable]) -> dict[str, Side]:
    ends = lay(site)
    start_raw_backend(site, f"0.0.0.0:{BACKEND_PORT}", ends.far)
    worker, controller = _start_gotunnel(site, ends)
    _, device = _start_wireguard(site, ends)
    # Inside both packet tunnels, the sender has the congestion control of a direct connection.
    for address, through in ((worker, "gotunnel0"), (WIREGUARD_NEAR, device)):
        output_of([*ends.far, "ip", "route", "add", f"{address}/32", "dev", through, "congctl", site.congestion_control])
    load = Load(site.load.program, ends.near)
    hosts = {NONE: cable.FAR, WIREGUARD: WIREGUARD_FAR, PACKETS: controller}
    sides = {side: Side(load, f"{host}:{BACKEND_PORT}") for side, host in hosts.items()}
    return sides | {STREAMS: Side(load, f"{LOOPBACK}:{FORWARD_PORT}")}


def _stage(name: str, title: str, lay: Callable[[Site], cable.Cable], short: Pace) -> Stage:
    def downloads(count: int) -> Measure:
        def run(side: Side, seconds: float) -> dict[str, float]:
            return {f"{name}{count}_mbit": gbit_of(side.load.run("pump", side.backend, "down", count, seconds)) * 1e3}

        label = "1 download" if count == 1 else f"{count} downloads"
        return Measure(f"{name}-{count}", f"{label} over the node network, beside streams, no tunnel and wireguard-go",
                       (Figure(f"{name}{count}_mbit", label, "Mbit/s", more_is_better=True),), run, _obstacle)

    return Stage(title, (NONE, WIREGUARD, STREAMS, PACKETS), (PACKETS, WIREGUARD), (downloads(1), downloads(8)),
                 partial(_start_sides, lay=lay), short=short, long=Pace(5, 30.0))


CLEAN = _stage("packets", "node network, veth", cable.lay_veth, Pace(3, 2.0))
LOSSY = _stage("packetloss", f"node network, 40 ms, {cable.MBIT} Mbit/s, 0.5 % loss",
               partial(cable.lay, loss_percent=0.5, queue_bytes=2 * cable.QUEUE_BYTES, round_trip_ms=40), Pace(1, 15.0))
