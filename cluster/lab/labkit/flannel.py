"""A stand-in for flannel with its stock manifest: the vxlan backend, and --ip-masq."""

import json
from typing import Any

from .lab import run
from .overlay import MTU, POD_SUBNET, Overlay, Peer, config_map, daemon_set, field_variable, set_rules

NAMESPACE = "kube-flannel"


class Flannel(Overlay):
    device, vni, port = "flannel.1", 1, 8472
    agent = (NAMESPACE, "kube-flannel-ds")

    def manifests(self) -> list[dict[str, Any]]:
        network = {"Network": POD_SUBNET, "EnableNFTables": False, "Backend": {"Type": "vxlan"}}
        container = {
            "name": "kube-flannel",
            "image": "localhost/flannel-io/flannel:lab",
            "command": ["/opt/bin/flanneld"],
            "args": ["--ip-masq", "--kube-subnet-mgr"],
            "env": [field_variable("POD_NAME", "metadata.name"), field_variable("POD_NAMESPACE", "metadata.namespace")],
        }
        return [
            {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}},
            config_map(NAMESPACE, "kube-flannel-cfg", {"net-conf.json": json.dumps(network, indent=2)}),
            daemon_set(*self.agent, {"app": "flannel", "k8s-app": "flannel", "tier": "node"}, container),
        ]

    def plugin(self, node: str) -> dict[str, Any]:
        ipam = {"type": "host-local", "ranges": [[{"subnet": "{{.PodCIDR}}"}]], "routes": [{"dst": POD_SUBNET}]}
        return {"type": "bridge", "bridge": "cni0", "isDefaultGateway": True, "hairpinMode": True, "mtu": MTU, "ipam": ipam}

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
        rules = f"""\
*nat
:FLANNEL-POSTRTG -
-A FLANNEL-POSTRTG -m mark --mark 0x4000/0x4000 -j RETURN
-A FLANNEL-POSTRTG -s {own.pods} -d {POD_SUBNET} -j RETURN
-A FLANNEL-POSTRTG -d {own.pods} -j RETURN
-A FLANNEL-POSTRTG -s {POD_SUBNET} ! -d 224.0.0.0/4 -j MASQUERADE --random-fully
-A FLANNEL-POSTRTG ! -s {POD_SUBNET} -d {POD_SUBNET} -j MASQUERADE --random-fully
COMMIT
*filter
:FLANNEL-FWD -
-A FLANNEL-FWD -s {POD_SUBNET} -j ACCEPT
-A FLANNEL-FWD -d {POD_SUBNET} -j ACCEPT
COMMIT
"""
        set_rules(own.name, rules, {"-A POSTROUTING -j FLANNEL-POSTRTG": "nat", "-A FORWARD -j FLANNEL-FWD": "filter"})
