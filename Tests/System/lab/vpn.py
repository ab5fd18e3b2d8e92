"""wireguard-go between c1 and the workers. Both are behind NAT, so c1 relays."""

import contextlib
import shutil
from functools import partial

from labkit import manual, probes
from labkit.lab import WORKERS, host_path, kubelab, run, shell, wait_for

from support import ROOT

WIREGUARD_GO = str(ROOT / ".build-tools/wireguard-go/usr/bin/wireguard-go")
"""From `scripts/setup bench`."""
PORT = 51820
ADDRESSES = {"c1": "10.99.0.1", "w1": "10.99.0.2", "w2": "10.99.0.3"}


def connect(cleanup, behind_workers, behind_c1):
    """`behind_workers` has the ranges that c1 sends to each worker, and `behind_c1` is the one that they send to c1."""
    keys = {node: shell(node, "umask 077; wg genkey | tee wg.key | wg pubkey").strip() for node in ADDRESSES}
    for node, address in ADDRESSES.items():
        # The hosts do not see the sources.
        shutil.copy(WIREGUARD_GO, host_path(node, "/var/lib/home"))
        kubelab("start", node, "wireguard", "/var/lib/home/wireguard-go", "--foreground", "wg0").output()
        cleanup.callback(kubelab, "stop", node, "wireguard")
        wait_for(f"{node} has wg0", partial(shell, node, "wg set wg0 private-key wg.key; echo done"))
        shell(node, f"ip address add {address}/24 dev wg0; ip link set wg0 up; ip route add {behind_c1} dev wg0")
    run("c1", "wg", "set", "wg0", "listen-port", str(PORT))
    for worker in WORKERS:
        ports = ("element", "ip", "router", "open_udp_ports", f"{{ {PORT} }}")
        run(f"nat{worker[1]}", "nft", "add", *ports)
        cleanup.callback(run, f"nat{worker[1]}", "nft", "delete", *ports)
        allowed = ",".join([f"{ADDRESSES[worker]}/32", *behind_workers.get(worker, [])])
        shell("c1", f"wg set wg0 peer {keys[worker]} allowed-ips {allowed}")
        hub = f"endpoint 203.0.113.11:{PORT} persistent-keepalive 5 allowed-ips 10.99.0.0/24,{behind_c1}"
        shell(worker, f"wg set wg0 peer {keys['c1']} {hub}")


def create_cluster(lab):
    """One whose InternalIPs and overlay are on the VPN, with gotunnel's packages and without its setup."""
    manual.install_packages(lab)
    # The VPN ends with the lab.
    connect(contextlib.ExitStack(), {}, "10.0.0.11/32")
    for node, address in ADDRESSES.items():
        host_path(node, "/etc/default/kubelet").write_text(f"KUBELET_EXTRA_ARGS=--node-ip={address}\n")
    manual.run_kubeadm(lab)
    for worker in WORKERS:
        manual.join_cluster(worker)
    probes.start([probes.Probe(node) for node in lab.nodes])
