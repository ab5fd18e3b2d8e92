"""The machines of a recording."""

import base64
import json
from pathlib import Path
from urllib.request import urlopen

from tunnelkit import kubeapi
from tunnelkit.admin import output_of
from tunnelkit.network import LOOPBACK, is_listening
from tunnelkit.processes import wait_until

from support.machines import Machine
from support.traffic import Echo

WORK = Path("/run/golden")
MACHINES = WORK / "machines"
RECORDED_AT = 1_767_225_600  # 2026-01-01
SSH_PORT, FIXED_PORT, UDP_PORT, API_PORT, ETCD_PORT, PROXY_PORT = 2222, 20022, 20053, 6443, 2379, 1080
TARGET = f'target: "{LOOPBACK}:{SSH_PORT}"'
DYNAMIC = f"{{name: dynamic, {TARGET}, remote_port: 0}}"
FIXED = f"{{name: fixed, {TARGET}, remote_port: {FIXED_PORT}}}"
UDP = f"{{name: udp, {TARGET}, remote_port: {UDP_PORT}, protocol: udp}}"


def listening_at(port):
    return ["--advertise", f"{LOOPBACK}:{port}", "--listen", LOOPBACK]


class Site:
    """c1 and c2 are a cluster with Kubernetes, and e1 is one with etcd. The files of c1, exposer and e1-worker are edited."""

    def __init__(self, programs, children):
        self.programs, self.children = programs, children
        self.c1, self.c2, self.e1 = (self.machine(name, "server") for name in ("c1", "c2", "e1"))
        self.proxied, self.exposer, self.node, self.revoked, self.e1_worker = (
            self.machine(name) for name in ("proxied", "exposer", "node", "revoked", "e1-worker"))
        self.ssh = Echo("ssh", port=SSH_PORT)
        self.commands = {}
        """What set up each machine."""
        children.start("proxy", ["microsocks", "-i", LOOPBACK, "-p", PROXY_PORT, "-u", "user", "-P", "password"])

    def machine(self, name, role="client"):
        return Machine(MACHINES / name, role, self.programs, self.children)

    def set_up(self, machine, *command):
        self.commands[machine.name] = list(command)
        machine.set_up(*command)

    def start_apiserver(self):
        api = kubeapi.FakeAPI(API_PORT, MACHINES / "api.crt", MACHINES / "api.key", "token")
        api.put(kubeapi.NODES, kubeapi.node("node", "192.0.2.7"))
        api.put(kubeapi.SERVICES, kubeapi.service("kubernetes", "10.96.0.1"))
        api.put(kubeapi.SLICES, kubeapi.endpoint_slice("kubernetes", ["192.0.2.10"], API_PORT))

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


def transfer_enrolment(server, direction):
    output_of([server.programs / "gotunnelctl", "enrolment", direction, MACHINES / "export.json", "--socket", server.admin.path])
