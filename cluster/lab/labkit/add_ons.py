"""Real programs that run beside the real flanneld: kube-router's NetworkPolicy controller, and MetalLB."""

from pathlib import Path
from typing import Any

from .flanneld import Flanneld
from .images import IPTABLES, image_named_in, make_image
from .lab import given_programs, kubectl
from .overlay import daemon_set, field_variable, service_account


class FlanneldWithKubeRouter(Flanneld):
    """As in k3s, which embeds both. The program comes from $KUBELAB_KUBE_ROUTER."""

    image: str = "localhost/cloudnativelabs/kube-router:lab"

    def images(self) -> list[Path]:
        program: Path = given_programs("KUBELAB_KUBE_ROUTER", "kube-router") / "kube-router"
        return [*super().images(), make_image(self.image, *IPTABLES, "ipset", "ip", "conntrack", str(program))]

    def manifests(self) -> list[dict[str, Any]]:
        container: dict[str, Any] = {
            "name": "kube-router",
            "image": self.image,
            "command": ["kube-router", "--run-firewall=true", "--run-router=false", "--run-service-proxy=false"],
            "env": [field_variable("NODE_NAME", "spec.nodeName")],
            "securityContext": {"privileged": True},
        }
        agent: dict[str, Any] = daemon_set("kube-system", "kube-router", {"k8s-app": "kube-router"}, container)
        pod: dict[str, Any] = agent["spec"]["template"]["spec"]
        del pod["nodeSelector"]
        pod |= {"serviceAccountName": "kube-router", "tolerations": [{"operator": "Exists"}]}
        reads_all: list[dict[str, list[str]]] = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["get", "list", "watch"]}]
        return [*super().manifests(), *service_account("kube-system", "kube-router", reads_all), agent]

    def reconcile(self) -> None:
        super().reconcile()
        kubectl("-n", "kube-system", "rollout", "status", "daemonset/kube-router")


class FlanneldWithMetalLB(Flanneld):
    """From $KUBELAB_METALLB, with its stock manifest and no pool. Its pods start once a Node without a taint has joined."""

    programs: tuple[str, ...] = ("controller", "speaker")
    manifest: str = "metallb-native.yaml"

    def _given(self, name: str) -> Path:
        return given_programs("KUBELAB_METALLB", *self.programs, self.manifest) / name

    def _image(self, program: str) -> Path:
        name: str = image_named_in(self._given(self.manifest), f"metallb/{program}")
        return make_image(name, "--program", str(self._given(program)), "--entrypoint", program)

    def images(self) -> list[Path]:
        return [*super().images(), *map(self._image, self.programs)]

    def apply_manifests(self) -> None:
        super().apply_manifests()
        kubectl("create", "--validate=false", "-f", "-", stdin=self._given(self.manifest).read_text())
