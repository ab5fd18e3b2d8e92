"""A cluster with direct links and one worker of each kind that 0.4.0 has added."""

from dataclasses import dataclass

from tunnelkit.admin import AdminSocket
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, run
from tunnelkit.machines import SETUP_COMMANDS, Machine
from tunnelkit.world import PORT, World

from .recording import node_address

CONTROLLERS = ("c1", "c2")
DIALLED, ORDINARY, NEIGHBOUR, EPHEMERAL, INSTANCE = "dialled", "ordinary", "w1", "pool-1", "w1-staging"
NODES = (DIALLED, ORDINARY, NEIGHBOUR, EPHEMERAL)
WORKERS = (*NODES, INSTANCE)
LATE_DIALLED, LATE_EPHEMERAL = "late", "pool-2"
"""Hosts for the invitations that are still open."""
EPHEMERAL_SECONDS = 5
INSTANCE_PORT = 20001


@dataclass
class Instance(Machine):
    """A second client in the root directory of another."""

    instance: str = "staging"

    @property
    def name(self):
        return f"{self.root.name}-{self.instance}"

    @property
    def configuration(self):
        return self.root / f"etc/gotunnel/client-{self.instance}.yaml"

    @property
    def state(self):
        return self.root / f"var/lib/gotunnel/client-{self.instance}"

    @property
    def admin(self):
        return AdminSocket(self.root / f"run/gotunnel-client-{self.instance}/client.sock")

    def attempt(self, *arguments):
        return super().attempt(*arguments, *(["--instance", self.instance] if arguments[0] in SETUP_COMMANDS else []))


class WorkerKinds(World):
    """The ordinary Node is beside the controllers, and w1 shares a site with the pool."""

    def __init__(self, programs, directory, children):
        directory.mkdir(mode=0o700, exist_ok=True)
        super().__init__(programs, directory, children)
        for number, name in enumerate((*CONTROLLERS, ORDINARY), start=11):
            self.host(name, f"10.0.0.{number}")
        self.host(DIALLED, "198.51.100.7")
        self.host(LATE_DIALLED, "198.51.100.8")
        self.site("router", "203.0.113.5", **{
            name: f"192.168.1.{number}" for number, name in enumerate((NEIGHBOUR, EPHEMERAL, LATE_EPHEMERAL), start=11)})
        for name in DIALLED, LATE_DIALLED:
            # So a link proves that a controller has dialled.
            run(name, "nft table ip wall { chain out { type filter hook output priority 0 ; tcp dport 17000 drop ; } ; }")
        for name in CONTROLLERS:
            self.machine(name, "server")
        for name in (*NODES, LATE_DIALLED, LATE_EPHEMERAL):
            self.machine(name, "client")
        host = self[NEIGHBOUR]
        self.machines[INSTANCE] = Instance(host.root, "client", programs, children, host.launcher)

    def kubelet_defaults(self, name):
        return self[name].root / "etc/default/kubelet"

    def start_kubernetes(self, *controllers):
        super().start_kubernetes(*controllers)
        self.put_node(ORDINARY, self.addresses[ORDINARY])

    def set_up(self):
        """Returns the command with which each worker has joined."""
        self.init(*CONTROLLERS)
        c1 = self["c1"]
        for name in NODES:
            self.kubelet_defaults(name).parent.mkdir(parents=True)
            self.kubelet_defaults(name).write_text("KUBELET_EXTRA_ARGS=\n")
        ordinary = ["join", c1.invite(ORDINARY, "--node-ip", self.addresses[ORDINARY])]
        self[ORDINARY].set_up(*ordinary)
        commands = {
            DIALLED: ["join", c1.invite(DIALLED, "--dial", self.addresses[DIALLED])],
            NEIGHBOUR: ["join", c1.invite(NEIGHBOUR)],
            EPHEMERAL: ["join", c1.invite("pool-*", "--uses", 2, "--ephemeral", f"{EPHEMERAL_SECONDS}s")],
            INSTANCE: ["join", c1.invite(INSTANCE)],
        }
        for name, command in commands.items():
            self[name].set_up(*command)
        assert "--node-ip" not in self.kubelet_defaults(ORDINARY).read_text()
        assert f"--node-ip={node_address(self[NEIGHBOUR])}" in self.kubelet_defaults(NEIGHBOUR).read_text()
        self[INSTANCE].ctl("expose", TRANSFER_PORT, "--port", INSTANCE_PORT)
        return commands | {ORDINARY: ordinary}

    def enrolled(self, controller):
        return {row["name"]: row for row in self[controller].ctl("enrolment", "list")["workers"]}

    def check_properties(self, controller):
        expected = {name: {} for name in WORKERS} | {
            DIALLED: {"dial": f"{self.addresses[DIALLED]}:{PORT}"},
            ORDINARY: {"node_ip": self.addresses[ORDINARY]},
            EPHEMERAL: {"ephemeral_seconds": EPHEMERAL_SECONDS},
        }
        found = {
            name: {key: row[key] for key in ("dial", "node_ip", "ephemeral_seconds") if key in row}
            for name, row in self.enrolled(controller).items()}
        assert found == expected, controller

    def check_workers(self, controllers=CONTROLLERS):
        """Every worker carries traffic, in the way of its kind."""
        for name in NODES:
            self.wait_for_links(name, len(controllers))
            # A link can be up before the device.
            node_address(self[name])
        assert self.node(ORDINARY) == self.addresses[ORDINARY]
        self.wait_until_connected(ORDINARY, NEIGHBOUR)
        for controller in controllers:
            self.check_properties(controller)
            for name in DIALLED, NEIGHBOUR, EPHEMERAL:
                self.wait_until_connected(controller, name)
            wait_for(f"{controller} reaches the instance",
                     lambda c=controller: ask(c, "127.0.0.1", INSTANCE_PORT, timeout=1) == f"{NEIGHBOUR} 127.0.0.1")
        self.wait_until_direct(NEIGHBOUR, EPHEMERAL)
