"""What a seed makes of the parts that machines have. Pure."""

import random
from dataclasses import dataclass, replace
from enum import Enum, auto


class Part(Enum):
    def __repr__(self):
        return self.name


class Line(Part):
    ETHERNET = auto()
    PPP = auto()
    """Its route has no gateway, and is added only if its table has no default route."""


class DefaultRoute(Part):
    MAIN = auto()
    HIGH_METRIC = auto()
    """NetworkManager adds 20000 until it has checked the connectivity."""
    LATER_TABLE = auto()
    BEHIND_THE_KERNELS_RULES = auto()
    IPV6_BY_SOURCE = auto()
    ABOVE_UNREACHABLE = auto()
    """Both families have an `unreachable default`, which stays while the line is down."""
    NONE = auto()
    """The machine has a static route to the networks that it needs."""


class SecondUplink(Part):
    NONE = auto()
    BY_SOURCE = auto()
    DEAD_BY_MARK = auto()
    """`fwmark 2/0xff` leads to a provider that is down."""


class Firewall(Part):
    NONE = auto()
    STATEFUL = auto()
    IPV6_RPFILTER = auto()
    RESTORES_MARKS = auto()


class VPN(Part):
    NONE = auto()
    SPLIT = auto()
    WG_QUICK = auto()
    OPENVPN = auto()


class Overlap(Part):
    NONE = auto()
    LAN_IN_NODE_CIDR = auto()
    ROUTE_INTO_NODE_CIDR = auto()
    LAN_IS_UNUSED_POD_CIDR = auto()


class CNI(Part):
    """Each with the interface behind which it has a pod."""

    FLANNEL = "cni0"
    CALICO = "cali0a1b2c3d4e5"
    CILIUM = "cilium_host"
    CILIUM_ENDPOINT_ROUTES = "lxc0a1b2c3d4e5f"
    KUBE_ROUTER = "kube-bridge"
    UNKNOWN = "pods0"


OVERLAYS = {
    CNI.FLANNEL: ("flannel.2", 8472), CNI.CALICO: ("vxlan.calico", 4789), CNI.CILIUM: ("cilium_vxlan", 8472),
    CNI.CILIUM_ENDPOINT_ROUTES: ("cilium_vxlan", 8472), CNI.KUBE_ROUTER: ("tun-0a1b2c3d4e5", 4789),
    CNI.UNKNOWN: ("overlay0", 6081)}
"""The name and the port of each one's VXLAN device."""
KNOWN_BRIDGES = "docker0", "br-0a1b2c3d4e5f", "lxcbr0"
"""The manual says that containers behind these may enter the cluster."""


class Link(Part):
    PLAIN = auto()
    DIALLED = auto()
    ORDINARY_NODE = auto()
    TRANSPARENT_PROXY = auto()
    """The provider blocks the link port, and a DNAT rule of the worker leads around that."""
    INGRESS = auto()
    """kube-proxy rewrites the controller's address to a pod's."""


@dataclass(frozen=True)
class Parts:
    families: tuple
    line: Line = Line.ETHERNET
    default_route: DefaultRoute = DefaultRoute.MAIN
    second_uplink: SecondUplink = SecondUplink.NONE
    rp_filter: int = 0
    firewall: Firewall = Firewall.NONE
    vpn: VPN = VPN.NONE
    overlap: Overlap = Overlap.NONE
    cni: CNI = CNI.FLANNEL
    container_bridge: str = "docker0"


@dataclass(frozen=True)
class Situation:
    controller: Parts
    worker: Parts
    link: Link = Link.PLAIN
    is_dual_stack: bool = False
    has_private_internal_ip: bool = False
    opens_pod_ports: bool = True
    disturbed: tuple = ("w1",)
    """These machines lose their daemons and their uplinks."""
    late_families: tuple = (4, 6)
    """Their routes come only after the daemon has started at boot."""
    lists_lan: bool = False
    """The operator has given the role `lan` to the interface of the worker's NAS."""


def draw_parts(rng, families, without):
    def draw(kind):
        return rng.choice([part for part in kind if part not in without])

    overlap = draw(Overlap)
    parts = Parts(
        families=families, line=draw(Line), default_route=draw(DefaultRoute), second_uplink=draw(SecondUplink),
        rp_filter=rng.choice((0, 1, 2)), firewall=draw(Firewall), vpn=draw(VPN), overlap=overlap,
        cni=CNI.CALICO if overlap is Overlap.LAN_IS_UNUSED_POD_CIDR else draw(CNI),
        container_bridge=rng.choice((*KNOWN_BRIDGES, "vmbr1", "tun-office")))
    # On some kernels this firewall drops that VPN's IPv6 replies, so the machine is offline before gotunnel comes.
    if (families, parts.firewall, parts.vpn) == ((6,), Firewall.IPV6_RPFILTER, VPN.WG_QUICK):
        return replace(parts, firewall=Firewall.STATEFUL)
    return parts


def generate(seed):
    rng = random.Random(seed)
    link = rng.choice([Link.PLAIN, *Link])
    families = rng.choice([(4,), (6,), (4, 6)])
    is_dual_stack = rng.random() < 0.6
    # Nobody reaches a machine whose replies leave by a VPN.
    full_vpns = {VPN.WG_QUICK, VPN.OPENVPN}
    # The manual says that a link through the ingress needs its mark.
    unsupported = {Link.DIALLED: full_vpns, Link.INGRESS: {SecondUplink.DEAD_BY_MARK}}
    has_ipv6 = is_dual_stack or families == (6,) or rng.random() < 0.5
    return Situation(
        # init refuses a node_cidr that overlaps a LAN of the controller.
        controller=draw_parts(rng, (4, 6) if has_ipv6 else (4,), full_vpns | {Overlap.LAN_IN_NODE_CIDR}),
        worker=draw_parts(rng, families, unsupported.get(link, set())),
        link=link,
        is_dual_stack=is_dual_stack,
        has_private_internal_ip=link is Link.ORDINARY_NODE or rng.random() < 0.4,
        opens_pod_ports=rng.random() < 0.8,
        disturbed=rng.choice([("w1",), ("w1",), ("c1", "w1")]),
        late_families=rng.choice([(4,), (6,), (4, 6)]),
        lists_lan=rng.random() < 0.25)
