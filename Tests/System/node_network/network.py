"""Three controllers and an ordinary Node on one LAN, and two workers with the same address, each behind its own NAT."""

from tunnelkit.admin import output_of

from support.hosts import run, serve

SERVERS, WORKERS, ORDINARY = ("c1", "c2", "c3"), ("w1", "w2"), "n1"
LAN = {"c1": "192.0.2.1", "c2": "192.0.2.2", "c3": "192.0.2.3", "n1": "192.0.2.4"}
"""The InternalIPs. The servers also advertise them, so the links have the destinations that the device has."""
HOME, HOME_GATEWAY = "192.168.1.10", "192.168.1.1"
KUBELET_PORT, SSH_PORT, ETCD_PORT = 10250, 22, 2379
TRANSFER_PORT, CLOSED_PORT = 30001, 30002
"""NodePorts, which the filter admits."""


def make_network():
    for name in ["lan", *LAN, *WORKERS, *(f"{worker}-nat" for worker in WORKERS)]:
        output_of(["ip", "netns", "add", name])
        run(name, "ip link set lo up", "sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=1")
    run("lan", "ip link add switch up type bridge", "ip address add 192.0.2.254/24 dev switch")
    for host, address in LAN.items():
        run("lan", f"ip link add {host} up master switch type veth peer name eth0 netns {host}")
        configure(host, "eth0", address, "192.0.2.254")
    for number, worker in enumerate(WORKERS, start=1):
        nat = f"{worker}-nat"
        run("lan", f"ip link add {worker} up type veth peer name wan netns {nat}",
            f"ip address add 10.0.{number}.1/24 dev {worker}")
        configure(nat, "wan", f"10.0.{number}.2", f"10.0.{number}.1")
        run(nat, f"ip link add home up type veth peer name eth0 netns {worker}", f"ip address add {HOME_GATEWAY}/24 dev home",
            "nft add table ip nat", "nft add chain ip nat out { type nat hook postrouting priority 100 ; }",
            "nft add rule ip nat out oif wan masquerade")
        configure(worker, "eth0", HOME, HOME_GATEWAY)
    for host in (*LAN, *WORKERS):
        # As kube-proxy does.
        run(host, "nft add table ip proxy", "nft add chain ip proxy forward { type filter hook forward priority 0 ; }",
            "nft add rule ip proxy forward ct state invalid drop")
        for port in (KUBELET_PORT, SSH_PORT, ETCD_PORT, TRANSFER_PORT):
            serve(host, port)


def configure(host, device, address, gateway):
    run(host, f"ip address add {address}/24 dev {device}", f"ip link set {device} up", f"ip route add default via {gateway}")


def has_route(host, text):
    return text in run(host, "ip route")


def kernel_state(host):
    """All that the node network may change."""
    return run(host, "ip -4 route show table all", "ip -4 rule", "nft list ruleset")
