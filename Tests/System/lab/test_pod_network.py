"""The pod network: who reaches whom, and with which source address."""

import itertools
from functools import partial

import pytest
from labkit import probes, tunnel
from labkit.lab import WORKERS, get, kubectl, temporary_objects, wait_for
from labkit.probes import Probe

from . import pod_network, podnet, workloads
from .labs import PODS, Stage
from .podnet import PORT, TCP, UDP

pytestmark = pytest.mark.labs(PODS)

SITE_LABEL = "node-restriction.kubernetes.io/gotunnel-site"


def test_routes_streams_and_metrics_show_it():
    source, target = podnet.pod("w1"), podnet.pod("c1")
    for node, other in (("w1", "c1"), ("w1", "w2"), ("c1", "w1")):
        cidr = podnet.pod_cidr(other)
        states = {row["state"] for row in tunnel.query(node, "routes") if row["destination"] == cidr}
        assert states == {"ok"}, f"{node} lists {cidr} with the states {states}"
    series = 'gotunnel_pod_connections_total{protocol="tcp"}'
    before = tunnel.metric("w1", series)
    with podnet.connection(source, target, (target.address, PORT)):
        assert tunnel.metric("w1", series) == before + 1, "w1 did not count the connection"
        streams = tunnel.control("w1", "streams").output()
        assert f"{target.address}:{PORT}" in streams, f"w1 lists the streams {streams}"


@pytest.mark.usefixtures("each_proxy_mode")
def test_cluster_dns():
    name, address = f"{Probe('c1').name}.default.svc.cluster.local", probes.cluster_address(Probe("c1"))
    for worker in WORKERS:
        # Often enough for kube-proxy to pick each replica.
        for source, kind, _attempt in itertools.product((podnet.pod(worker), podnet.host(worker)), (UDP, TCP), range(10)):
            answer = podnet.resolve(kind, source, name)
            assert answer == address, f"{source.name} was told that {name} is {answer}"
    # And as a workload does it, with the pod's own resolver and search list.
    answer = kubectl("exec", Probe("w1").name, "--", "wget", "-qO-", f"http://{Probe('w2').name}/name").strip()
    assert answer == Probe("w2").name, f"the Service of w2's probe answered {answer!r}"


@pytest.mark.usefixtures("each_proxy_mode")
def test_pod_to_pod(lab):
    """By pod address and by ClusterIP."""
    pods = {node: podnet.pod(node) for node in lab.nodes}
    services = {node: get("service", f"echo-{node}")["spec"]["clusterIP"] for node in lab.nodes}
    for source, target in workloads.tunnelled_pairs(lab):
        for address in (pods[target].address, services[target]):
            workloads.assert_source(pods[source], pods[target], (address, PORT), pods[source].address)


@pytest.mark.usefixtures("each_proxy_mode")
def test_host_to_pod(lab):
    pods = {node: podnet.pod(node) for node in lab.nodes}
    gateways = {node: podnet.gateway(node) for node in lab.nodes}
    for source, target in workloads.tunnelled_pairs(lab):
        workloads.assert_source(podnet.host(source), pods[target], (pods[target].address, PORT), gateways[source])


@pytest.mark.usefixtures("each_proxy_mode")
def test_node_port():
    """The caller is w1's router, and the pod is on w2."""
    target, gateway = podnet.pod("w2"), podnet.gateway("w1")
    for kind, port in zip((TCP, UDP), get("service", "echo-w2")["spec"]["ports"], strict=True):
        seen = podnet.exchange(kind, podnet.host("nat1"), target, ("192.168.1.10", port["nodePort"]))
        assert seen == gateway, f"{target.name} saw the caller as {seen}, not as {gateway}"


@pytest.mark.usefixtures("each_proxy_mode")
def test_pod_to_kubelet():
    """As metrics-server does. The kubelet's certificate says who answered."""
    script = "curl -skv --max-time 20 https://10.0.0.11:10250/healthz 2>&1"
    answer = kubectl("exec", Probe("w1").name, "--", "sh", "-c", script)
    assert "CN=c1@" in answer
    assert "Unauthorized" in answer


@pytest.mark.usefixtures("each_proxy_mode")
@pytest.mark.parametrize(("source", "target"), [("w1", "c1"), ("w1", "w2"), ("c1", "w1")])
def test_connection_to_a_closed_port_is_reset(source, target):
    with podnet.pod(source).socket(TCP) as caller, pytest.raises((ConnectionRefusedError, ConnectionResetError)):
        caller.connect((podnet.pod(target).address, PORT + 1))
        caller.recv(1)


def test_rules_follow_nodes_and_sites():
    """A Node comes and goes, and the workers get a network in common."""
    cidr = "10.244.200.0/24"
    with temporary_objects([{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "extra"}, "spec": {"podCIDR": cidr}}]):
        wait_for("w1 intercepts the new Node's pods", partial(pod_network.intercepts, "w1", cidr))
        assert not pod_network.intercepts("c1", cidr), "c1 intercepts a Node of its own network"
    wait_for("w1 has forgotten the Node", lambda: not pod_network.intercepts("w1", cidr))

    neighbor = podnet.pod_cidr("w2")
    kubectl("label", "node", *WORKERS, f"{SITE_LABEL}=edge")
    try:
        wait_for("w1 leaves w2's pods to the CNI", lambda: not pod_network.intercepts("w1", neighbor))
        assert pod_network.intercepts("w1", podnet.pod_cidr("c1")), "w1 no longer intercepts c1's pods"
    finally:
        kubectl("label", "node", *WORKERS, f"{SITE_LABEL}-")
    wait_for("w1 intercepts w2's pods again", partial(pod_network.intercepts, "w1", neighbor))


@pytest.mark.stage(Stage.DISRUPTIVE)
def test_it_is_turned_off_and_on(lab):
    pod_network.disable(lab)
    pod_network.enable(lab)
