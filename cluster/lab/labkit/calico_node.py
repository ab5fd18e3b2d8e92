"""The real Calico from $KUBELAB_CALICO, with its stock manifest for VXLAN. Neither Typha nor its controllers run."""

import json
import shutil
from pathlib import Path
from typing import Any

from .calico import Calico
from .images import IPTABLES, image_named_in, make_image
from .lab import CACHE, given_programs, host_path, kubectl
from .overlay import Overlay

PLUGINS: tuple[str, ...] = ("calico", "calico-ipam")
MANIFEST: str = "calico-vxlan.yaml"

# What runit does in Calico's image. Felix exits to take a new configuration.
SERVICES: str = """\
calico-node -startup
calico-node -allocate-tunnel-addrs -allocate-tunnel-addrs-run-once
export FELIX_FELIXHOSTNAME=$NODENAME FELIX_DATASTORETYPE=$DATASTORE_TYPE
while :; do calico-node -node-services || sleep 1; done &
while :; do calico-node -felix || sleep 1; done
"""
FELIX_CONFIGURATION: str = "[global]\nMetadataAddr = None\nLogFilePath = None\nLogSeveritySys = None\n"


def _given(name: str) -> Path:
    return given_programs("KUBELAB_CALICO", "calico-node", *PLUGINS, MANIFEST) / name


class CalicoNode(Calico):
    """The lab installs the CNI plugins and their configuration, in place of the manifest's init containers."""

    def images(self) -> list[Path]:
        configuration: Path = CACHE / "felix.cfg"
        configuration.write_text(FELIX_CONFIGURATION)
        files: list[str] = [f"/bin/calico-node={_given('calico-node')}", f"/etc/calico/felix.cfg={configuration}"]
        contents: list[str] = ["--busybox", "--file", *files, *IPTABLES, "ipset", "ip", "conntrack"]
        name: str = image_named_in(_given(MANIFEST), "calico/node")
        return [make_image(name, *contents, "--entrypoint", "sh", "-ec", SERVICES)]

    def install(self, node: str) -> None:
        for plugin in PLUGINS:
            shutil.copy(_given(plugin), host_path(node, "/usr/lib/cni"))
        Overlay.install(self, node)

    def plugin(self, node: str) -> dict[str, Any]:
        """calico-node writes the kubeconfig, with the address of the apiserver's Service."""
        return {
            "type": "calico",
            "datastore_type": "kubernetes",
            "nodename": node,
            "ipam": {"type": "calico-ipam"},
            "policy": {"type": "k8s"},
            "kubernetes": {"kubeconfig": "/etc/cni/net.d/calico-kubeconfig"},
        }

    def apply_manifests(self) -> None:
        namespace, name = self.agent
        kubectl("create", "--validate=false", "-f", "-", stdin=_given(MANIFEST).read_text())
        kubectl("-n", namespace, "delete", "deployment", "calico-kube-controllers")
        without_installers: str = json.dumps({"spec": {"template": {"spec": {"initContainers": None}}}})
        kubectl("-n", namespace, "patch", "daemonset", name, "-p", without_installers)

    def reconcile(self) -> None:
        namespace, name = self.agent
        kubectl("-n", namespace, "rollout", "status", f"daemonset/{name}")
