"""Who reaches whom with which source address, also while daemons, Nodes and rules change."""

import random
import socket
from functools import partial

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.hosts import KUBELET_PORT, PORT, ask, assert_answers, connect, count_packets, run
from tunnelkit.kubeapi import NODES
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET
from tunnelkit.traffic import assert_same_bytes

from .world import CLIENTS, CLUSTER_IP, HOSTS, NODE_PORT, SERVERS, address, assert_pod_reaches_pod, pod

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("site")]


@pytest.mark.parametrize(("source", "target"), [("w1", "c1"), ("w1", "c2"), ("c1", "w1"), ("c1", "w2"), ("w1", "w2")])
def test_pod_to_pod(source, target):
    assert_pod_reaches_pod(source, target)


def test_pod_on_a_node_without_gotunnel_sees_the_server():
    assert_answers("w1-pod", pod("c3"), f"c3-pod {address('c1')}")


def test_cluster_ip_from_a_pod():
    assert_answers("w1-pod", CLUSTER_IP, f"c1-pod {pod('w1')}")


def test_one_udp_socket_reaches_a_pod_by_two_addresses():
    with network_namespace("w1-pod"), socket.socket(type=socket.SOCK_DGRAM) as caller:
        caller.settimeout(TIMEOUT)
        for target in [pod("c1"), CLUSTER_IP] * 2:
            caller.sendto(b"?", (target, PORT))
            assert caller.recvfrom(100)[1] == (target, PORT)


def test_cluster_ip_from_the_host_sees_the_gateway():
    assert_answers("w1", CLUSTER_IP, f"c1-pod {pod('w1', 1)}")


def test_pod_sees_a_servers_host_as_the_gateway():
    assert_answers("c1", pod("w1"), f"w1-pod {pod('c1', 1)}")


def test_pod_sees_the_caller_of_a_node_port_as_the_gateway():
    assert_answers(INTERNET, address("w1"), f"w2-pod {pod('w1', 1)}", NODE_PORT)


@pytest.mark.parametrize(
    ("source", "target", "seen"), [("c1", "w1", "127.0.0.1"), ("w1", "w2", "127.0.0.1"), ("w2", "c3", address("c2"))])
def test_pod_to_kubelet(source, target, seen):
    assert ask(f"{source}-pod", address(target), KUBELET_PORT) == f"{target} {seen}"


@pytest.mark.parametrize(("source", "target"), [("w1", "w2"), ("w1", "c1"), ("w1", "c2"), ("c1", "w1")])
def test_connection_to_a_closed_port_is_reset(source, target):
    assert ask(f"{source}-pod", pod(target), 9) == "ConnectionResetError"


@pytest.mark.parametrize(("source", "target"), [("w1", "c1"), ("c1", "w1")])
def test_a_closed_ports_error_does_not_quote_a_datagram_on_the_internet(source, target):
    match = f"icmp type destination-unreachable ip daddr {pod(source)}"
    made, leaked = count_packets(target, "prerouting", match), count_packets(INTERNET, "prerouting", match)
    ask(f"{source}-pod", pod(target), 9, socket.SOCK_DGRAM, timeout=0.2)
    wait_for("the pod has answered", made)
    assert leaked() == 0


def test_connection_to_a_servers_pod_gateway_is_reset():
    assert ask("w1-pod", pod("c1", 1), KUBELET_PORT) == "ConnectionResetError"


@pytest.mark.parametrize("host", ["w1", "c1"])
def test_stream_is_listed(site, host):
    with connect("w1-pod", pod("c1")) as connection:
        connection.recv(100)
        listed = [(row["kind"], row["source"], row["target"]) for row in site[host].admin.get_json("/v1/streams")]
        assert ("pod", f"{pod('w1')}:{connection.getsockname()[1]}", f"{pod('c1')}:{PORT}") in listed


def test_routes_are_counted(site):
    # Two podCIDRs and a kubelet for each Node on the other side.
    assert site["w1"].admin.counter("gotunnel_pod_routes") == 12
    assert site["c1"].admin.counter("gotunnel_pod_routes") == 6


def test_connections_are_counted(site):
    counted = partial(site["w1"].admin.counter, "gotunnel_pod_connections_total")
    before = counted()
    assert_pod_reaches_pod("w1", "c1")
    assert counted() - before == 4


@pytest.mark.parametrize("host", ["w1", "c1"])
def test_connections_survive_an_upgrade(site, host):
    connections = [connect(f"{source}-pod", pod(target)) for source, target in (("w1", "w2"), ("w1", "c1"), ("c1", "w1"))]
    for connection in connections:
        connection.recv(100)
    site.upgrade(host)
    for connection in connections:
        with connection, connection.makefile("rb") as reader:
            connection.sendall(data := random.randbytes(100_000))
            assert_same_bytes(reader.read(len(data)), data)
    assert_pod_reaches_pod("w1", "c1")
    assert_pod_reaches_pod("c1", "w1")


def test_rules_follow_sites_and_nodes_that_come_and_go(site):
    for host in CLIENTS:
        site.put_node_with_pods(host, "branch")
    site.wait_for_route("w1", "w2", "cni")
    assert_pod_reaches_pod("w1", "c1")
    # This datagram is masqueraded towards the default route, and conntrack remembers that.
    stale = connect("w1-pod", pod("w2"), kind=socket.SOCK_DGRAM)
    stale.send(b"lost")
    for api in site.apis:
        api.delete(NODES, "w2")
    for host in ("w1", "c1"):
        site.wait_for_route(host, "w2", None)
    site.put_node_with_pods("w2")
    site.wait_for_pod("w1", "w2")
    site.wait_for_pod("c1", "w2")
    with stale:
        stale.send(b"again")
        assert stale.recv(100).decode() == f"w2-pod {pod('w1', 1)}", "a flow that began before the rules"


def test_flushed_rules_are_restored(site):
    run("w1", "nft flush table inet gotunnel_pods")
    site.wait_for_pod("w1", "c1")


def leftovers(host):
    routing = [f"ip {family} {what}" for family in ("-4", "-6") for what in ("rule", "route show table all")]
    state = run(host, "nft list tables", *routing)
    return [line for line in state.splitlines() if "gotunnel" in line or "17000" in line]


class TestKilledServer:
    """These come last: they leave the site without daemons."""

    @pytest.fixture(scope="class", autouse=True)
    def kill_c1(self, site):
        run("w1", f"ip route del unreachable {address('c2')}")
        site.wait("w1 has two links", lambda: site["w1"].admin.get_json("/v1/status")["sessions"]["linked"] == 2)
        site.children.kill("c1")

    def test_another_server_takes_over(self, site):
        site.wait_for_pod("w1", "c1", seen=address("c2"))
        assert_pod_reaches_pod("w1", "w2")
        assert_pod_reaches_pod("w1", "c2")

    def test_no_rule_or_route_is_left(self, site):
        assert leftovers("c1")
        site.start("c1", "pod_network: false")
        site.wait("a start without pod_network has removed them", lambda: not leftovers("c1"))
        for hosts in (CLIENTS, SERVERS):
            assert site.children.stop_together(list(hosts)) == dict.fromkeys(hosts, 0)
        assert [line for host in HOSTS for line in leftovers(host)] == []
