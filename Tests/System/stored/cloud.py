"""A k3s cluster with what 0.8.0 has added: what its Nodes have learned, and the drop-in of the agent's unit."""

import json

from tunnelkit import distribution, kubeapi
from tunnelkit.hosts import TRANSFER_PORT, ask, run
from tunnelkit.world import World

from .recording import CLOUD

INTERNAL = {"c1": "10.0.1.11", "c2": "10.0.2.12"}
PUBLIC, PORTS = "203.0.113.5", {"c1": 17001, "c2": 17002}
LISTED_HOST = "10.0.3.50"
SETTINGS = f"pod_ports: true, lan_hosts: [{{address: {LISTED_HOST}, ports: [{TRANSFER_PORT}]}}]"
HOME_ADDRESS = "192.168.1.11"
STRAY_NODE = "raspberrypi"
LAN, POD_BRIDGE = "eth1", "br-unknown"
POD_RANGE = "10.244.1.0/24"


class Cloud(World):
    """The controllers dial each other at a public address, and only a default route leads to their other subnets.

    w1 is behind NAT. It has a camera behind an interface without a router, and a pod on a bridge of no known CNI.
    """

    def __init__(self, programs, children):
        CLOUD.mkdir(mode=0o700, exist_ok=True)
        super().__init__(programs, CLOUD, children)
        self.site("cloud", PUBLIC, **INTERNAL, files=LISTED_HOST)
        run("cloud", "nft add rule ip nat out ip saddr 10.0.0.0/16 ct status dnat masquerade")
        self.site("home", "198.51.100.11", w1=HOME_ADDRESS)
        self.cable(LAN, w1="192.168.7.1", camera="192.168.7.2")
        self.ip("camera", "route add default via 192.168.7.1")
        self.pod("pod", "10.244.1.2", "w1", POD_BRIDGE)
        self.start_kubernetes(*INTERNAL)
        for name, address in INTERNAL.items():
            run("cloud", f"nft add rule ip nat in ip daddr {PUBLIC} tcp dport {PORTS[name]} dnat to {address}:17000")
            node = distribution.controller_node(name, address)
            node["status"]["nodeInfo"] = {"kubeletVersion": "v1.34.1+k3s1"}
            self.put(kubeapi.NODES, node)
            self.machine(name, "server")
        worker = self.machine("w1", "client")
        self.agent_settings = worker.root / "etc/rancher/k3s/config.yaml.d/90-gotunnel.yaml"
        self.agent_drop_in = worker.root / "etc/systemd/system/k3s-agent.service.d/90-gotunnel.conf"
        # The drop-in names the installed program. Without one, it would name the directory of the programs under test.
        self.installed_program = worker.root / "usr/bin/gotunnelctl"
        self.installed_program.parent.mkdir(parents=True, exist_ok=True)
        self.installed_program.symlink_to(programs / "gotunnelctl")

    def set_up(self):
        for name, port in PORTS.items():
            first = ["init", "--kubeconfig", self.directory / "admin.yaml"]
            command = first if name == "c1" else ["join", self["c1"].invite("--controller")]
            self[name].set_up(*command, "--advertise", f"{PUBLIC}:{port}", "--listen", ":17000", "--yes")
        self.join("w1")
        self.set_settings(f"kubernetes: {{{SETTINGS}}}")
        self.put(kubeapi.NODES, kubeapi.node("w1", self.node("w1")) | {"spec": {"podCIDR": POD_RANGE, "podCIDRs": [POD_RANGE]}})

    def node_file(self, name):
        return self[name].state / "node-network.json"

    def stored(self, name):
        return json.loads(self.node_file(name).read_text())

    def roles(self):
        """Those of the interfaces of w1."""
        return {entry["name"]: entry["role"] for entry in self["w1"].status()["process"].get("interfaces", [])}

    def wait_until_camera_is_admitted(self):
        answer = f"c1 {self.node('w1')}"
        self.wait("the camera gets in", lambda: ask("camera", INTERNAL["c1"], TRANSFER_PORT, timeout=1) == answer)

    def wait_until_listed_host_answers(self):
        self.wait("w1 reaches the listed host", lambda: ask("w1", LISTED_HOST, TRANSFER_PORT, timeout=1).startswith("files "))
