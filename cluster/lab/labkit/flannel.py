"""A stand-in for flannel with its stock manifest: the vxlan backend, and --ip-masq."""

import ipaddress
import json
from typing import Any

from . import dual_stack
from .lab import internal_ip, of_version, run
from .overlay import POD_SUBNET, Overlay, Peer, config_map, daemon_set, field_variable, nodes_with_ranges, set_rules

NAMESPACE = "kube-flannel"


class Flannel(Overlay):
    device, vni, port = "flannel.1", 1, 8472
    agent = (NAMESPACE, "kube-flannel-ds")

    def network(self) -> dict[str, Any]:
        return {"Network": POD_SUBNET, "EnableNFTables": False, "Backend": {"Type": "vxlan"}}

    def manifests(self) -> list[dict[str, Any]]:
        container = {
            "name": "kube-flannel",
            "image": "localhost/flannel-io/flannel:lab",
            "command": ["/opt/bin/flanneld"],
            "args": ["--ip-masq", "--kube-subnet-mgr"],
            "env": [field_variable("POD_NAME", "metadata.name"), field_variable("POD_NAMESPACE", "metadata.namespace")],
        }
        return [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
            config_map(NAMESPACE, "kube-flannel-cfg", {"net-conf.json": json.dumps(self.network(), indent=2)}),
            daemon_set(*self.agent, {"app": "flannel", "k8s-app": "flannel", "tier": "node"}, container),
        ]

    def plugin(self, node: str) -> dict[str, Any]:
        ipam = {"type": "host-local", "ranges": [[{"subnet": "{{.PodCIDR}}"}]], "routes": [{"dst": POD_SUBNET}]}
        return {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "hairpinMode": True, "mtu": self.mtu, "ipam": ipam}

    def uses_internal_ip(self, container: dict[str, Any]) -> bool:
        """On the host's network, a pod's address is its Node's."""
        return any(
            variable.get("valueFrom", {}).get("fieldRef", {}).get("fieldPath") in ("status.podIP", "status.hostIP")
            and (variable["name"] == "FLANNELD_IFACE" or f"--iface=$({variable['name']})" in container["args"])
            for variable in container["env"]
        )

    def detect_address(self, node: str) -> str:
        """That of the default route's interface."""
        link = json.loads(run(node, "ip", "-json", "route", "show", "default"))[0]["dev"]
        return str(json.loads(run(node, "ip", "-json", "-4", "address", "show", link))[0]["addr_info"][0]["local"])

    def pod_range(self, node: dict[str, Any]) -> str:
        return str(node["spec"]["podCIDR"])

    def program(self, own: Peer, others: list[Peer]) -> None:
        subnet, multicast = (POD_SUBNET, "224.0.0.0/4") if own.pods.version == 4 else (dual_stack.POD_SUBNET, "ff00::/8")
        rules = f"""\
*nat
:FLANNEL-POSTRTG -
-A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 -j RETURN
-A FLANNEL-POSTRTG -s {own.pods} -d {subnet} -j RETURN
-A FLANNEL-POSTRTG -d {own.pods} -j RETURN
-A FLANNEL-POSTRTG -s {subnet} ! -d {multicast} -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG ! -s {subnet} -d {subnet} -j MASQUERADE --random-fully
COMMIT
*filter
:FLANNEL-FWD -
-A FLANNEL-FWD -s {subnet} -j ACCEPT
-A FLANNEL-FWD -d {subnet} -j ACCEPT
COMMIT
"""
        hooks = {"-A POSTROUTING -j FLANNEL-POSTRTG": "nat", "-A FORWARD -j FLANNEL-FWD": "filter"}
        set_rules(own.name, rules, hooks, "iptables" if own.pods.version == 4 else "ip6tables")


class DualStackFlannel(Flannel):
    """With `EnableIPv6`, flannel has a second VXLAN device, which sends by IPv6."""

    mtu = 1430
    """flannel subtracts the 50 bytes of VXLAN in IPv4 from its setting `MTU`, although VXLAN in IPv6 needs 70."""

    def network(self) -> dict[str, Any]:
        backend = {"Type": "vxlan", "MTU": self.mtu + 50}
        return super().network() | {"EnableIPv6": True, "IPv6Network": dual_stack.POD_SUBNET, "Backend": backend}

    def plugin(self, node: str) -> dict[str, Any]:
        plugin = super().plugin(node)
        plugin["ipam"]["ranges"].append([{"subnet": "{{index .PodCIDRRanges 1}}"}])
        plugin["ipam"]["routes"].append({"dst": dual_stack.POD_SUBNET})
        return plugin

    def uses_internal_ip(self, container: dict[str, Any]) -> bool:
        """Given an address, flanneld would find no IPv6 one."""
        values = {variable["name"]: variable.get("value") for variable in container["env"]}
        return values.get("FLANNELD_IFACE") == "gotunnel0" and "$(POD_IP)" in values.get("FLANNELD_IFACE_REGEX", "")

    def reconcile(self) -> None:
        super().reconcile()
        peers = [
            Peer(node["metadata"]["name"], internal_ip(node, 6), ipaddress.ip_network(of_version(node["spec"]["podCIDRs"], 6)))
            for node in nodes_with_ranges()]
        for own in peers:
            others = [peer for peer in peers if peer != own]
            self.connect("flannel-v6.1", own, others)
            self.program(own, others)
