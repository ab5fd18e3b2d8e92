"""`gotunnelctl doctor` in a healthy cluster, and with faults that only Kubernetes has."""

import json
from functools import partial

from .lab import WORKERS, Lab, expect, kubectl, kubelab, run, wait_for


def _findings(host: str, *, code: int) -> list[dict[str, str]]:
    result = kubelab("exec", host, "gotunnelctl", "doctor", "--json")
    expect(result.code == code, f"doctor on {host} ended with code {result.code}: {result.text}")
    return [finding for daemon in json.loads(result.stdout)["daemons"] for finding in daemon["checks"]]


def _wait_for_fault(check: str, text: str) -> None:
    def is_reported() -> bool:
        faults = [finding for finding in _findings("c1", code=1) if finding["status"] == "fault"]
        expect(any(fault["check"] == check and text in fault["message"] for fault in faults), f"doctor found {faults}")
        return True

    wait_for(f"doctor reports {text} for {check}", is_reported)


def doctor(lab: Lab) -> None:
    for host in lab.nodes:
        findings = _findings(host, code=0)
        # A check that was skipped would exit with 0 too.
        checks = ["interception"] if host in WORKERS else ["egress", "kubelet"]
        for check in checks + (["pods"] if lab.pod_network else []):
            statuses = {finding["status"] for finding in findings if finding["check"] == check}
            expect(statuses == {"ok"}, f"the check {check} on {host} is not ok: {findings}")


def doctor_faults(_: Lab) -> None:
    is_healthy = partial(_findings, "c1", code=0)
    run("w1", "systemctl", "stop", "kubelet")
    try:
        _wait_for_fault("kubelet", "502")
    finally:
        run("w1", "systemctl", "start", "kubelet")
    wait_for("doctor reaches the kubelet again", is_healthy)

    kubectl("delete", "clusterrolebinding", "gotunnel")
    try:
        _wait_for_fault("kubernetes", "403")
    finally:
        run("c1", "gotunnelctl", "kubernetes-sync", "--yes")
    wait_for("doctor accepts the repaired RBAC", is_healthy)
