"""One controller and one worker with a pod, which `init --kubeconfig` and `join` set up."""

from tunnelkit import distribution
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT, ask, run, serve
from tunnelkit.topology import lan_of

from .world import HOME

PUBLIC, POD = "203.0.113.11", "10.244.1.2"
INTERNAL_IPS = {"private": "10.0.0.11", "public": PUBLIC, "same-lan": "192.168.1.20"}
"""The controller's, by topology. With `private`, the router forwards only the link port of the public address to it."""
IPV6 = {"private": "fd00:10::11", "public": "2001:db8:113::11", "same-lan": "2001:db8:1::20"}
HOME_IPV6, HOME_GATEWAY_IPV6, POD_IPV6 = "2001:db8:1::10", "2001:db8:1::1", "fd00:244:1::2"


class Pair:
    def __init__(self, world, topology, is_dual_stack=False):
        self.world, self.directory = world, world.directory
        self.internal_ip = address = INTERNAL_IPS[topology]
        self.advertised = address if topology == "same-lan" else PUBLIC
        for name, own in ("c1", address), ("w1", HOME):
            world.host(name, own, "router")
            serve(name, KUBELET_PORT)
        if topology != "same-lan":
            run("router", f"""nft table ip edge {{
                chain out {{ type nat hook postrouting priority 100 ; iif {lan_of(HOME)} oif {lan_of(address)} masquerade ; }} ;
                chain in {{ type nat hook prerouting priority -100 ; tcp dport 17000 dnat to {address} ; }} ;
                chain through {{ type filter hook forward priority 0 ; ct state established,related accept ;
                    ct status dnat accept ; ip daddr != {PUBLIC} reject with icmp admin-prohibited ; }} ; }}""")
        world.pod("pod", POD, "w1")
        run("w1", "nft table ip cni { chain out { type nat hook postrouting priority 100 ; } ; }",
            f"nft add rule ip cni out ip saddr {POD} masquerade")
        if is_dual_stack:
            self._add_ipv6(IPV6[topology])
        world.start_kubernetes("c1")
        self.api, self.node = world.apis[0], distribution.controller_node("c1", address)
        self.c1, self.w1 = world.machine("c1", "server"), world.machine("w1", "client")
        self.kubeconfig = world.directory / "admin.yaml"

    def _add_ipv6(self, address):
        for name, own, router in ("c1", address, "router"), ("pod", POD_IPV6, "w1"), ("w1", HOME_IPV6, "router"):
            self.world.add_ipv6(name, own, router)
        run("router", """nft table ip6 edge { chain through { type filter hook forward priority 0 ;
            ip6 daddr fd00::/8 reject with icmpv6 admin-prohibited ; } ; }""")
        run("w1", f"""nft table ip6 cni {{ chain out {{ type nat hook postrouting priority 100 ;
            ip6 saddr {POD_IPV6} masquerade ; }} ; }}""")

    @property
    def init_arguments(self):
        return ["init", "--kubeconfig", self.kubeconfig, "--advertise", self.advertised, "--yes"]

    def init(self):
        self.c1.set_up(*self.init_arguments)

    def join(self):
        """Returns the node address, once the controller reaches it."""
        self.world.join("w1")
        address = run("w1", "ip -4 -brief address show gotunnel0").split()[2].removesuffix("/32")
        self.world.put_node("w1", address)
        wait_for("c1 reaches w1", lambda: ask("c1", address, KUBELET_PORT, timeout=1).startswith("w1 "))
        return address
