"""Under each CNI, a container on a worker reaches the cluster, and the worker's neighbour only its Services."""

import pytest
from tunnelkit import commands, hosts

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
