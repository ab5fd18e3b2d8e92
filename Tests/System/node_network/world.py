"""Three controllers and an ordinary Node on one LAN, and two workers with the same address, each behind its own NAT."""

from functools import partial

from tunnelkit.configured import ConfiguredWorld
from tunnelkit.hosts import ETCD_PORT, KUBELET_PORT, SSH_PORT, TRANSFER_PORT, has_route, ruleset, run

SERVERS, WORKERS, ORDINARY = ("c1", "c2", "c3"), ("w1", "w2"), "n1"
LAN = {"c1": "192.0.2.1", "c2": "192.0.2.2", "c3": "192.0.2.3", "n1": "192.0.2.4"}
"""The InternalIPs. The servers also advertise them, so the links have the destinations that the device has."""
LAN_IPV6 = {host: f"fd00:2::1{address[-1]}" for host, address in LAN.items()}
HOME, HOME_GATEWAY = "192.168.1.10", "192.168.1.1"


class NodeWorld(ConfiguredWorld):
    """No daemon runs yet."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options, ports=(KUBELET_PORT, SSH_PORT, ETCD_PORT, TRANSFER_PORT))
        for host, address in LAN.items():
            self.host(host, address, gateway=254)
        for number, worker in enumerate(WORKERS, start=1):
            self.site(f"{worker}-nat", f"10.0.{number}.2", **{worker: HOME})
        for host in (*LAN, *WORKERS):
            # As kube-proxy does.
            run(host, "nft add table ip proxy", "nft add chain ip proxy forward { type filter hook forward priority 0 ; }",
                "nft add rule ip proxy forward ct state invalid drop")
        self.plan_cluster(SERVERS, WORKERS)
        self.start_apiservers()
        for host, address in LAN.items():
            self.put_node(host, address)

    def restart(self, host, *arguments, **options):
        self.children.stop(host)
        self.wait(f"{host} answers", self.start(host, *arguments, **options).status)

    def reasons(self, host):
        return "\n".join(row.get("reason", "") for row in self[host].routes())

    def wait_for_path(self, source, target):
        self.wait(f"{source} reaches {target}", partial(self.reaches, source, target, KUBELET_PORT))

    def wait_until_whole(self):
        """Every path works, and so would the next best."""
        for worker in WORKERS:
            for host in (*SERVERS, *WORKERS):
                self.wait_for_path(host, worker)
                self.wait_for_path(worker, host)
            self.wait_for_links(worker, len(SERVERS))
        for server, successor in zip(SERVERS, (*SERVERS[1:], SERVERS[0]), strict=True):
            self.wait(f"{server} falls back to {successor}", partial(has_route, server, f"198.19.0.0/16 via {LAN[successor]}"))
            self.wait(f"no live upgrade suspends the fallback of {server}",
                      lambda server=server: "@upgrade_ip" not in ruleset(server))

    def dropped(self, hosts, reason):
        series = f'gotunnel_packets_dropped_total{{reason="{reason}"}}'
        return sum(self[host].admin.counter(series, required=True) for host in hosts)


class DualStackWorld(NodeWorld):
    """Only the controllers' LAN has IPv6."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        for host, address in LAN_IPV6.items():
            self.add_ipv6(host, address)
            self.put_node(host, LAN[host], address)
        for host in (*LAN, *WORKERS):
            run(host, "nft table ip6 proxy { chain forward { type filter hook forward priority 0 ; ct state invalid drop ; } ; }")

    def wait_for_path(self, source, target):
        super().wait_for_path(source, target)
        self.wait(f"{source} reaches {target} by IPv6", partial(self.reaches, source, target, KUBELET_PORT, 6))
