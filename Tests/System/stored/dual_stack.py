"""A cluster with what 0.5.0 has added: IPv6 in the node network, the ports of pods, and a backup."""

from tunnelkit import kubeapi
from tunnelkit.hosts import SSH_PORT, TRANSFER_PORT, ask, run
from tunnelkit.world import World

from .recording import DUAL_STACK

BACKUP = DUAL_STACK / "c1.backup"
WORKERS = ("w1", "w2")
MEMBERS = ("c1", *WORKERS)
LATE = "w3"
"""The host for the invitation that is still open."""
ADVERTISED = "c1.example.com"
FAMILIES = (4, 6)
ALLOWED_PORT = 9100
HOST_PORT = 8080
POD = {4: "10.244.2.5", 6: "fd00:244:0:2::5"}
POD_RANGES = ["10.244.2.0/24", "fd00:244:0:2::/64"]
REFUSED = "ConnectionRefusedError"


class DualStack(World):
    """The uplink of w1 has only IPv4. That of w2 has both families, and w2 has a pod with a hostPort."""

    def __init__(self, programs, children):
        DUAL_STACK.mkdir(mode=0o700, exist_ok=True)
        super().__init__(programs, DUAL_STACK, children, ports=(TRANSFER_PORT, ALLOWED_PORT, SSH_PORT))
        self.host("c1", "203.0.113.11", ipv6="2001:db8:1::11")
        self.site("router", "198.51.100.11", w1="192.168.1.11", w3="192.168.1.13")
        self.host("w2", "192.0.2.7", ipv6="2001:db8:2::7")
        self.set_names({"localhost": "127.0.0.1", ADVERTISED: self.addresses["c1"]})
        self.machine("c1", "server")
        for name in (*WORKERS, LATE):
            self.machine(name, "client")
        self.start_kubernetes("c1")

    def set_up(self):
        self["c1"].set_up("init", "--kubeconfig", self.directory / "admin.yaml", "--advertise", ADVERTISED, "--yes")
        self.set_settings(f"kubernetes: {{allow_ports: [{ALLOWED_PORT}]}}")
        for name in WORKERS:
            self.join(name)

    def start_pod(self):
        """Does on w2 what the kubelet and the CNI plugins bridge and portmap would."""
        node = kubeapi.node("w2", self.node("w2"), self.node("w2", 6))
        self.put(kubeapi.NODES, node | {"spec": {"podCIDR": POD_RANGES[0], "podCIDRs": POD_RANGES}})
        self.pod("pod", POD[4], "w2")
        gateway = "fd00:244:0:2::1"
        run("w2", f"ip address add {gateway}/64 dev cni0")
        run("pod", f"ip address add {POD[6]}/64 dev eth0", f"ip route add default via {gateway}")
        run("w2", "nft table inet ports { chain in { type nat hook prerouting priority -100 ; } ; }",
            f"nft add rule inet ports in tcp dport {HOST_PORT} dnat ip to {POD[4]}:{SSH_PORT}",
            f"nft add rule inet ports in tcp dport {HOST_PORT} dnat ip6 to [{POD[6]}]:{SSH_PORT}")

    def node_addresses(self):
        return {name: [self[name].node_address(version) for version in FAMILIES] for name in MEMBERS}

    def listeners(self):
        """The daemons' TCP ports, other than those on loopback."""
        def of(name):
            addresses = {line.split()[3] for line in run(name, "ss -Hltnp").splitlines() if "gotunnel" in line}
            return sorted(address for address in addresses if not address.startswith(("127.", "[::1]")))

        return {name: of(name) for name in MEMBERS}

    def answers_of_w2(self, port, source="w1"):
        return [ask(source, self.node("w2", version), port, timeout=2).split()[0] for version in FAMILIES]

    def check_paths(self):
        for version in FAMILIES:
            for one, other in ("c1", "w1"), ("c1", "w2"), ("w1", "w2"):
                self.wait_until_connected(one, other, version)
        self.wait_until_direct("w1", "w2")
        assert self.answers_of_w2(ALLOWED_PORT) == ["w2", "w2"]
        assert self.answers_of_w2(SSH_PORT) == [REFUSED, REFUSED]

    def wait_until_host_port_is_open(self, source="w1"):
        self.wait(f"{source} reaches the hostPort", lambda: self.answers_of_w2(HOST_PORT, source) == ["pod", "pod"])

    def is_host_port_closed(self):
        return self.answers_of_w2(HOST_PORT) == [REFUSED, REFUSED]
