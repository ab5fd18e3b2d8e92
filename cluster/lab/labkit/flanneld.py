"""The real flanneld from $KUBELAB_FLANNEL, in a DaemonSet with the settings of its stock manifest."""

from pathlib import Path
from typing import Any

from .flannel import NAMESPACE, DualStackFlannel, Flannel
from .images import IPTABLES, make_image
from .lab import given_programs, kubectl
from .overlay import service_account


class Flanneld(Flannel):
    """The CNI configuration stays that of the stand-in: it is what flannel's own plugin passes on to `bridge`."""

    def images(self) -> list[Path]:
        program = given_programs("KUBELAB_FLANNEL", "flanneld") / "flanneld"
        return [make_image("localhost/flannel-io/flannel:lab", "--file", f"/opt/bin/flanneld={program}", *IPTABLES)]

    def manifests(self) -> list[dict[str, Any]]:
        namespace, settings, agent = super().manifests()
        pod = agent["spec"]["template"]["spec"]
        del pod["nodeSelector"]
        pod["serviceAccountName"] = "flannel"
        pod["tolerations"] = [{"operator": "Exists", "effect": "NoSchedule"}]
        pod["volumes"] = [
            {"name": "run", "hostPath": {"path": "/run/flannel", "type": "DirectoryOrCreate"}},
            {"name": "flannel-cfg", "configMap": {"name": settings["metadata"]["name"]}},
        ]
        mounts = {"run": "/run/flannel", "flannel-cfg": "/etc/kube-flannel"}
        pod["containers"][0] |= {
            "securityContext": {"capabilities": {"add": ["NET_ADMIN", "NET_RAW"]}},
            "volumeMounts": [{"name": name, "mountPath": path} for name, path in mounts.items()],
        }
        verbs = {"pods": ["get"], "nodes": ["get", "list", "watch"], "nodes/status": ["patch"]}
        rules = [{"apiGroups": [""], "resources": [resource], "verbs": allowed} for resource, allowed in verbs.items()]
        return [namespace, *service_account(NAMESPACE, "flannel", rules), settings, agent]

    def reconcile(self) -> None:
        kubectl("-n", NAMESPACE, "rollout", "status", f"daemonset/{self.agent[1]}")


class DualStackFlanneld(Flanneld, DualStackFlannel):
    pass
