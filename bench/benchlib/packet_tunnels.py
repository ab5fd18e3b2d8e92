"""Tunnels that carry IP packets between a controller, at the far end of a cable, and its workers."""

import shutil
import subprocess
from contextlib import suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from tunnelkit.admin import output_of
from tunnelkit.machines import Machine
from tunnelkit.network import LOOPBACK, make_certificate
from tunnelkit.processes import ChildFailed, cpu_seconds, wait_until

from . import cable
from .measure import Site

Host = tuple[str, ...]
"""The words of a command that runs another one there. In a list, the controller is the first."""

BACKEND_PORT: int = 30001
"""A NodePort, which workers may reach."""
FORWARD_PORT: int = 16443
WIREGUARD_GO: Path = Path(__file__).resolve().parents[2] / ".build-tools/wireguard-go/usr/bin/wireguard-go"


@dataclass
class Tunnel:
    site: Site
    addresses: list[str] = field(default_factory=list)
    """Of each host, like the devices."""
    devices: list[str] = field(default_factory=list)
    processes: list[str] = field(default_factory=list)
    with_shortcut: list[Machine] = field(default_factory=list)
    """The daemons of gotunnel that are to take the shortcut past an overlay."""

    def start(self, name: str, command: list[str | Path]) -> None:
        self.site.children.start(name, command)
        self.processes.append(name)

    def wait_for_shortcut(self) -> None:
        """Programs without one, as of an earlier release, are measured as they are."""
        with suppress(ChildFailed):
            wait_until("the shortcut is in use", lambda: all(
                machine.status()["process"]["offload"] == "shortcut" for machine in self.with_shortcut), self.site.children, 5)
            return
        print("note: the daemons take no shortcut past the overlay")

    def cpu_seconds(self) -> float:
        return sum(cpu_seconds(self.site.children.process(name)) for name in self.processes)


def obstacle() -> str:
    is_set_up = WIREGUARD_GO.exists() and shutil.which("wg") and shutil.which("openvpn")
    return cable.obstacle() or ("" if is_set_up else "needs wireguard-go, wg and openvpn: run scripts/setup bench")


def succeeds(command: list[str]) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


def start_gotunnel(site: Site, network: cable.Network, offload: str = "on", cluster: str = "",
                   wrapper: tuple[str, ...] = (), has_shortcut: bool = True) -> Tunnel:
    """Node addresses need no apiserver, so none runs. `cluster` is for the server's section `kubernetes`."""
    service = f'services: {{raw: {{targets: ["{LOOPBACK}:{BACKEND_PORT}"]}}}}'
    forward = f'forwards: [{{listen: "{LOOPBACK}:{FORWARD_PORT}", service: raw}}]'
    controller, *workers = network.names
    network.plan_cluster([controller], workers)
    tunnel = Tunnel(site, devices=["gotunnel0"] * len(network.names), processes=network.names)
    for name in network.names:
        launcher = ["env", f"GOTUNNEL_OVERLAY_OFFLOAD={offload}", f"GOTUNNEL_OVERLAY_SHORTCUT={'on' if has_shortcut else 'off'}",
                    *wrapper]
        keys = (f"node_network: true, {cluster}", service) if name == controller else ("node_network: true", forward)
        machine = network.start(name, *keys, launcher=launcher)
        network.wait(f"{name} has its node address", machine.node_address)
        tunnel.addresses.append(machine.node_address())
        if has_shortcut:
            tunnel.with_shortcut.append(machine)
    return tunnel


def start_wireguard(site: Site, network: cable.Network) -> Tunnel:
    """The devices' names differ, because the control sockets are in one directory."""
    hosts = network.hosts
    numbers = range(len(hosts))
    tunnel = Tunnel(site, [f"10.78.0.{number + 1}" for number in numbers], [f"wg-{name}" for name in network.names])
    keys = [output_of(["wg", "genkey"]) for _ in hosts]
    public = [subprocess.check_output(["wg", "pubkey"], input=key, text=True).strip() for key in keys]
    workers = " ".join(
        f"peer {public[number]} allowed-ips {tunnel.addresses[number]}/32,10.244.{number}.0/24" for number in numbers[1:])
    controller = f"peer {public[0]} endpoint {cable.FAR}:51820 allowed-ips 0.0.0.0/0 persistent-keepalive 25"
    for host, device, key, address in zip(hosts, tunnel.devices, keys, tunnel.addresses, strict=True):
        tunnel.start(device, [*host, WIREGUARD_GO, "--foreground", device])
        wait_until("wireguard-go has its device", partial(succeeds, [*host, "wg", "show", device]), site.children)
        peers = workers if host == hosts[0] else controller
        subprocess.run([*host, "wg", "set", device, "private-key", "/dev/stdin", "listen-port", "51820", *peers.split()],
                       input=key, text=True, check=True)
        output_of([*host, "ip", "address", "add", f"{address}/24", "dev", device])
        output_of([*host, "ip", "link", "set", device, "up"])
    return tunnel


def start_openvpn(site: Site, network: cable.Network) -> Tunnel:
    """Over TCP, like gotunnel. The server hands out addresses in order."""
    hosts = network.hosts
    certificate, key = make_certificate(site.directory, "openvpn")
    tunnel = Tunnel(site, [f"10.79.0.{number + 1}" for number in range(len(hosts))], ["tun0"] * len(hosts))
    common = (f"env OPENSSL_CONF=/dev/null openvpn --dev tun0 --ca {certificate} --cert {certificate} --key {key} "
              "--data-ciphers AES-128-GCM --socket-flags TCP_NODELAY")
    server = "--proto tcp-server --topology subnet --server 10.79.0.0 255.255.255.0 --dh none --duplicate-cn --client-to-client"
    for number, host in enumerate(hosts):
        options = f"--proto tcp-client --client --remote {cable.FAR}" if number else server
        tunnel.start(f"openvpn{number}", [*host, *common.split(), *options.split()])
        wait_until("OpenVPN is up", partial(succeeds, [*host, "ping", "-c1", "-W1", tunnel.addresses[0]]), site.children)
    return tunnel
