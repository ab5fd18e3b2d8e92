"""IPv6 inside VXLAN beside IPv4, from one worker to another through a controller."""

import json
from dataclasses import dataclass

from tunnelkit.admin import output_of

from . import cable
from .loopback import GB
from .measure import Figure, Measure, Site, Stage
from .overlay import wait_for_pod
from .packet_tunnels import BACKEND_PORT, Host, Tunnel, start_gotunnel

IPV4, IPV6 = "IPv4", "IPv6"
VERSIONS: dict[str, tuple[int, int]] = {IPV4: (4, 4), "IPv6 in IPv4": (4, 6), IPV6: (6, 6)}
"""Of IP outside and inside VXLAN. Cilium carries IPv6 in IPv4; flannel and Calico have an overlay for each family."""


@dataclass(frozen=True)
class Side:
    tunnel: Tunnel
    sender: Host
    pod: str


def _start_sides(site: Site) -> dict[str, Side]:
    network = cable.lay_lan(site, 3)
    tunnel = start_gotunnel(site, network, cluster="cluster_cidrs: [10.244.0.0/16, 'fd00:244::/56']")
    workers, sides = network.names[1:], {}
    site.children.start("iperf3", [*network.hosts[2], "iperf3", "--server", "--port", BACKEND_PORT])
    for number, (side, (outer, inner)) in enumerate(VERSIONS.items()):
        prefix, length = (f"10.244.{number}.", "24") if inner == 4 else (f"fd00:244:{number}::", "64 nodad")
        ends = [network.node(name, outer) for name in workers]
        for index, host in enumerate(network.hosts[1:]):
            device, mac, other = f"flannel.{number + 1}", f"02:00:00:00:0{number}:0", 1 - index
            for command in (
                f"ip link add {device} address {mac}{index} up type vxlan id {number + 1} local {ends[index]} dev gotunnel0 "
                "dstport 8472 nolearning",
                f"ip address add {prefix}{index + 1}/{length} dev {device}",
                f"ip neighbour add {prefix}{other + 1} lladdr {mac}{other} dev {device}",
                f"bridge fdb add {mac}{other} dev {device} dst {ends[other]} self permanent",
            ):
                output_of([*host, *command.split()])
        sides[side] = Side(tunnel, network.hosts[1], f"{prefix}2")
        wait_for_pod(site, side, network.hosts[1], f"{prefix}2")
    return sides


def _upload(side: Side, seconds: float) -> dict[str, float]:
    before = side.tunnel.cpu_seconds()
    command = ["iperf3", "--client", side.pod, "--port", str(BACKEND_PORT), "--time", str(max(1, round(seconds))), "--json"]
    received = json.loads(output_of([*side.sender, *command]))["end"]["sum_received"]
    spent = side.tunnel.cpu_seconds() - before
    return {"dualstack_mbit": received["bits_per_second"] / 1e6, "dualstack_cpu": spent / (received["bytes"] / GB)}


STAGE: Stage = Stage("pods, dual stack, veth", tuple(VERSIONS), (IPV6, IPV4), (
    Measure("dualstack", "an upload in VXLAN to a worker, by each address family", (
        Figure("dualstack_mbit", "in VXLAN to a worker", "Mbit/s", more_is_better=True),
        Figure("dualstack_cpu", "  CPU of the tunnel", "s/GB", digits=1)), _upload, cable.obstacle),
), _start_sides)
