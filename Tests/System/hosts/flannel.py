"""A stand-in for flannel with VXLAN."""

from typing import NamedTuple

from tunnelkit.hosts import run

DEVICE, PORT = "flannel.1", 8472


class Member(NamedTuple):
    name: str
    pods: str
    """The first three numbers of its /24."""
    device: str
    local: str
    announced: str

    @property
    def address(self):
        return f"{self.pods}.0"

    @property
    def mac(self):
        return f"02:00:00:00:01:{int(self.pods.rpartition('.')[2]):02x}"

    @property
    def annotations(self):
        return {"flannel.alpha.coreos.com/backend-type": "vxlan", "flannel.alpha.coreos.com/public-ip": self.announced}


def start(member, peers):
    run(member.name,
        f"ip link add {DEVICE} up address {member.mac} type vxlan id 1 local {member.local} dev {member.device} dstport {PORT} "
        "nolearning",
        f"ip address add {member.address}/32 dev {DEVICE}")
    for peer in peers:
        add_peer(member, peer)


def add_peer(member, peer):
    run(member.name,
        f"ip neighbour replace {peer.address} lladdr {peer.mac} dev {DEVICE}",
        f"bridge fdb replace {peer.mac} dev {DEVICE} dst {peer.announced} self permanent",
        f"ip route replace {peer.address}/24 via {peer.address} dev {DEVICE} onlink")
