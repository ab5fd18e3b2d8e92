"""Pods that say where they run and who has called, and Services in front of them."""

import contextlib
import itertools
import json
import os
from dataclasses import dataclass

from labkit.lab import LabError, get, kubectl, kubelab, temporary_objects, wait_for

from . import workloads
from .podnet import REPLY_TIMEOUT, TCP, UDP

WHO, ECHO = 7100, 7101
"""WHO answers a line with the Node's name and the caller's address; by TCP it then echoes. ECHO returns each datagram."""

# A socat that forks for each datagram loses some. The image has no Perl modules, so AF_INET and SOCK_DGRAM are both a 2.
_DATAGRAMS = """
($port, $node) = @ARGV;
socket(S, 2, 2, 0) && bind(S, pack("S n x12", 2, $port)) or die $!;
while ($peer = recv(S, $data, 65536, 0)) {
    send(S, $node ? "$node " . join(".", unpack("x4 C4", $peer)) : $data, 0, $peer);
}
"""
# As the first process, the shell ignores SIGTERM, and so serves for all of its grace period.
_PROGRAM = f"""
trap exit USR1
who='read -r _; echo $NODE $SOCAT_PEERADDR'
perl -e '{_DATAGRAMS}' {ECHO} &
perl -e '{_DATAGRAMS}' {WHO} $NODE &
socat -t{REPLY_TIMEOUT} TCP4-LISTEN:{WHO},fork,reuseaddr "SYSTEM:$who; cat" &
wait
"""
_PORTS = {"tcp": ("TCP", WHO), "udp": ("UDP", WHO), "echo": ("UDP", ECHO)}
_SELECTED = "backend"
_marker_ports = itertools.count(7200)
# A datagram from a port that was just used would follow its conntrack entry to the earlier endpoint.
_source_ports = itertools.cycle(range(21_000, 30_000))


@dataclass(frozen=True)
class Backend:
    node: str
    role: str = "pod"
    """With `host`, it is on the Node's network."""

    @property
    def name(self):
        return f"backend-{self.node}-{self.role}"

    def manifest(self):
        container = {
            "name": "backend",
            "image": "localhost/tools:lab",
            "command": ["sh", "-c", _PROGRAM],
            "env": [{"name": "NODE", "value": self.node}],
            "startupProbe": {"tcpSocket": {"port": WHO}, "periodSeconds": 1, "failureThreshold": 300},
        }
        spec = {"nodeName": self.node, "hostNetwork": self.role == "host", "terminationGracePeriodSeconds": 1}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": self.name}, "spec": spec | {"containers": [container]}}


@contextlib.contextmanager
def running(*backends):
    with temporary_objects([backend.manifest() for backend in backends]):
        kubectl("wait", "--for=condition=Ready", "--timeout=170s", *(f"pod/{backend.name}" for backend in backends))
        yield


@contextlib.contextmanager
def terminating(backend):
    """The pod is deleted, but serves until the context ends."""
    kubectl("delete", "pod", backend.name, "--grace-period=600", "--wait=false")
    try:
        yield
    finally:
        # The kubelet does not cut short a grace period that has begun. The command may be killed with its container.
        kubelab("kubectl", "exec", backend.name, "--", "kill", "-USR1", "1")


class Service:
    """Each change returns when kube-proxy has applied it on `nodes`, so a test needs to repeat no request."""

    def __init__(self, lab, nodes, name):
        self._lab, self._nodes, self.name = lab, nodes, name
        self.spec = get("service", name)["spec"]

    def cluster_address(self, port):
        return self.spec["clusterIP"], _PORTS[port][1]

    def node_port(self, port):
        return next(entry["nodePort"] for entry in self.spec["ports"] if entry["name"] == port)

    def change(self, **settings):
        patched = kubectl("patch", "service", self.name, "-o", "json", "-p", json.dumps({"spec": settings}))
        self.spec = json.loads(patched)["spec"]
        self._wait_for_kube_proxy()

    def select(self, *backends):
        names = {backend.name for backend in backends}
        if others := self._endpoints().keys() - names:
            kubectl("label", "pods", *others, f"{_SELECTED}-")
        kubectl("label", "--overwrite", "pods", *names, f"{_SELECTED}={self.name}")
        self.wait_until(f"its endpoints are {sorted(names)}", lambda endpoints: endpoints.keys() == names)

    def wait_until(self, what, holds):
        """`holds` gets the entry of each pod's name in the EndpointSlices."""
        wait_for(f"{self.name}: {what}", lambda: holds(self._endpoints()))
        self._wait_for_kube_proxy()

    def _endpoints(self):
        slices = get("endpointslices", "-l", f"kubernetes.io/service-name={self.name}")["items"]
        return {endpoint["targetRef"]["name"]: endpoint for item in slices for endpoint in item["endpoints"] or []}

    def _wait_for_kube_proxy(self):
        """Watches keep their order, so a kube-proxy that has a later Service and EndpointSlice has all earlier changes."""
        address, port = "10.244.255.1", next(_marker_ports)
        marker = workloads.service_at(address, port)
        # Between those of the apiserver and the DNS. Any other could have the Nodes replace their tables, just as the test calls.
        marker[0]["spec"]["clusterIP"] = "10.96.0.9"
        with temporary_objects(marker):
            for node in self._nodes:
                workloads.wait_for_endpoints(node, self._lab.proxy_mode, [f"{address}:{port}"])


@contextlib.contextmanager
def service(lab, nodes, *backends, **settings):
    # The labels of an earlier Service stay on the pods, so each has a name of its own.
    name = f"backends-{os.urandom(4).hex()}"
    ports = [{"name": port, "protocol": protocol, "port": number} for port, (protocol, number) in _PORTS.items()]
    spec = {"selector": {_SELECTED: name}, "ports": ports, **settings}
    with temporary_objects([{"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": spec}]):
        created = Service(lab, nodes, name)
        created.select(*backends)
        yield created


@contextlib.contextmanager
def call(source, address, port="tcp", timeout=REPLY_TIMEOUT):
    """The socket, the Node that has answered, and the source address that it saw."""
    kind, source_port = (TCP, 0) if port == "tcp" else (UDP, next(_source_ports))
    with source.socket(kind, source_port, timeout) as caller:
        caller.connect(address)
        caller.send(b"\n")
        node, seen = caller.recv(100).decode().split()
        yield caller, node, seen


def ask(source, address, port):
    try:
        with call(source, address, port) as (_, node, seen):
            return node, seen
    except OSError as error:
        raise LabError(f"{port} from {source.name} to {address[0]}:{address[1]}: {error}") from None
