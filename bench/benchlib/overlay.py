"""What pods get: inside VXLAN over the node network and OpenVPN, and routed through wireguard-go, as k3s does with Tailscale."""

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial

from tunnelkit.admin import output_of
from tunnelkit.hosts import run
from tunnelkit.processes import wait_until

from . import cable
from .load import Load
from .loopback import GB, gbit_of
from .measure import OURS, Figure, Measure, Site, Stage
from .packet_tunnels import BACKEND_PORT, Host, Tunnel, obstacle, start_gotunnel, start_openvpn, start_wireguard, succeeds
from .routes import start_raw_backend

WIREGUARD: str = "wireguard-go"
OFFLOADS: dict[str, str] = {"6.1": "gro", "6.12": "off", "6.17": "padded"}
"""What gives this kernel the offloads of a distribution's."""
STARTERS: dict[str, Callable[[Site, cable.Network], Tunnel]] = {
    "OpenVPN": start_openvpn, WIREGUARD: start_wireguard,
    **{f"{linux} usual": partial(start_gotunnel, offload=offload, has_shortcut=False) for linux, offload in OFFLOADS.items()},
    **{f"as {linux}": partial(start_gotunnel, offload=OFFLOADS[linux]) for linux in ("6.1", "6.12")}, OURS: start_gotunnel}
PODS: tuple[str, ...] = ("10.244.0.2", "10.244.1.2", "10.244.2.2")
"""On the controller, on the worker that sends, and on another worker."""


@dataclass(frozen=True)
class Side:
    load: Load
    """In the pod that sends."""
    tunnel: Tunnel


def add_vxlan(site: Site, hosts: Sequence[Host], tunnel: Tunnel, number: int = 0) -> list[str]:
    """Returns the address of each host's pod. Overlays on the same hosts need different numbers."""
    name, pods = f"flannel.{number + 1}", [f"10.244.{number}.{index + 1}" for index in range(len(hosts))]
    macs = [f"02:00:00:00:0{number}:0{index}" for index in range(len(hosts))]
    for host, address, device, pod, mac in zip(hosts, tunnel.addresses, tunnel.devices, pods, macs, strict=True):
        commands = [
            f"ip link add {name} address {mac} up type vxlan id {number + 1} local {address} dev {device} "
            "dstport 8472 nolearning",
            f"ip address add {pod}/32 dev {name}",
            f"ip route add 10.244.{number}.0/24 dev {name} congctl {site.congestion_control}"]
        for other in range(len(hosts)):
            if pods[other] != pod:
                commands += [f"ip neighbour add {pods[other]} lladdr {macs[other]} dev {name}",
                             f"bridge fdb add {macs[other]} dev {name} dst {tunnel.addresses[other]} self permanent"]
        for command in commands:
            output_of([*host, *command.split()])
    tunnel.wait_for_shortcut()
    return pods


def wait_for_pod(site: Site, name: str, source: Host, pod: str) -> None:
    wait_until(f"{name} leads to {pod}", partial(succeeds, [*source, "ping", "-c1", "-W1", pod]), site.children)


def _add_flannel(network: cable.Network, tunnel: Tunnel) -> list[str]:
    """Returns each host's device that leads to the others' pods."""
    for number, name in enumerate(network.names):
        source = f"local {tunnel.addresses[number]} dev {tunnel.devices[number]}"
        network.ip(
            name, f"link add flannel.1 address 02:00:00:00:01:0{number} up type vxlan id 1 {source} dstport 8472 nolearning",
            f"address add 10.244.{number}.0/32 dev flannel.1")
        for other, address in enumerate(tunnel.addresses):
            if other != number:
                network.ip(name, f"neighbour add 10.244.{other}.0 lladdr 02:00:00:00:01:0{other} dev flannel.1",
                           f"route add 10.244.{other}.0/24 via 10.244.{other}.0 dev flannel.1 onlink")
                run(name, f"bridge fdb add 02:00:00:00:01:0{other} dev flannel.1 dst {address} self permanent")
    return ["flannel.1"] * len(network.names)


def _route_pods(network: cable.Network, tunnel: Tunnel) -> list[str]:
    """The same without an overlay."""
    for name, device in zip(network.names, tunnel.devices, strict=True):
        network.ip(name, f"route add 10.244.0.0/16 dev {device}")
    return tunnel.devices


