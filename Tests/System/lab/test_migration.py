"""Moves a running cluster from the egress selector and the pod network to the node network, by the documented steps."""

import dataclasses
from functools import partial

import pytest
from labkit import manual, probes, tunnel
from labkit.lab import WORKERS, get, host_path, kubectl, run, wait_for
from labkit.probes import Probe

from . import node_network, pod_network, podnet, workloads
from .health import read_log, wait_until_settled
from .labs import MIGRATION, Stage

pytestmark = [pytest.mark.labs(MIGRATION), pytest.mark.stage(Stage.DISRUPTIVE)]


def _assert_cluster_works(lab):
    wait_until_settled(dataclasses.replace(lab, node_network=True))
    workloads.wait_until_connected(lab)
    assert probes.user_of(Probe("w1").name) == "system:serviceaccount:default:default"


def test_cluster_works_after_each_step(lab):
    pod_network.enable(lab)
    apiserver = manual.apiserver_command_line("c1")

    manual.switch(lab.controllers, "--node-network")
    lab.cni.reconcile()
    _assert_cluster_works(lab)

    too_early = manual.enter("c1", "gotunnelctl init --no-egress")
    assert too_early.code == 78, too_early
    assert all(worker in too_early.text for worker in WORKERS), too_early

    manual.switch(WORKERS, "--node-network")
    node_network.wait_for_internal_ips()
    kubectl("-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-proxy")
    lab.cni.reconcile()
    _assert_cluster_works(lab)

    manual.switch(reversed(lab.nodes), "--no-pod-network")
    for node in lab.nodes:
        assert "gotunnel_pods" not in run(node, "nft", "list", "tables")
    _assert_cluster_works(lab)
    assert manual.apiserver_command_line("c1") == apiserver

    manual.switch(lab.controllers, "--no-egress")
    assert "egress" not in manual.apiserver_command_line("c1") + manual.cluster_configuration()
    assert not host_path("c1", "/etc/kubernetes/egress-selector.yaml").exists()
    selector = get("-n", "kube-system", "deployment", "coredns")["spec"]["template"]["spec"]["nodeSelector"]
    assert selector == {"kubernetes.io/os": "linux"}
    # The only apiserver removed its endpoint when it stopped, and kube-proxy rejects the Service until its own backoff ends.
    for node in lab.nodes:
        wait_for(f"pods on {node} reach the new apiserver", partial(probes.user_of, Probe(node).name))
    _assert_cluster_works(lab)

    source, target = podnet.pod("w1"), podnet.pod("w2")
    workloads.assert_source(source, target, (target.address, podnet.PORT), source.address)
    assert kubectl("get", "--raw", "/api/v1/nodes/w1/proxy/healthz") == "ok"
    assert tunnel.metric("w1", 'gotunnel_packets_total{direction="out"}') > 0
    for node in lab.nodes:
        node_network.assert_doctor_is_content(node)


@pytest.mark.stage(Stage.REMOVAL)
def test_way_back(lab):
    assert node_network.device("w1"), "the cluster has not been moved"
    manual.switch(lab.controllers, "--egress")
    manual.switch(reversed(lab.nodes), "--no-node-network")
    wait_for("w1 reports its LAN address", lambda: node_network.internal_ips()["w1"] == "192.168.1.10")
    for node in lab.nodes:
        assert node_network.DEVICE not in run(node, "ip", "link")
    wait_until_settled(lab)
    for worker in WORKERS:
        wait_for(f"the new kubelet of {worker} serves its pod", partial(read_log, Probe(worker).name, "c1"))
