"""A stand-in for flannel with VXLAN."""

from typing import NamedTuple

from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, run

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


def start_with_pods(world, *names):
    """Each Node gets the pod NAME-pod at 10.42.N.5, where N is its place among the names."""
    members = []
    for number, name in enumerate(names):
        address = world.node(name)
        device = run(name, f"ip -brief address show to {address}").split()[0].partition("@")[0]
        members.append(Member(name, f"10.42.{number}", device, address, address))
        world.pod(f"{name}-pod", f"10.42.{number}.5", name)
        run(name, "nft table ip flannel { chain out { type nat hook postrouting priority 100 ;"
                  " ip saddr 10.42.0.0/16 ip daddr != 10.42.0.0/16 masquerade ; } ; }")
    for member in members:
        start(member, [other for other in members if other is not member])
    for number, name in enumerate(names):
        path, pod = (f"{names[0]}-pod", f"10.42.{number}.5"), f"{name}-pod"
        wait_for("the overlay works", lambda path=path, pod=pod: ask(*path, TRANSFER_PORT, timeout=1).split()[0] == pod)
    return members
