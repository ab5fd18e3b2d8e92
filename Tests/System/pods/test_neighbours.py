"""The pod network beside other software, and on hosts whose own networks overlap the pods'."""

import socket
import struct

import pytest
from tunnelkit.commands import TIMEOUT
from tunnelkit.hosts import KUBELET_PORT, ask, assert_saved_ruleset_loads, run
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET, lan_of

from .world import address, assert_pod_reaches_pod, pod

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("site")]

MARKS = [pytest.param(mark, id=hex(mark)) for mark in (0x1BD00, 0x1E00, 0x1000, 0xFFFFFFFF)]
"""NetBird's, Cilium's, gotunnel's own, and every bit."""


@pytest.mark.parametrize("mark", MARKS)
def test_marked_packets_leave(mark):
    with network_namespace(INTERNET):
        receiver = socket.socket(type=socket.SOCK_DGRAM)
    with network_namespace("w1"):
        sender = socket.socket(type=socket.SOCK_DGRAM)
    with receiver, sender:
        receiver.bind(("192.0.2.254", 0))
        receiver.settimeout(TIMEOUT)
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_MARK, struct.pack("I", mark))
        sender.sendto(b"x", receiver.getsockname())
        assert receiver.recv(1) == b"x"


@pytest.mark.parametrize("mark", MARKS)
def test_marked_connections_stay_with_the_host(mark):
    # gotunnel's own mark on a connection to a Node's address does divert it (docs/reference/hosts.md), and the link is
    # such a connection.
    scope = f"ip saddr != {address('c1')}" if mark == 0x1000 else ""
    run("w1", "nft add table inet vpn", "nft add chain inet vpn in { type filter hook prerouting priority -150 ; }",
        f"nft add rule inet vpn in {scope} ct mark set {mark} meta mark set {mark}")
    try:
        assert ask(INTERNET, address("w1"), KUBELET_PORT) == "w1 192.0.2.254"
        assert_pod_reaches_pod("w1", "c1")
    finally:
        run("w1", "nft delete table inet vpn")


def test_src_valid_mark():
    for host in ("w1", "c1"):
        run(host, "sysctl -w net.ipv4.conf.all.src_valid_mark=1")
    assert_pod_reaches_pod("w1", "c1")
    assert_pod_reaches_pod("c1", "w1")


@pytest.mark.parametrize(("source", "target"), [("w1", "c1"), ("c1", "w1"), ("w1", "c3")])
def test_no_stream_reaches_an_address_of_the_host(source, target):
    # Without a daemon on the Node, only the usual addresses can be known.
    for number in (0,) if target == "c3" else (0, 77):
        run(target, f"ip address add {pod(target, number)}/32 dev lo")
        assert ask(target, pod(target, number), KUBELET_PORT).startswith(f"{target} ")
        assert ask(f"{source}-pod", pod(target, number), KUBELET_PORT) == "ConnectionResetError"


def test_a_lan_inside_a_pod_cidr_stays_reachable(site):
    def gaps():
        return [row["destination"] for row in site["w1"].admin.get_json("/v1/routes") if "out of reach" in row.get("reason", "")]

    own, neighbour = pod("c1", 200), pod("c1", 254)
    run(INTERNET, f"ip address add {neighbour}/26 dev {lan_of(address('c1'))}")
    run("w1", f"ip address add {own}/26 dev eth0")
    site.wait("the LAN reaches w1", lambda: ask(INTERNET, own, KUBELET_PORT, timeout=1) == f"w1 {neighbour}")
    assert gaps() == [f"{pod('c1', 192)}/26"]
    assert_pod_reaches_pod("w1", "c1")
    run("w1", f"ip address del {own}/26 dev eth0")
    site.wait("the gap has closed", lambda: not gaps())


def test_rules_of_a_crashed_client_do_not_outlast_a_move(site):
    """They would divert the servers' replies, so the routes that correct them would never arrive."""
    site.children.kill("w2")
    own, gateway = pod("c3", 200), pod("c3", 254)
    run(INTERNET, f"ip address add {gateway}/26 dev {lan_of(address('c1'))}")
    run("w2", "ip -4 address flush dev eth0", f"ip address add {own}/26 dev eth0")
    assert ask(INTERNET, own, KUBELET_PORT, timeout=1) != f"w2 {gateway}"
    site.start("w2", "pod_network: true")
    site.wait("the LAN reaches w2", lambda: ask(INTERNET, own, KUBELET_PORT, timeout=1) == f"w2 {gateway}")


@pytest.mark.parametrize("host", ["w1", "c1"])
def test_a_saved_ruleset_loads_at_boot(host):
    assert_saved_ruleset_loads(host)
