"""IPv6 for the lab's hosts. The controllers have both families, w1 has only IPv4, and w2 only IPv6."""

from .lab import WORKERS, Lab, host_path, run, shell

POD_SUBNET = "fd00:244::/56"
_NAT2, _HOME = "2001:db8:113::102", "2001:db8:2::"


def public_address(controller: str) -> str:
    return f"2001:db8:113::1{controller[1:]}"


def add_ipv6(lab: Lab) -> None:
    run("switch", "ip", "address", "add", "fd00:10::1/64", "dev", "lan", "nodad")
    for host in lab.controllers:
        own = f"fd00:10::1{host[1:]}"
        shell(host, f"""
            ip address add {own}/64 dev eth0 nodad; ip route add default via fd00:10::1
            ip address add {public_address(host)}/64 dev eth1 nodad; ip route add {_HOME}/64 via {_NAT2}""")
        host_path(host, "/etc/default/kubelet").write_text(f"KUBELET_EXTRA_ARGS=--node-ip=10.0.0.1{host[1:]},{own}\n")
    run("nat2", "sh", "-ec", f"""
        sysctl -qw net.ipv6.conf.all.forwarding=1
        ip address add {_NAT2}/64 dev outside nodad; ip address add {_HOME}1/64 dev inside nodad
        nft 'table ip6 router {{ chain forward {{ type filter hook forward priority filter; policy drop
            ct state established,related accept; iif != outside tcp dport 17000 accept; }}; }}'""")
    shell("w2", f"ip -4 address flush dev eth0; ip address add {_HOME}10/64 dev eth0 nodad; ip route add default via {_HOME}1")
    for host in lab.controllers + WORKERS:
        shell(host, "printf 'net.%s=1\\n' ipv6.conf.all.forwarding bridge.bridge-nf-call-ip6tables >> /etc/sysctl.conf")
        run(host, "sysctl", "-qp")
