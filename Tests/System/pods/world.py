"""The hosts, their pods and their daemons."""

from tunnelkit import kubeapi
from tunnelkit.configured import ConfiguredWorld
from tunnelkit.hosts import KUBELET_PORT, PORT, ask, assert_answers, ruleset, run, serve

SERVERS, CLIENTS = ("c1", "c2"), ("w1", "w2")
HOSTS = {"c1": 1, "c2": 2, "c3": 3, "w1": 4, "w2": 5}
NODE_PORT = 30053
CLUSTER_IP = "10.96.0.10"


def address(host):
    return f"192.0.2.{HOSTS[host]}"


def pod(host, number=2):
    return f"10.244.{HOSTS[host]}.{number}"


def pod6(host, number=2):
    return f"fd00:{HOSTS[host]}::{number}"


class PodWorld(ConfiguredWorld):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options, ports=())
        for host in HOSTS:
            self.host(host, address(host), gateway=254)
            run(host, "sysctl -w net.ipv6.conf.all.forwarding=1")
        for host in ("c1", "c2", "c3"):
            run(host, *(f"ip route add {pod(other, 0)}/24 via {address(other)}" for other in ("c1", "c2", "c3") if other != host))
        run("w1", f"ip route add unreachable {address('c2')}")
        run("w2", f"ip route add unreachable {address('c1')}")
        self.plan_cluster(SERVERS, CLIENTS)
        self.start_apiservers()
        for host in HOSTS:
            self.put_node_with_pods(host)

    def make_pods(self):
        for host in HOSTS:
            self.host(f"{host}-pod", pod(host), host, ipv6=pod6(host))
            run(host, "sysctl -w net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1")
            serve(f"{host}-pod", PORT)
            serve(host, KUBELET_PORT)
        run("w1", "nft add table ip proxy", "nft add chain ip proxy postrouting { type nat hook postrouting priority 100 ; }",
            f"nft add rule ip proxy postrouting ip saddr {pod('w1')} oifname eth0 masquerade")
        for hook in ("prerouting", "output"):
            run("w1", f"nft add chain ip proxy {hook} {{ type nat hook {hook} priority -100 ; }}",
                f"nft add rule ip proxy {hook} ip daddr {CLUSTER_IP} dnat to {pod('c1')}",
                f"nft add rule ip proxy {hook} meta l4proto {{ tcp, udp }} th dport {NODE_PORT} dnat to {pod('w2')}:{PORT}")

    def put_node_with_pods(self, host, site=None):
        node = kubeapi.node(host, address(host))
        node["spec"] = {"podCIDRs": [f"{pod(host, 0)}/24", f"fd00:{HOSTS[host]}::/64"]}
        node["metadata"]["labels"] = {"node-restriction.kubernetes.io/gotunnel-site": site} if site else {}
        self.put(kubeapi.NODES, node)

    def wait_for_pod(self, source, target, seen=None):
        answer = f"{target}-pod {seen or pod(source)}"
        self.wait(f"{source}'s pod gets '{answer}'", lambda: ask(f"{source}-pod", pod(target), timeout=1) == answer)

    def wait_for_route(self, host, target, via):
        def has_route():
            found = [row["via"] for row in self[host].routes("pod_network") if row["destination"] == f"{pod(target, 0)}/24"]
            is_installed = f"fd00:{HOSTS[target]}::/64" in ruleset(host)
            return found == ([via] if via else []) and is_installed == (via == f"node {target}")

        self.wait(f"{host} routes the pods of {target} via {via}", has_route)


def assert_pod_reaches_pod(source, target):
    """With TCP and UDP, IPv4 and IPv6, and with the pod's own address as the source."""
    assert_answers(f"{source}-pod", pod(target), f"{target}-pod {pod(source)}")
    assert_answers(f"{source}-pod", pod6(target), f"{target}-pod {pod6(source)}")
