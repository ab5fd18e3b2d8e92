"""The machines of a recording."""

import base64
import json
from pathlib import Path
from urllib.request import urlopen

import pytest
from tunnelkit import kubeapi
from tunnelkit.admin import output_of
from tunnelkit.commands import wait_for
from tunnelkit.machines import Machine
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import LOOPBACK, is_listening
from tunnelkit.processes import wait_until
from tunnelkit.topology import Topology
from tunnelkit.traffic import Echo

from support import GOLDEN

WORK = Path("/run/golden")
MACHINES = WORK / "machines"
PATHS = MACHINES / "paths"
DUAL_STACK = MACHINES / "dual-stack"
OFFICE = MACHINES / "office"
RESTORED = MACHINES / "restored"
CLOUD = MACHINES / "cloud"
RECORDINGS = sorted(GOLDEN.glob("*/machines"))
HOST_NAME = "vm"
"""`join` stores it, and `leave` takes a machine with another for a clone."""
RECORDED_AT = 1_767_225_600  # 2026-01-01
CHECKED_AT = RECORDED_AT + 600
SSH_PORT, FIXED_PORT, UDP_PORT, API_PORT, ETCD_PORT, PROXY_PORT = 2222, 20022, 20053, 6443, 2379, 1080
TARGET = f'target: "{LOOPBACK}:{SSH_PORT}"'
DYNAMIC = f"{{name: dynamic, {TARGET}, remote_port: 0}}"
FIXED = f"{{name: fixed, {TARGET}, remote_port: {FIXED_PORT}}}"
UDP = f"{{name: udp, {TARGET}, remote_port: {UDP_PORT}, protocol: udp}}"
NODE_LAN = {"n1": "198.51.100.1", "n2": "198.51.100.2", "n-worker": "198.51.100.3"}
FORWARD_PORT = 2022
NODE = kubeapi.node("node", "192.0.2.7")


def recordings_with(name):
    """Marks a test that needs a directory which older recordings lack."""
    paths = [path for path in RECORDINGS if (path / name).exists()]
    return pytest.mark.parametrize("recording", paths, ids=lambda path: path.parent.name, indirect=True)


def listening_at(port):
    return ["--advertise", f"{LOOPBACK}:{port}", "--listen", LOOPBACK]


class Recording:
    """c1 and c2 are a cluster with Kubernetes, e1 is one with etcd, and n1 and n2 are one with the node network.

    The files of c1, exposer, e1-worker and n1 are edited.
    """

    def __init__(self, programs, children):
        self.programs, self.children = programs, children
        self.c1, self.c2, self.e1 = (self.machine(name, "server") for name in ("c1", "c2", "e1"))
        self.proxied, self.exposer, self.node, self.revoked, self.e1_worker = (
            self.machine(name) for name in ("proxied", "exposer", "node", "revoked", "e1-worker"))
        self.n1, self.n2 = (self.machine(name, "server") for name in ("n1", "n2"))
        self.n_worker = self.machine("n-worker")
        self.ssh = Echo("ssh", port=SSH_PORT)
        self.commands = {}
        """What set up each machine."""
        children.start("proxy", ["microsocks", "-i", LOOPBACK, "-p", PROXY_PORT, "-u", "user", "-P", "password"])

    def machine(self, name, role="client"):
        return Machine(MACHINES / name, role, self.programs, self.children)

    def set_up(self, machine, *command):
        self.commands[machine.name] = list(command)
        machine.set_up(*command)

    def start_apiserver(self, nodes=(NODE,)):
        api = kubeapi.FakeAPI(API_PORT, MACHINES / "api.crt", MACHINES / "api.key", "token")
        for node in nodes:
            api.put(kubeapi.NODES, node)
        api.put(kubeapi.SERVICES, kubeapi.service("kubernetes", "10.96.0.1"))
        api.put(kubeapi.SLICES, kubeapi.endpoint_slice("kubernetes", ["192.0.2.10"], API_PORT))
        return api

    def connect_nodes(self):
        """The machines of the node network each need a network namespace, for their device."""
        topology = Topology()
        for machine in self.n1, self.n2, self.n_worker:
            topology.host(machine.name, NODE_LAN[machine.name], "switch", gateway=254)
            machine.launcher = topology.launcher(machine.name)
        for server in self.n1, self.n2:
            with network_namespace(server.name):
                self.start_apiserver()
                Echo(self.ssh.name, port=SSH_PORT)

    def start_etcd(self):
        url = f"http://{LOOPBACK}:{ETCD_PORT}"
        command = ["etcd", "--data-dir", WORK / "etcd", "--listen-client-urls", url, "--advertise-client-urls", url]
        self.children.start("etcd", command)
        wait_until("etcd listens", lambda: is_listening(ETCD_PORT), self.children)


def etcd(method, request):
    with urlopen(f"http://{LOOPBACK}:{ETCD_PORT}/v3/kv/{method}", json.dumps(request).encode(), 30) as answer:
        return json.load(answer)


def to_base64(text):
    return base64.b64encode(text.encode()).decode()


def dynamic_port(server, worker):
    def ports():
        rows = server.ctl("exposures")
        return [row["port"] for row in rows if (row["client"], row["name"]) == (worker.name, "dynamic") and row["healthy"]]

    server.wait(f"{worker.name} has its dynamic port", lambda: any(ports()))
    return ports()[0]


def enrolment(server):
    return server.ctl("enrolment", "list")


def wait_for_enrolment(server, released):
    """Later versions may add keys."""
    def is_kept():
        present = enrolment(server)
        return all(
            len(present[kind]) == len(released[kind])
            and all(any(row.items() <= other.items() for other in present[kind]) for row in released[kind])
            for kind in ("workers", "invitations"))

    server.wait(f"{server.name} lists {released}", is_kept)


def text_of(machine, *arguments):
    return output_of([machine.programs / "gotunnelctl", *arguments, "--socket", machine.admin.path])


def transfer_enrolment(server, direction, file="export.json"):
    text_of(server, "enrolment", direction, MACHINES / file)


def node_address(machine):
    return wait_for(f"{machine.name} has a node address", machine.node_address)
