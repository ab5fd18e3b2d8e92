"""What only a real CNI shows: eBPF may bypass netfilter and so interception, and NetworkPolicies are enforced."""

import json
import time

import pytest
from labkit import probes, tunnel
from labkit.lab import kubectl, kubelab, run, temporary_objects, wait_for
from labkit.probes import Probe

from .faults import silent_cut
from .health import wait_until_settled
from .labs import CALICO_NODE, CILIUM, CILIUM_EBPF, FLANNELD, KUBE_ROUTER, REAL_CNIS, Stage
from .node_network import complaints_about_all_nodes

pytestmark = pytest.mark.labs(*REAL_CNIS)

POD = Probe("w1").name


def _status(url, pod=POD):
    return kubelab("kubectl", "exec", pod, "--", "curl", "-sk", "-m3", "-o/dev/null", "-w%{http_code}", url).stdout


def test_doctor_finds_nothing_on_any_node():
    assert complaints_about_all_nodes() == []


@pytest.mark.labs(FLANNELD, CALICO_NODE, KUBE_ROUTER)
@pytest.mark.parametrize("node", ["c2", "w2", "w3", "w4", "n1"])
def test_pods_take_the_shortcut(node):
    def frames():
        devices = [json.loads(run(host, "ip", "-json", "-stats", "link", "show", "gotunnel-pods"))[0] for host in ("w1", node)]
        return [device["stats64"][direction]["packets"] for device in devices for direction in ("rx", "tx")]

    assert [tunnel.query(host, "status")["process"]["offload"] for host in ("w1", node)] == ["shortcut"] * 2
    before = frames()
    assert _status(f"http://{probes.pod_address(Probe(node))}:8080/name") == "200"
    assert all(now > earlier for now, earlier in zip(frames(), before, strict=True))


@pytest.mark.labs(CALICO_NODE, KUBE_ROUTER, CILIUM, CILIUM_EBPF)
def test_a_network_policy_tells_pods_apart_through_the_tunnel():
    target = Probe("w2")
    url = f"http://{probes.pod_address(target)}:8080/name"
    admits_w1 = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": "admits-w1"},
        "spec": {
            "podSelector": {"matchLabels": {"probe": target.name}},
            "ingress": [{"from": [{"podSelector": {"matchLabels": {"probe": POD}}}]}],
        },
    }

    def admitted():
        return {node for node in ("w1", "w3", "c2") if _status(url, Probe(node).name) == "200"}

    with temporary_objects([admits_w1]):
        wait_for("only the pod on w1 is admitted", lambda: admitted() == {"w1"})
        assert [finding for finding in complaints_about_all_nodes() if finding["status"] == "fault"] == []
    wait_for("all are admitted again", lambda: admitted() == {"w1", "w3", "c2"})


def test_a_pod_reaches_controllers_that_its_worker_has_a_route_to():
    """As with a public InternalIP, only the ports of the controller's own programs then take that route. It has no sshd."""
    run("w1", "ip", "route", "add", "10.0.0.0/24", "via", "192.168.1.1")
    try:
        assert "gotunnel0" in run("w1", "ip", "route", "get", "10.0.0.12", "ipproto", "tcp", "dport", "22")
        assert _status("https://10.0.0.12:10250/healthz") == "401"
        assert probes.user_of(POD) == "system:serviceaccount:default:default"
    finally:
        run("w1", "ip", "route", "delete", "10.0.0.0/24")


@pytest.mark.stage(Stage.DISRUPTIVE)
def test_a_pod_reaches_the_apiserver_after_a_controller_is_lost(lab, report):
    def endpoints():
        return kubectl("get", "endpointslice", "kubernetes", "-o", "jsonpath={.endpoints[*].addresses[0]}")

    def is_answered():
        if _status("https://10.96.0.1/livez") != "200":
            failures.append(time.monotonic() - started)
            return False
        return True

    wait_for("c3 is an endpoint", lambda: "10.0.0.13" in endpoints())
    failures = []
    with silent_cut("c3"):
        started = time.monotonic()
        wait_for("Kubernetes has removed the endpoint", lambda: is_answered() and "10.0.0.13" not in endpoints())
        removed = time.monotonic() - started
        wait_for("ten requests in a row are answered", lambda: all(is_answered() for _ in range(10)))
        assert tunnel.linked_servers("w1") == {"c1", "c2"}
    wait_until_settled(lab)
    report(f"the endpoint was removed within {removed:.0f} s; requests timed out at {[round(each) for each in failures]} s")
