"""What the stand-ins for flannel and Calico share. No agent runs: `reconcile` gives each Node the state that one would."""

import ipaddress
import json
from abc import ABC, abstractmethod
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from .lab import get, host_path, internal_ip, kubectl, manifest, run, shell, wait_for

POD_SUBNET = "10.244.0.0/16"
MTU = 1450


@dataclass(frozen=True)
class Peer:
    """A Node, as the overlay knows it."""

    name: str
    endpoint: str
    """The address at which it sends and receives VXLAN."""
    pods: ipaddress.IPv4Network | ipaddress.IPv6Network

    @property
    def gateway(self) -> ipaddress.IPv4Address | ipaddress.IPv6Address:
        """The address of its VXLAN device."""
        return self.pods.network_address

    @property
    def mac(self) -> str:
        return "02:00:" + self.gateway.packed[:8][-4:].hex(":")


def daemon_set(namespace: str, name: str, labels: dict[str, str], container: dict[str, Any]) -> dict[str, Any]:
    """No Node matches its selector, because its image does not exist here."""
    pod = {"hostNetwork": True, "nodeSelector": {"lab.example/runs-cni": "true"}, "containers": [container]}
    return {
        "apiVersion": "apps/v1",
        "kind": "DaemonSet",
        "metadata": {"namespace": namespace, "name": name, "labels": labels},
        "spec": {"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}},
    }


def config_map(namespace: str, name: str, data: dict[str, str]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"namespace": namespace, "name": name}, "data": data}


def service_account(namespace: str, name: str, rules: list[dict[str, list[str]]]) -> list[dict[str, Any]]:
    """With a ClusterRole of the same name."""
    group = "rbac.authorization.k8s.io"
    common: dict[str, Any] = {"apiVersion": f"{group}/v1", "metadata": {"name": name}}
    subject = {"kind": "ServiceAccount", "namespace": namespace, "name": name}
    role = {"apiGroup": group, "kind": "ClusterRole", "name": name}
    return [
        {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"namespace": namespace, "name": name}},
        common | {"kind": "ClusterRole", "rules": rules},
        common | {"kind": "ClusterRoleBinding", "roleRef": role, "subjects": [subject]},
    ]


def field_variable(name: str, path: str) -> dict[str, Any]:
    return {"name": name, "valueFrom": {"fieldRef": {"fieldPath": path}}}


def set_rules(node: str, rules: str, hooks: dict[str, str], program: str = "iptables") -> None:
    """Replaces the chains that `rules` declares. `hooks` maps an iptables command that ends in a jump to its table."""
    run(node, f"{program}-restore", "--noflush", stdin=rules)
    adding = [f"{program} -t {table} -C {hook[3:]} 2> /dev/null || {program} -t {table} {hook}" for hook, table in hooks.items()]
    shell(node, "\n".join(adding))


def nodes_with_ranges() -> list[dict[str, Any]]:
    nodes: list[dict[str, Any]] = get("nodes")["items"]
    return nodes if all("podCIDR" in node["spec"] for node in nodes) else []


class Overlay(ABC):
    """VXLAN between all Nodes, with static neighbours and routes."""

    device: str
    mtu: int = MTU
    vni: int
    port: int
    agent: tuple[str, str]
    """The namespace and name of the DaemonSet."""

    @abstractmethod
    def manifests(self) -> list[dict[str, Any]]: ...

    @abstractmethod
    def plugin(self, node: str) -> dict[str, Any]:
        """Its entry in the node's CNI configuration, which is a template of containerd's."""

    @abstractmethod
    def uses_internal_ip(self, container: dict[str, Any]) -> bool:
        """Whether the agent, with these settings, takes the Node's InternalIP."""

    @abstractmethod
    def detect_address(self, node: str) -> str:
        """The address that it takes otherwise."""

    @abstractmethod
    def pod_range(self, node: dict[str, Any]) -> str: ...

    @abstractmethod
    def program(self, own: Peer, others: list[Peer]) -> None:
        """Everything but the device and the routes through it."""

    def images(self) -> list[Path]:
        return []

    def install(self, node: str) -> None:
        template = host_path(node, "/etc/cni/template.json")
        template.parent.mkdir(exist_ok=True)
        plugins = [self.plugin(node), {"type": "portmap", "capabilities": {"portMappings": True}}]
        template.write_text(json.dumps({"cniVersion": "1.0.0", "name": "pods", "plugins": plugins}))
        # Strict, as on Red Hat's systems: a packet that arrives by another path than its reply would take is dropped.
        shell(node, "printf 'net.ipv4.conf.%s.rp_filter=1\\n' all default >> /etc/sysctl.conf; sysctl -qp")

    def apply_manifests(self) -> None:
        kubectl("create", "-f", "-", stdin=manifest(self.manifests()))

    def container(self) -> dict[str, Any]:
        namespace, name = self.agent
        return dict(get("-n", namespace, "daemonset", name)["spec"]["template"]["spec"]["containers"][0])

    def peers(self) -> list[Peer]:
        uses_internal_ip = self.uses_internal_ip(self.container())
        return [
            Peer(
                node["metadata"]["name"],
                internal_ip(node) if uses_internal_ip else self.detect_address(node["metadata"]["name"]),
                ipaddress.IPv4Network(self.pod_range(node)),
            )
            for node in wait_for("each Node has a podCIDR", nodes_with_ranges)
        ]

    def reconcile(self) -> None:
        peers = self.peers()
        for own in peers:
            others = [peer for peer in peers if peer != own]
            self.connect(self.device, own, others)
            self.program(own, others)

    def connect(self, device: str, own: Peer, others: list[Peer]) -> None:
        parent = json.loads(run(own.name, "ip", "-json", "address", "show", "to", own.endpoint))
        link = next(link["ifname"] for link in parent if "ifname" in link)
        script = f"""
            if ! ip -details link show {device} 2> /dev/null | grep -q 'local {own.endpoint} '; then
                ip link delete {device} 2> /dev/null || true
                ip link add {device} address {own.mac} mtu {self.mtu} up \\
                    type vxlan id {self.vni} local {own.endpoint} dev {link} dstport {self.port} nolearning
                ip address add {own.gateway} dev {device}
            fi
        """
        for peer in others:
            script += f"""
                ip neighbor replace {peer.gateway} lladdr {peer.mac} dev {device} nud permanent
                bridge fdb replace {peer.mac} dev {device} dst {peer.endpoint} self permanent
                ip route replace {peer.pods} via {peer.gateway} dev {device} onlink
            """
        shell(own.name, script)
