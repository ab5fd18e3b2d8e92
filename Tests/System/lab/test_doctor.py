"""`gotunnelctl doctor` in a healthy cluster, and with faults that only Kubernetes has."""

import json
from contextlib import ExitStack
from functools import partial

import pytest
from labkit.lab import WORKERS, kubectl, kubelab, run, wait_for

from . import podnet
from .labs import ADDRESS, MIGRATION, NAME, PODS, Stage


def _findings(host, *, code):
    result = kubelab("exec", host, "gotunnelctl", "doctor", "--json")
    assert result.code == code, f"doctor on {host} ended with code {result.code}: {result.text}"
    return [finding for daemon in json.loads(result.stdout)["daemons"] for finding in daemon["checks"]]


def _wait_for_fault(check, text):
    def is_reported():
        faults = [finding for finding in _findings("c1", code=1) if finding["status"] == "fault"]
        assert any(fault["check"] == check and text in fault["message"] for fault in faults), f"doctor found {faults}"
        return True

    wait_for(f"doctor reports {text} for {check}", is_reported)


@pytest.fixture
def listening_pods(lab):
    """doctor dials a Service's endpoint on a worker. In the pod network, a closed port there looks like a broken path."""
    with ExitStack() as listeners:
        for worker in WORKERS if lab.pod_network else ():
            listeners.enter_context(podnet.pod(worker).socket(podnet.TCP, podnet.PORT)).listen()
        yield


@pytest.mark.labs(ADDRESS, MIGRATION, NAME, PODS)
@pytest.mark.usefixtures("listening_pods")
def test_healthy_cluster(lab):
    for host in lab.nodes:
        findings = _findings(host, code=0)
        # A check that was skipped would exit with 0 too.
        checks = ["interception", "workloads"] if host in WORKERS else ["egress", "kubelet"]
        for check in checks + (["pods", "workloads"] if lab.pod_network else []):
            statuses = {finding["status"] for finding in findings if finding["check"] == check}
            assert statuses == {"ok"}, f"the check {check} on {host} is not ok: {findings}"


@pytest.mark.labs(NAME)
@pytest.mark.stage(Stage.DISRUPTIVE)
def test_stopped_kubelet():
    run("w1", "systemctl", "stop", "kubelet")
    try:
        _wait_for_fault("kubelet", "502")
    finally:
        run("w1", "systemctl", "start", "kubelet")
    wait_for("doctor reaches the kubelet again", partial(_findings, "c1", code=0))


@pytest.mark.labs(NAME)
@pytest.mark.stage(Stage.DISRUPTIVE)
def test_missing_role_binding():
    kubectl("delete", "clusterrolebinding", "gotunnel")
    try:
        _wait_for_fault("kubernetes", "403")
    finally:
        run("c1", "gotunnelctl", "kubernetes-sync", "--yes")
    wait_for("doctor accepts the repaired RBAC", partial(_findings, "c1", code=0))
