"""The hosts and their pods."""

from tunnelkit.admin import output_of

from support.hosts import PORT, assert_answers, run, serve

HOSTS = {"c1": 1, "c2": 2, "c3": 3, "w1": 4, "w2": 5}
NODE_PORT, KUBELET_PORT = 30053, 10250
CLUSTER_IP = "10.96.0.10"


def address(host):
    return f"192.0.2.{HOSTS[host]}"


def pod(host, number=2):
    return f"10.244.{HOSTS[host]}.{number}"


def pod6(host, number=2):
    return f"fd00:{HOSTS[host]}::{number}"


def make_network():
    for name in ["lan", *HOSTS, *(f"{host}-pod" for host in HOSTS)]:
        output_of(["ip", "netns", "add", name])
        run(name, "ip link set lo up", "sysctl -w net.ipv6.conf.default.accept_dad=0")
    run("lan", "ip link add switch up type bridge", "ip address add 192.0.2.254/24 dev switch")
    for host in HOSTS:
        run("lan", f"ip link add {host} up master switch type veth peer name eth0 netns {host}")
        run(host, f"ip address add {address(host)}/24 dev eth0", "ip link set eth0 up", "ip route add default via 192.0.2.254",
            "sysctl -w net.ipv4.ip_forward=1 net.ipv6.conf.all.forwarding=1 net.ipv4.conf.all.rp_filter=1")
    for host in ("c1", "c2", "c3"):
        run(host, *(f"ip route add {pod(other, 0)}/24 via {address(other)}" for other in ("c1", "c2", "c3") if other != host))
    run("w1", f"ip route add unreachable {address('c2')}")
    run("w2", f"ip route add unreachable {address('c1')}")


def make_pods():
    for host in HOSTS:
        run(host, "ip link add cni0 up type bridge", f"ip address add {pod(host, 1)}/24 dev cni0",
            f"ip address add {pod6(host, 1)}/64 dev cni0",
            f"ip link add veth0 up master cni0 type veth peer name eth0 netns {host}-pod",
            "sysctl -w net.bridge.bridge-nf-call-iptables=1 net.bridge.bridge-nf-call-ip6tables=1")
        run(f"{host}-pod", f"ip address add {pod(host)}/24 dev eth0", f"ip address add {pod6(host)}/64 dev eth0",
            "ip link set eth0 up", f"ip route add default via {pod(host, 1)}", f"ip route add default via {pod6(host, 1)}")
        serve(f"{host}-pod", PORT)
        serve(host, KUBELET_PORT)
    run("w1", "nft add table ip proxy", "nft add chain ip proxy postrouting { type nat hook postrouting priority 100 ; }",
        f"nft add rule ip proxy postrouting ip saddr {pod('w1')} oifname eth0 masquerade")
    for hook in ("prerouting", "output"):
        run("w1", f"nft add chain ip proxy {hook} {{ type nat hook {hook} priority -100 ; }}",
            f"nft add rule ip proxy {hook} ip daddr {CLUSTER_IP} dnat to {pod('c1')}",
            f"nft add rule ip proxy {hook} meta l4proto {{ tcp, udp }} th dport {NODE_PORT} dnat to {pod('w2')}:{PORT}")


def assert_pod_reaches_pod(source, target):
    """With TCP and UDP, IPv4 and IPv6, and with the pod's own address as the source."""
    assert_answers(f"{source}-pod", pod(target), f"{target}-pod {pod(source)}")
    assert_answers(f"{source}-pod", pod6(target), f"{target}-pod {pod6(source)}")
