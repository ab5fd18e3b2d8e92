"""One controller and one worker with a pod, which `init --kubeconfig` and `join` set up."""

import os

from tunnelkit import kubeapi
from tunnelkit.admin import output_of

from support import distribution
from support.hosts import ask, run, serve
from support.machines import Machine
from support.namespaces import network_namespace
from support.processes import attempt, wait_for

from .network import HOME, HOME_GATEWAY, KUBELET_PORT, configure

PUBLIC, POD = "203.0.113.11", "10.244.1.2"
INTERNAL_IPS = {"private": "10.0.0.11", "public": PUBLIC, "same-lan": "192.168.1.20"}
"""The controller's, by topology. With `private`, the router forwards only the link port of the public address to it."""


def make_network(topology):
    address = INTERNAL_IPS[topology]
    gateway = address.rpartition(".")[0] + ".1"
    for name in "router", "c1", "w1", "pod":
        output_of(["ip", "netns", "add", name])
        run(name, "ip link set lo up", "sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=1")
    run("router", "ip link add home up address 02:00:00:00:00:01 type bridge", f"ip address add {HOME_GATEWAY}/24 dev home",
        "ip link add w1 up master home type veth peer name eth0 netns w1", "ip link add c1 up type veth peer name eth0 netns c1")
    if topology == "same-lan":
        run("router", "ip link set c1 master home")
    else:
        run("router", f"ip address add {gateway}/24 dev c1", f"""nft table ip edge {{
            chain out {{ type nat hook postrouting priority 100 ; iifname home oifname c1 masquerade ; }} ;
            chain in {{ type nat hook prerouting priority -100 ; tcp dport 17000 dnat to {address} ; }} ;
            chain through {{ type filter hook forward priority 0 ; ct state established,related accept ; ct status dnat accept ;
                ip daddr != {PUBLIC} reject with icmp admin-prohibited ; }} ; }}""")
    configure("c1", "eth0", address, gateway)
    configure("w1", "eth0", HOME, HOME_GATEWAY)
    run("w1", "ip link add pod up type veth peer name eth0 netns pod", "ip address add 10.244.1.1/24 dev pod",
        f"nft table ip cni {{ chain out {{ type nat hook postrouting priority 100 ; ip saddr {POD} masquerade ; }} ; }}")
    configure("pod", "eth0", POD, "10.244.1.1")
    for host in "c1", "w1":
        serve(host, KUBELET_PORT)


class Pair:
    def __init__(self, topology, programs, directory, children):
        make_network(topology)
        self.directory = directory
        self.internal_ip = INTERNAL_IPS[topology]
        self.advertised = self.internal_ip if topology == "same-lan" else PUBLIC
        self.node = distribution.controller_node("c1", self.internal_ip)
        with network_namespace("c1"):
            self.api = distribution.start_apiserver(directory, [self.internal_ip], [self.node])
        path = f"PATH={directory}:{os.environ['PATH']}"
        self.c1, self.w1 = (
            Machine(directory / name, role, programs, children, ["nsenter", f"--net=/run/netns/{name}", "env", path])
            for name, role in (("c1", "server"), ("w1", "client")))
        self.kubeconfig = directory / "admin.yaml"
        self.kubeconfig.touch()
        self.set_kubectl({})

    def set_kubectl(self, answers):
        (self.directory / "kubectl").write_text(distribution.kubectl_script(self.directory, answers))
        (self.directory / "kubectl").chmod(0o755)

    def type(self, machine, *arguments):
        """A setup command that may fail."""
        return attempt(*machine.launcher, machine.programs / "gotunnelctl", *arguments, "--root", machine.root, timeout=120)

    @property
    def init_arguments(self):
        return ["init", "--kubeconfig", self.kubeconfig, "--advertise", self.advertised, "--yes"]

    def init(self):
        self.c1.set_up(*self.init_arguments)

    def join(self):
        """Returns the node address, once the controller reaches it."""
        self.w1.set_up("join", self.c1.invite("w1"))
        address = run("w1", "ip -4 -brief address show gotunnel0").split()[2].removesuffix("/32")
        self.api.put(kubeapi.NODES, kubeapi.node("w1", address))
        wait_for("c1 reaches w1", lambda: ask("c1", address, KUBELET_PORT, timeout=1).startswith("w1 "))
        return address
