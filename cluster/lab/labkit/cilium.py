"""The real Cilium from $KUBELAB_CILIUM, with VXLAN. Its agents are services of the hosts; no operator, Envoy or Hubble runs."""

import json
import shutil
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from .lab import DIRECTORY, cgroup2_mount, expect, get, given_programs, host_path, kubectl, manifest, run, shell, wait_for
from .overlay import config_map, daemon_set, service_account

FILES: Path = DIRECTORY / "cilium"
"""A copy that the hosts can see."""

UNIT: str = f"""\
[Service]
ExecStart={FILES}/cilium-agent --config-dir=/etc/cilium --k8s-kubeconfig-path={FILES}/kubeconfig
Environment=K8S_NODE_NAME=%H PATH={FILES}:/usr/sbin:/usr/bin
Restart=always
RestartSec=3
StandardOutput=append:/var/log/cilium.log
"""

# Like the pod of a DaemonSet, it starts once the Node has joined.
TRIGGER: str = """\
[Path]
PathExists=/var/lib/kubelet/pki/kubelet-client-current.pem
[Install]
WantedBy=multi-user.target
"""


@dataclass(frozen=True)
class Cilium:
    replaces_kube_proxy: bool = False
    """With bpf.masquerade, and so with eBPF host routing."""
    has_ipv6: bool = False

    def settings(self) -> dict[str, str]:
        """The Helm chart's defaults, but for what needs the operator or Envoy."""
        uses_ebpf = json.dumps(self.replaces_kube_proxy)
        return {
            "routing-mode": "tunnel",
            "tunnel-protocol": "vxlan",
            "enable-ipv6": json.dumps(self.has_ipv6),
            "ipam": "kubernetes",
            "enable-l7-proxy": "false",
            "kube-proxy-replacement": uses_ebpf,
            "enable-bpf-masquerade": uses_ebpf,
            "write-cni-conf-when-ready": "/etc/cni/net.d/05-cilium.conflist",
        }

    def _programs(self) -> Path:
        return given_programs("KUBELAB_CILIUM", "cilium-agent", "cilium-cni", "cilium-health-responder", "clang", "bpf", "crds")

    def images(self) -> list[Path]:
        self._programs()
        return []

    def install(self, node: str) -> None:
        if not FILES.exists():
            shutil.copytree(self._programs(), FILES, symlinks=True)
        cgroups = cgroup2_mount(node)
        expect(cgroups, "Cilium needs cgroup v2, alone or beside v1")
        files = {f"/etc/cilium/{key}": value for key, value in (self.settings() | {"cgroup-root": cgroups}).items()}
        files |= {"/usr/lib/systemd/system/cilium.service": UNIT, "/usr/lib/systemd/system/cilium.path": TRIGGER}
        shell(node, f"mkdir -p /etc/cilium /var/lib/cilium; cp -r {FILES}/bpf /var/lib/cilium")
        run(node, "ln", "-s", str(FILES / "cilium-cni"), "/usr/lib/cni")
        for path, text in files.items():
            host_path(node, path).write_text(text)
        # Cilium writes the configuration itself.
        run(node, "sed", "-i", "/conf_template/d", "/etc/containerd/config.toml")
        run(node, "systemctl", "restart", "containerd")
        if node != "c1":
            run(node, "systemctl", "enable", "--now", "cilium.path")

    def apply_manifests(self) -> None:
        everything = [{"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]}]
        container = {"name": "cilium-agent", "image": "localhost/cilium/cilium:lab"}
        objects = [
            *service_account("kube-system", "cilium", everything),
            config_map("kube-system", "cilium-config", self.settings()),
            daemon_set("kube-system", "cilium", {"k8s-app": "cilium"}, container),
        ]
        kubectl("create", "-f", "-", stdin=manifest(objects))
        kubectl("create", "--validate=false", "--recursive", "-f", str(FILES / "crds"))
        kubeconfig = json.loads(kubectl("config", "view", "--raw", "-o", "json"))
        token = kubectl("-n", "kube-system", "create", "token", "cilium", "--duration=24h")
        kubeconfig["users"][0]["user"] = {"token": token.strip()}
        (FILES / "kubeconfig").write_text(json.dumps(kubeconfig))
        run("c1", "systemctl", "enable", "--now", "cilium.path")

    def reconcile(self) -> None:
        for node in get("nodes")["items"]:
            name = node["metadata"]["name"]
            is_ready = partial(run, name, "curl", "-fsS", "--write-out", "ready", "http://127.0.0.1:9879/healthz")
            wait_for(f"Cilium is ready on {name}", is_ready)
