"""A stand-in for flannel with `--iface=wg0`, whose pods run, so that their restart has its usual effect."""

import contextlib
import ipaddress
import json
import threading
from collections.abc import Iterator
from typing import Any

from .flannel import NAMESPACE, Flannel
from .lab import LabError, get, kubectl, kubelab, run
from .overlay import Peer

ANNOTATION = "flannel.alpha.coreos.com/public-ip"
PROGRAM = "/usr/local/bin/flanneld"
"""It prints its arguments, which the kubelet has expanded."""


class FlannelOnWireGuard(Flannel):
    mtu = 1370

    def __init__(self) -> None:
        self._started: dict[str, str] = {}
        """The uid of each Node's latest pod."""
        self._peers: dict[str, Peer] = {}

    def install(self, node: str) -> None:
        super().install(node)
        script = "#!/bin/sh\necho \"$@\"\ntrap exit TERM\nsleep 999999 &\nwait\n"
        run(node, "install", "/dev/stdin", PROGRAM, stdin=script)

    def manifests(self) -> list[dict[str, Any]]:
        namespace, settings, agent = super().manifests()
        pod = agent["spec"]["template"]["spec"]
        del pod["nodeSelector"]
        pod["tolerations"] = [{"operator": "Exists"}]
        pod["volumes"] = [{"name": "program", "hostPath": {"path": PROGRAM}}]
        container = pod["containers"][0]
        container["image"] = "localhost/tools:lab"
        container["args"].append("--iface=wg0")
        container["volumeMounts"] = [{"name": "program", "mountPath": container["command"][0]}]
        return [namespace, settings, agent]

    def reconcile(self) -> None:
        """Only a new pod makes its Node's device. A Node whose device has vanished stays without one."""
        for pod in get("-n", NAMESPACE, "pods")["items"]:
            node, uid = pod["spec"].get("nodeName"), pod["metadata"]["uid"]
            if pod["status"]["phase"] == "Running" and self._started.get(node) != uid and (address := self._address(node, uid)):
                self._start(node, address)
                self._started[node] = uid

    def _address(self, node: str, uid: str) -> str | None:
        """That of the first `--iface`. The apiserver may not reach the kubelet at present, so this reads the Node's own log."""
        words = kubelab("exec", node, "sh", "-c", f"cat /var/log/pods/*_{uid}/*/*.log").stdout.split()
        interface = next((word.removeprefix("--iface=") for word in words if word.startswith("--iface=")), None)
        if interface != "wg0":
            return interface
        return str(json.loads(run(node, "ip", "-json", "-4", "address", "show", interface))[0]["addr_info"][0]["local"])

    def _start(self, node: str, address: str) -> None:
        own = self._peers[node] = Peer(node, address, ipaddress.IPv4Network(self.pod_range(get("node", node))))
        others = [peer for peer in self._peers.values() if peer != own]
        self.connect(self.device, own, others)
        self.program(own, others)
        kubectl("annotate", "--overwrite", "node", node, f"{ANNOTATION}={address}")
        for other in others:
            if self.device in run(other.name, "ip", "link"):
                self.connect(self.device, other, [own])

    @contextlib.contextmanager
    def running(self) -> Iterator[None]:
        """Acts on new pods during the block."""
        def work() -> None:
            while not is_over.wait(0.3):
                try:
                    self.reconcile()
                except LabError as error:
                    errors.append(error)

        is_over = threading.Event()
        errors: list[LabError] = []
        thread = threading.Thread(target=work, daemon=True)
        thread.start()
        try:
            yield
        finally:
            is_over.set()
            thread.join()
        if errors:
            raise errors[0]