def _add_pod(site: Site, network: cable.Network, number: int, device: str) -> Host:
    """Behind a bridge, with the MTU of the device by which its packets leave."""
    node, pod = network.names[number], f"pod-{network.names[number]}"
    mtu = json.loads(output_of([*network.hosts[number], "ip", "-json", "link", "show", device]))[0]["mtu"]
    network.pod(pod, PODS[number], node)
    run(node, "sysctl -w net.ipv4.ip_forward=1")
    network.ip(pod, f"link set eth0 mtu {mtu}", f"route replace default via 10.244.{number}.1 congctl {site.congestion_control}")
    return tuple(network.launcher(pod))


def _start_side(outer: Site, name: str) -> Side:
    site = outer.afterwards.enter_context(outer.part())
    network = cable.lay_lan(site, len(PODS))
    tunnel = STARTERS[name](site, network)
    devices = _route_pods(network, tunnel) if name == WIREGUARD else _add_flannel(network, tunnel)
    pods = [_add_pod(site, network, number, device) for number, device in enumerate(devices)]
    for pod in pods:
        start_raw_backend(site.afterwards.enter_context(site.part()), f"0.0.0.0:{BACKEND_PORT}", pod)
    site.children.start("iperf3", [*pods[0], "iperf3", "--server"])
    for address in PODS:
        wait_for_pod(site, name, pods[1], address)
    tunnel.wait_for_shortcut()
    return Side(Load(site.load.program, pods[1]), tunnel)


def _upload(key: str, label: str, pod: str, connections: int = 1) -> Measure:
    def measure(side: Side, seconds: float) -> dict[str, float]:
        before = side.tunnel.cpu_seconds()
        result = side.load.run("pump", f"{pod}:{BACKEND_PORT}", "up", connections, seconds)
        spent = side.tunnel.cpu_seconds() - before
        return {f"overlay_{key}_mbit": gbit_of(result) * 1e3, f"overlay_{key}_cpu": spent / (result["bytes"] / GB)}

    return Measure(f"overlay-{key}", f"an upload {label}, beside wireguard-go and OpenVPN", (
        Figure(f"overlay_{key}_mbit", label, "Mbit/s", more_is_better=True),
        Figure(f"overlay_{key}_cpu", "  CPU of the tunnel", "s/GB", digits=1)), measure, obstacle)


def _round_trip(side: Side, seconds: float) -> dict[str, float]:
    return {"overlay_p50": side.load.run("pingpong", f"{PODS[0]}:{BACKEND_PORT}", seconds)["p50_us"]}


def _short_connections(side: Side, seconds: float) -> dict[str, float]:
    result = side.load.run("connect", f"{PODS[0]}:{BACKEND_PORT}", 16, seconds)
    return {"overlay_connect": result["count"] / result["seconds"]}


def _small_packets(side: Side, seconds: float) -> dict[str, float]:
    command = f"iperf3 --client {PODS[0]} --udp --length 64 --bitrate 0 --time {max(1, round(seconds))} --json"
    received = json.loads(output_of([*side.load.within, *command.split()]))["end"]["sum_received"]
    return {"overlay_packets": received["bytes"] / 64 / received["seconds"]}


STAGE: Stage = Stage("pods, veth", tuple(STARTERS), (OURS, WIREGUARD), (
    _upload("controller", "to a controller's pod", PODS[0]),
    _upload("eight", "by eight connections", PODS[0], 8),
    _upload("worker", "to another worker's pod", PODS[2]),
    Measure("overlay-pingpong", "one-byte round trips between pods", (Figure("overlay_p50", "round trip, p50", "µs"),),
            _round_trip, obstacle),
    Measure("overlay-connect", "new connections between pods, 16 at once: connect, one byte there and back, close",
            (Figure("overlay_connect", "new connections", "1/s", more_is_better=True),), _short_connections, obstacle),
    Measure("overlay-small", "a flood of 64-byte datagrams between pods",
            (Figure("overlay_packets", "small packets delivered", "1/s", more_is_better=True),), _small_packets, obstacle),
), lambda site: {name: _start_side(site, name) for name in STARTERS})
