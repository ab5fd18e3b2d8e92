"""A cluster with `lan_hosts` and a removed controller, which 0.6.0 has added."""

from tunnelkit.hosts import SSH_PORT, TRANSFER_PORT, ask
from tunnelkit.world import World

from clusters.office import INTERNAL, NAS, PUBLIC, lay_out, wait_for_answer

from .recording import OFFICE

BACKUP = OFFICE / "c2.backup"
REMOVED = "c1"
"""It has founded the cluster, so the configurations of the others have named it."""
STAYING = ("c2", "c3")
LISTED = f"{NAS} port {TRANSFER_PORT}"
"""The destination in `routes`."""


class Office(World):
    """The controllers share a LAN with a NAS. w1 is behind NAT, and has a pod."""

    def __init__(self, programs, children):
        OFFICE.mkdir(mode=0o700, exist_ok=True)
        super().__init__(programs, OFFICE, children, ports=(TRANSFER_PORT, SSH_PORT))
        lay_out(self, *INTERNAL)
        for name in INTERNAL:
            self.machine(name, "server")
        self.machine("w1", "client")

    def add_controller(self, name, invitation):
        self[name].set_up("join", invitation, "--advertise", PUBLIC[name], "--yes")

    def gateway(self):
        """The controller through which w1 reaches the NAS, as `routes` names it."""
        ways = {row["destination"]: row.get("via", "") for row in self["w1"].routes()}
        return ways.get(LISTED, "").partition("gateway ")[2]

    def check_nas(self, *gateways):
        for place in "w1", "pod":
            assert wait_for_answer(place, NAS, "nas") in [INTERNAL[name] for name in gateways]
            assert not ask(place, NAS, SSH_PORT, timeout=1).startswith("nas")

    def check_removal(self):
        """The removed controller runs, and has no part in the cluster."""
        self.wait(f"{REMOVED} knows that it is removed", lambda: self[REMOVED].status().get("removed"))
        self.wait(f"w1 is linked to {STAYING} only", lambda: sorted(self["w1"].linked()) == list(STAYING))
        for name in STAYING:
            self.wait(f"{name} has a leader", lambda name=name: self[name].status()["leader"] in STAYING)
            assert self[name].status()["voters"] == list(STAYING)
            assert [peer["name"] for peer in self[name].status()["peers"]] == [other for other in STAYING if other != name]
