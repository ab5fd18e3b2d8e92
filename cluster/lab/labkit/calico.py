"""A stand-in for Calico with VXLAN, its own address blocks, and the iptables data plane."""

import contextlib
import json
import shutil
from collections.abc import Iterator
from typing import Any, Literal

from .lab import SOURCES, host_path, run
from .overlay import POD_SUBNET, Overlay, Peer, config_map, daemon_set, field_variable, set_rules

BLOCKS = {
    "c1": "10.244.171.0/26",
    "c2": "10.244.59.128/26",
    "c3": "10.244.223.64/26",
    "n1": "10.244.40.192/26",
    "w1": "10.244.190.64/26",
    "w2": "10.244.102.128/26",
}
"""Calico picks them from its pool by a hash of the Node's name. None is in a Node's spec.podCIDR."""

EXCLUDED_INTERFACES = ("lo", "cali", "veth", "vxlan.calico")

HOOKS = {
    "-I PREROUTING -j cali-PREROUTING": "raw",
    "-I POSTROUTING -j cali-POSTROUTING": "nat",
    "-I INPUT -j cali-INPUT": "filter",
    "-I FORWARD -j cali-FORWARD": "filter",
}


class Calico(Overlay):
    device, vni, port = "vxlan.calico", 4096, 4789
    agent = ("kube-system", "calico-node")

    def manifests(self) -> list[dict[str, Any]]:
        settings = {
            "DATASTORE_TYPE": "kubernetes",
            "CLUSTER_TYPE": "k8s",
            "IP": "autodetect",
            "CALICO_IPV4POOL_IPIP": "Never",
            "CALICO_IPV4POOL_VXLAN": "Always",
            "FELIX_DEFAULTENDPOINTTOHOSTACTION": "ACCEPT",
        }
        backend = {"configMapKeyRef": {"name": "calico-config", "key": "calico_backend"}}
        variables = [field_variable("NODENAME", "spec.nodeName"), {"name": "CALICO_NETWORKING_BACKEND", "valueFrom": backend}]
        variables += [{"name": name, "value": value} for name, value in settings.items()]
        container = {"name": "calico-node", "image": "localhost/calico/node:lab", "env": variables}
        return [
            config_map("kube-system", "calico-config", {"calico_backend": "vxlan", "typha_service_name": "none"}),
            daemon_set(*self.agent, {"k8s-app": "calico-node"}, container),
        ]

    def install(self, node: str) -> None:
        shutil.copy(SOURCES / "cluster/lab/calico-plugin", host_path(node, "/usr/lib/cni/calico"))
        super().install(node)

    def plugin(self, node: str) -> dict[str, Any]:
        return {"type": "calico", "ipam": {"type": "host-local", "ranges": [[{"subnet": BLOCKS[node]}]]}}

    def uses_internal_ip(self, container: dict[str, Any]) -> bool:
        return {"name": "IP_AUTODETECTION_METHOD", "value": "kubernetes-internal-ip"} in container["env"]

    def detect_address(self, node: str) -> str:
        """The method first-found, which begins with the newest interface."""
        links = json.loads(run(node, "ip", "-json", "-4", "address"))
        links = [link for link in links if not link["ifname"].startswith(EXCLUDED_INTERFACES)]
        return str(max(links, key=lambda link: int(link["ifindex"]))["addr_info"][0]["local"])

    def pod_range(self, node: dict[str, Any]) -> str:
        return BLOCKS[node["metadata"]["name"]]

    def program(self, own: Peer, others: list[Peer]) -> None:
        run(own.name, "ip", "route", "replace", "blackhole", str(own.pods))
        tunnel = f"-p udp --dport {self.port}"
        known_nodes = "\n".join(f"-A cali-INPUT {tunnel} -s {peer.endpoint} -j ACCEPT" for peer in others)
        # Felix keeps its verdicts in the upper half of the packet mark, and clears those bits in each packet.
        rules = f"""\
*raw
:cali-PREROUTING -
-A cali-PREROUTING -j MARK --set-xmark 0/0x1f0000
-A cali-PREROUTING {tunnel} -j NOTRACK
-A cali-PREROUTING -i cali+ -m rpfilter --validmark --invert -j DROP
COMMIT
*nat
:cali-POSTROUTING -
-A cali-POSTROUTING -s {POD_SUBNET} ! -d {POD_SUBNET} -j MASQUERADE --random-fully
-A cali-POSTROUTING -o {self.device} -m addrtype ! --src-type LOCAL --limit-iface-out -m addrtype --src-type LOCAL -j MASQUERADE
COMMIT
*filter
:cali-INPUT -
:cali-FORWARD -
:cali-from-workload -
:cali-to-workload -
:cali-egress -
:cali-ingress -
{known_nodes}
-A cali-INPUT {tunnel} -j DROP
-A cali-INPUT -i cali+ -j cali-from-workload
-A cali-INPUT -i cali+ -j ACCEPT
-A cali-FORWARD -i cali+ -j cali-from-workload
-A cali-FORWARD -o cali+ -j cali-to-workload
-A cali-from-workload -m conntrack --ctstate RELATED,ESTABLISHED -j RETURN
-A cali-from-workload -m conntrack --ctstate INVALID -j DROP
-A cali-from-workload {tunnel} -j DROP
-A cali-from-workload -j cali-egress
-A cali-to-workload -m conntrack --ctstate RELATED,ESTABLISHED -j RETURN
-A cali-to-workload -m conntrack --ctstate INVALID -j DROP
-A cali-to-workload -j cali-ingress
COMMIT
"""
        set_rules(own.name, rules, HOOKS)


@contextlib.contextmanager
def policy(node: str, direction: Literal["ingress", "egress"], *allowed: str) -> Iterator[None]:
    """A NetworkPolicy for all pods on `node`, as Felix enforces it: only connections with the `allowed` addresses pass."""
    chain, side = f"cali-{direction}", "-s" if direction == "ingress" else "-d"
    try:
        for address in allowed:
            run(node, "iptables", "-A", chain, side, address, "-j", "RETURN")
        run(node, "iptables", "-A", chain, "-j", "DROP")
        yield
    finally:
        run(node, "iptables", "-F", chain)
