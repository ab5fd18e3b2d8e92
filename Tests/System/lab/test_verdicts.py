"""Faults of other layers while the tunnel works. One controller's `doctor --nodes` has to name the Node and the layer."""

import json
from contextlib import contextmanager

import pytest
from labkit.lab import kubectl, kubelab, run, wait_for

from .labs import FLANNEL, QUICK, Stage

pytestmark = [pytest.mark.labs(FLANNEL), pytest.mark.stage(Stage.NOTHING_REFUSED)]


def _lines(*statuses):
    report = json.loads(kubelab("exec", "c1", "gotunnelctl", "doctor", "--nodes", "--json").stdout)
    return [
        f"{daemon['name']} {line.get('subject', '')}: {line['message']}; {line.get('remedy', '')}"
        for daemon in report["daemons"] for line in daemon["checks"] if line["status"] in statuses]


def _wait_until(what, is_true):
    def check():
        lines = _lines("fault", "warning")
        assert is_true(lines), lines
        return True

    wait_for(what, check)


@contextmanager
def _fault(undo):
    try:
        yield lambda *words: _wait_until(f"doctor says {words}", lambda lines: any(
            all(word in line for word in words) for line in lines))
    finally:
        undo()
    _wait_until("doctor is content", lambda lines: not lines)


def _shell(node, script):
    return run(node, "sh", "-ec", script)


@pytest.mark.labs(FLANNEL, QUICK)
def test_every_node_with_a_daemon_uses_the_services(lab):
    count = len(lab.controllers) + 2
    assert any(f"{count} of {count} Nodes reach cluster DNS" in line for line in _lines("ok"))


def test_a_hung_kube_proxy_and_its_missing_rules():
    with _fault(lambda: _shell("w1", "pkill -KILL -x kube-proxy")) as said:
        _shell("w1", "pkill -STOP -x kube-proxy")
        said("w1 kube-proxy: does not answer its health check")
        _shell("w1", "nft delete table ip kube-proxy")
        said("w1: no rule there leads", "look at kube-proxy")


def test_no_cluster_dns():
    scale = ["-n", "kube-system", "scale", "deployment/coredns"]
    with _fault(lambda: kubectl(*scale, "--replicas=2")) as said:
        kubectl(*scale, "--replicas=0")
        said("cluster DNS", "has no ready pod")


def test_a_bridge_that_bypasses_netfilter():
    sysctl = "sysctl -w net.bridge.bridge-nf-call-iptables="
    with _fault(lambda: _shell("w2", f"{sysctl}1")) as said:
        _shell("w2", f"{sysctl}0")
        said("w2 net.bridge.bridge-nf-call-iptables")


def test_a_missing_cni_plugin():
    def undo():
        _shell("w1", "sed -i s/nowhere/bridge/ /etc/cni/net.d/*")
        kubectl("delete", "pod", "stuck", "--force", "--ignore-not-found")

    with _fault(undo) as said:
        _shell("w1", r"""sed -i 's/"type": *"bridge"/"type": "nowhere"/' /etc/cni/net.d/*""")
        kubectl("run", "stuck", "--image=localhost/tools:lab", '--overrides={"spec": {"nodeName": "w1"}}')
        said("w1", "look at the CNI there")


def test_a_node_without_gotunnel_whose_firewall_drops_only_the_workers_overlay():
    with _fault(lambda: _shell("n1", "nft delete table ip wall")) as said:
        _shell("n1", "nft 'table ip wall { chain in { type filter hook input priority 0; "
                     "ip saddr 198.19.0.0/16 udp dport 8472 drop; }; }'")
        said("does not reach the pod", "on n1")


def test_a_dead_admission_webhook():
    hook = {
        "name": "dead.example.org", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "clientConfig": {"service": {"namespace": "default", "name": "gone"}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}]}
    configuration = json.dumps({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration", "metadata": {"name": "dead"},
        "webhooks": [hook]})
    with _fault(lambda: kubectl("delete", "validatingwebhookconfiguration", "dead")) as said:
        kubectl("create", "-f", "-", stdin=configuration)
        said("no pod can be created", "dead.example.org")


def test_a_runtime_that_hangs_while_its_node_stays_ready():
    with _fault(lambda: _shell("w2", "pkill -CONT -x containerd")) as said:
        _shell("w2", "pkill -STOP -x containerd")
        said("w2", "cannot list its containers", "container runtime")


def test_a_dns_that_serves_another_domain_than_the_pods_search():
    def serve(corefile):
        kubectl("-n", "kube-system", "patch", "configmap", "coredns", "-p", json.dumps({"data": {"Corefile": corefile}}))
        kubectl("-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-dns")

    usual = kubectl("-n", "kube-system", "get", "configmap", "coredns", "-o", "jsonpath={.data.Corefile}")
    with _fault(lambda: serve(usual)) as said:
        serve(usual.replace("cluster.local", "cluster.lan"))
        said("does not know kubernetes.default.svc.cluster.local", "Corefile")
