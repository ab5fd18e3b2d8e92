"""Under each CNI, a container on a worker reaches the cluster, and the worker's neighbour only its Services."""

import json

import pytest
from labkit.lab import run
from tunnelkit import commands, hosts

from hosts import stranger

from . import podnet
from .labs import CALICO, FLANNEL, KUBECONFIG, QUICK, REAL_CNIS
from .node_network import SILENCE, internal_ips
from .podnet import PORT, TCP, UDP

pytestmark = pytest.mark.labs(QUICK, CALICO, FLANNEL, KUBECONFIG, *REAL_CNIS)
W1 = podnet.host("w1").namespace


@pytest.fixture
def container():
    """On w1, with the bridge and the masquerading of Docker."""
    made = podnet.host("container", "172.17.0.2")
    commands.run("ip", "netns", "add", made.namespace.name)
    try:
        hosts.run(W1, "ip link add docker0 up type bridge", "ip address add 172.17.0.1/16 dev docker0",
                  f"ip link add veth0a1b2c3 up master docker0 type veth peer name eth0 netns {made.namespace}",
                  "nft table ip docker { chain out { type nat hook postrouting priority 100 ; "
                  "ip saddr 172.17.0.0/16 oifname != docker0 masquerade ; } ; }")
        hosts.run(made.namespace, f"ip address add {made.address}/16 dev eth0", "ip link set eth0 up",
                  "ip route add default via 172.17.0.1")
        yield made
    finally:
        commands.run("ip", "netns", "delete", made.namespace.name)
        hosts.run(W1, "ip link delete docker0", "nft delete table ip docker")


def test_a_container_reaches_pods_and_nodes(container):
    commands.wait_for("w1 knows the bridge", lambda: '"docker0" accept' in hosts.ruleset(W1))
    for node in "c1", "w2":
        pod = podnet.pod(node)
        for kind in TCP, UDP:
            podnet.exchange(kind, container, pod, (pod.address, PORT))
    hosts.connect(container.namespace, internal_ips()["c1"], hosts.KUBELET_PORT).close()


def test_a_neighbour_that_routes_through_a_worker_reaches_no_other_nodes_pod():
    """`test_node_ports` shows that it reaches their Services."""
    neighbour, pod = podnet.host("nat1"), podnet.pod("c1")
    route = f"{pod.address} via 192.168.1.10"
    hosts.run(neighbour.namespace, f"ip route add {route}")
    try:
        with (hosts.counting(W1, "prerouting", f"iifname eth0 ip daddr {pod.address}") as arrived,
              pod.socket(UDP, PORT, SILENCE) as called, neighbour.socket(UDP) as caller):
            commands.wait_for("w1 gets the datagram", lambda: caller.sendto(b"?", (pod.address, PORT)) and arrived())
            with pytest.raises(TimeoutError):
                called.recv(1)
    finally:
        hosts.run(neighbour.namespace, f"ip route delete {route}")


@pytest.mark.labs(*REAL_CNIS)
def test_a_neighbour_that_routes_through_a_worker_reaches_no_node():
    neighbour, target = podnet.host("nat1"), podnet.host("w2", internal_ips()["w2"], stranger.PORT)
    route = f"{target.address} via 192.168.1.10"
    hosts.run(neighbour.namespace, f"ip route add {route}")
    try:
        with target.socket(UDP, target.port, SILENCE) as called:
            _assert_only_the_insider_gets_in(called, (neighbour, target.address), (podnet.pod("w1"), target.address), target.port)
    finally:
        hosts.run(neighbour.namespace, f"ip route delete {route}")


@pytest.mark.labs(*REAL_CNIS)
@pytest.mark.parametrize(("worker", "neighbour", "door"), [("w1", "nat1", "192.168.1.10"), ("w4", "nat2", "203.0.113.24")])
def test_a_workers_overlay_takes_no_packet_from_a_stranger(worker, neighbour, door):
    """The pod itself listens, because Cilium's packets bypass the counters of netfilter."""
    (device,) = json.loads(run(worker, "ip", "-json", "-details", "link", "show", "type", "vxlan"))
    overlay, pod = device["linkinfo"]["info_data"], podnet.pod(worker)
    # Cilium's device has no identifier of its own. It reads the sender's identity there, and 2 is the world's.
    frame = stranger.vxlan_frame(device["address"], pod.address, podnet.pod("c1").address, overlay.get("id") or 2)
    outsider, insider = (podnet.host(neighbour), door), (podnet.host("c1"), internal_ips()[worker])
    with pod.socket(UDP, stranger.PORT, SILENCE) as called:
        _assert_only_the_insider_gets_in(called, outsider, insider, overlay["port"], frame)


def _assert_only_the_insider_gets_in(called, outsider, insider, port, payload=b"?"):
    """Each is a sender, and the address that it uses."""
    def arrives(sender, address):
        with sender.socket(UDP) as caller:
            caller.sendto(payload, (address, port))
        try:
            called.recv(1)
        except TimeoutError:
            return False
        return True

    assert (arrives(*outsider), arrives(*insider)) == (False, True)
