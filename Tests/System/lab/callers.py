"""Programs on a Node that hold a connection to an apiserver: kubectl's exec, logs and watch, and a leader."""

import contextlib
import http.client
import itertools
import json
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from labkit.lab import CACHE, HOME, KUBELAB, host_path, kubectl, run, spawn, temporary_objects

from . import podnet
from .health import renewals
from .stream import Lines, follow

TICK = 0.2
"""Seconds between two lines of each stream."""
COUNTER = f"n=0; while echo $((n += 1)); do usleep {TICK * 1e6:.0f}; done"
STREAMS = ("exec", "logs", "watch")
LEASE = "lease"


@dataclass(frozen=True)
class Way:
    """From where, and at which address, a program calls the apiserver."""

    node: str
    name: str
    address: str
    entry: tuple[str, ...] = ()
    """The command that enters a pod's network namespace."""

    @property
    def kubeconfig(self):
        return f"{HOME}/caller-{self.name}.conf"


def from_pod(node):
    return Way(node, "ClusterIP", "10.96.0.1:443", ("nsenter", f"--net=/run/netns/{podnet.pod(node).namespace.name}"))


class Caller:
    """A program that shows progress, until it ends."""

    def __init__(self, way, kind):
        self.way, self.kind = way, kind
        self._process = contextlib.ExitStack()
        self.lines = None

    def __str__(self):
        return f"{self.kind} on {self.way.node} to {self.way.name}"

    def _start(self, *command):
        self.stop()
        command = [KUBELAB, "exec", self.way.node, *self.way.entry, *command]
        process = spawn(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        self.lines = Lines(self._process.enter_context(process).stdout)

    def stop(self):
        self._process.close()

    def last_words(self):
        return [line for _, line in self.lines.received[-2:]]


class Stream(Caller):
    """Its pod is on the caller's own Node, so that nothing of an ordinary Node's streams crosses the tunnel."""

    def start(self):
        pod = f"counter-{self.way.node}"
        arguments = {
            "exec": ["exec", pod, "--", "sh", "-c", COUNTER],
            "logs": ["logs", "--follow", "--tail=1", pod],
            "watch": ["get", "configmap", "clock", "--watch", "-o", r'jsonpath={.data.tick}{"\n"}'],
        }
        self._start("kubectl", f"--kubeconfig={self.way.kubeconfig}", *arguments[self.kind])

    def progress(self, _leases):
        return [arrival for arrival, line in self.lines.received if line.isdigit()]

    def assert_complete(self):
        """kubectl may miss events between its first request and the watch."""
        numbers = [int(line) for _, line in self.lines.received if line.isdigit()][1:]
        assert all(b == a + 1 for a, b in itertools.pairwise(numbers)), f"{self} printed {numbers}"


class Leader(Caller):
    """A kube-scheduler that no pod asks for. It renews every 2 s, and ends after 10 s without success, as is the default."""

    _terms = itertools.count()

    def __init__(self, way):
        super().__init__(way, LEASE)
        self._lease = None

    def start(self):
        # A new lease spares the wait for the old one to expire.
        self._lease = f"leader-{next(self._terms)}"
        settings = {
            "apiVersion": "kubescheduler.config.k8s.io/v1",
            "kind": "KubeSchedulerConfiguration",
            "clientConnection": {"kubeconfig": self.way.kubeconfig},
            "leaderElection": {"resourceNamespace": "default", "resourceName": self._lease},
            "profiles": [{"schedulerName": self._lease}],
            # Otherwise it would first wait for resources that an older k3s lacks.
            "delayCacheUntilActive": True,
        }
        script = 'echo $$; echo "$1" > "$2"; exec "$0" --secure-port=0 --config="$2"'
        self._start("sh", "-c", script, str(CACHE / "kubeadm/bin/kube-scheduler"), json.dumps(settings),
                    f"{self.way.kubeconfig}.scheduler")

    def progress(self, leases):
        return renewals(leases, self._lease)

    def sockets(self):
        """Their local addresses. A leader connects again without a word."""
        rows = run(self.way.node, *self.way.entry, "ss", "-Htnp", "state", "established").splitlines()
        return {row.split()[2] for row in rows if f"pid={self.lines.received[0][1]}," in row}


def _objects(nodes):
    def pod(node):
        container = {"name": "counter", "image": "localhost/tools:lab", "command": ["sh", "-c", f"trap exit TERM; {COUNTER}"]}
        spec = {"nodeName": node, "containers": [container]}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"counter-{node}"}, "spec": spec}

    return [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "clock"}}, *map(pod, nodes)]


@contextlib.contextmanager
def prepared(ways):
    """The pods, the object that is watched, and a kubeconfig for each way."""
    admin = run("c1", "cat", "/etc/kubernetes/admin.conf")
    with contextlib.ExitStack() as undo:
        for way in ways:
            host_path(way.node, way.kubeconfig).write_text(re.sub("server: .*", f"server: https://{way.address}", admin))
            undo.callback(run, way.node, "rm", "-f", way.kubeconfig, f"{way.kubeconfig}.scheduler")
        nodes = {way.node for way in ways}
        undo.callback(kubectl, "delete", "leases", "--all")
        undo.enter_context(temporary_objects(_objects(nodes)))
        kubectl("wait", "--for=condition=Ready", "--timeout=170s", *(f"pod/counter-{node}" for node in nodes))
        yield


_ticks = itertools.count()


def _tick(connection, is_over):
    path, headers = "/api/v1/namespaces/default/configmaps/clock", {"Content-Type": "application/merge-patch+json"}
    while not is_over.wait(TICK):
        connection.request("PATCH", path, json.dumps({"data": {"tick": str(next(_ticks))}}), headers)
        answer = connection.getresponse()
        body = answer.read()
        assert answer.status == http.HTTPStatus.OK, body


@contextlib.contextmanager
def observed(via):
    """Gives the watches their events, and yields the leaders' renewals. Both use only the apiserver of `via`."""
    leases = follow("get", "leases", "--watch-only", "-o", "name", via=via)
    with leases as renewed, follow("proxy", "--port=0", via=via) as proxy, podnet.host(via).socket(podnet.TCP) as socket:
        socket.connect(("127.0.0.1", int(proxy.take().rpartition(":")[2])))
        connection, is_over = http.client.HTTPConnection("127.0.0.1"), threading.Event()
        connection.sock = socket
        with ThreadPoolExecutor() as pool:
            clock = pool.submit(_tick, connection, is_over)
            try:
                yield renewed
            finally:
                is_over.set()
                clock.result()
