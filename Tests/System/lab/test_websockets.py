"""kubectl's exec and port-forward over WebSocket, from the Node `near` to a pod on `far`.

The apiserver of 1.34 still speaks SPDY to the kubelet, so a WebSocket crosses the tunnel only if kubectl runs on a worker.
"""

import os
import re
import shutil
import subprocess
from dataclasses import replace

import pytest
from labkit.lab import HOME, KUBELAB, host_path, kubelab, spawn
from labkit.probes import Probe

from . import podnet
from .labs import CALICO, FLANNEL
from .node_network import PAIRS
from .stream import Lines

pytestmark = [
    pytest.mark.labs(CALICO, FLANNEL),
    pytest.mark.parametrize(("near", "far"), PAIRS),
    # SPDY shows that the tests can tell the two apart.
    pytest.mark.parametrize("protocol", ["websocket", "spdy"]),
]


@pytest.fixture
def kubectl_on_near(near, protocol):
    """The arguments of kubelab for a kubectl that logs its requests."""
    kubeconfig = f"{HOME}/websockets.conf"
    shutil.copy(host_path("c1", "/etc/kubernetes/admin.conf"), host_path(near, kubeconfig))
    switches = ["KUBECTL_REMOTE_COMMAND_WEBSOCKETS=false", "KUBECTL_PORT_FORWARD_WEBSOCKETS=false"] if protocol == "spdy" else []
    yield ["exec", near, "env", *switches, "kubectl", f"--kubeconfig={kubeconfig}", "-v=6"]
    host_path(near, kubeconfig).unlink()


def _assert_upgraded_once(log, subresource, protocol):
    """A WebSocket begins with GET, and SPDY with POST. If the first is refused, kubectl silently tries the second."""
    requests = re.findall(rf'verb="(\w+)" url="[^"]*/{subresource}\b[^"]*" status="(\d*)', log)
    assert requests == [("GET" if protocol == "websocket" else "POST", "101")], log


def test_exec(far, protocol, kubectl_on_near):
    """`cat` ends only if the end of its input arrives, which WebSocket can say since version 5 of Kubernetes' subprotocol."""
    pod, sent = Probe(far).name, os.urandom(1 << 20).hex()
    result = kubelab(*kubectl_on_near, "exec", "-i", pod, "--", "sh", "-c", 'cat; echo "in $PROBE" >&2; exit 7', stdin=sent)
    _assert_upgraded_once(result.stderr, "exec", protocol)
    assert (result.code, result.stdout == sent, f"in {pod}\n" in result.stderr) == (7, True, True), result.stderr


def test_port_forward(near, far, protocol, kubectl_on_near):
    command = [KUBELAB, *kubectl_on_near, "port-forward", "--address=127.0.0.1", Probe(far).name, f":{podnet.PORT}"]
    with spawn(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        lines = Lines(process.stdout)
        while not (listening := re.match(r"Forwarding from 127.0.0.1:(\d+)", lines.take())):
            pass
        # The runtime dials the pod's loopback address.
        target = replace(podnet.pod(far), address="127.0.0.1")
        # `exchange` would close one direction early, at which containerd ends both.
        with podnet.connection(podnet.host(near), target, ("127.0.0.1", int(listening[1]))) as ends:
            for sender, receiver in (ends, reversed(ends)):
                message = os.urandom(40_000)
                sender.sendall(message)
                with receiver.makefile("rb") as received:
                    assert received.read(len(message)) == message
        _assert_upgraded_once("\n".join(line for _, line in lines.received), "portforward", protocol)
