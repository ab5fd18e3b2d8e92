"""The ways of a packet through a site, and each place on them at which a rule can stand."""

from dataclasses import dataclass

from tunnelkit.hosts import KUBELET_PORT

from clusters.office import INTERNAL, NAS

from .rules import Packets, Place
from .site import NFS, OVERLAY_PORT, PODS, WEB

SENT, RECEIVED, FORWARDED = ("output", "postrouting"), ("prerouting", "input"), ("prerouting", "forward", "postrouting")


@dataclass
class Path:
    source: str
    address: str
    port: int
    places: list


def passing(machine, hooks, packets, device=""):
    """With a device, the packets also pass its hook `ingress`."""
    return [Place(machine, hook, packets, device) for hook in (*hooks, *["ingress"] * bool(device))]


def between_nodes(one, other, packets):
    device = "lan" if {one, other} <= INTERNAL.keys() else "gotunnel0"
    return passing(one, SENT, packets) + passing(other, RECEIVED, packets, device)


def to_kubelet(site, one, other):
    address = site.node(other)
    request, reply = Packets("tcp", address, KUBELET_PORT), Packets("tcp", address, KUBELET_PORT, are_replies=True)
    return Path(one, address, KUBELET_PORT, between_nodes(one, other, request) + between_nodes(other, one, reply))


def to_pod(site, one, other):
    """From a controller's pod, or from a worker itself. A rule about the pod matches both of its addresses."""
    is_from_pod = one == "c1"
    request, reply = (Packets("tcp", f"{PODS[other]}.2/31", WEB, are_replies) for are_replies in (False, True))
    places = passing(other, FORWARDED, request, "flannel.1") + passing(other, FORWARDED, reply)
    places += passing(one, FORWARDED if is_from_pod else SENT, request)
    places += passing(one, FORWARDED if is_from_pod else RECEIVED, reply, "flannel.1")
    for sender, receiver in (one, other), (other, one):
        places += between_nodes(sender, receiver, Packets("udp", site.node(receiver), OVERLAY_PORT))
    return Path(f"pod-{one}" if is_from_pod else one, f"{PODS[other]}.2", WEB, places)


def to_nas(site, worker, _):
    gateway = site.gateway(worker)
    request, reply = Packets("tcp", NAS, NFS), Packets("tcp", NAS, NFS, are_replies=True)
    places = passing(worker, SENT, request) + passing(gateway, FORWARDED, request, "gotunnel0")
    places += passing(gateway, FORWARDED, reply, "lan") + passing(worker, RECEIVED, reply, "gotunnel0")
    return Path(worker, NAS, NFS, places)


PATHS = [
    (to_kubelet, "c1", "w1"), (to_kubelet, "c1", "w2"), (to_kubelet, "c1", "c2"), (to_kubelet, "w2", "c1"),
    (to_pod, "c1", "w1"), (to_pod, "c1", "c2"), (to_pod, "w1", "w2"), (to_pod, "w2", "w1"),
    (to_nas, "w1", ""), (to_nas, "w2", "")]
