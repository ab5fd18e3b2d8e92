"""Calls from pods to the apiserver, and from the apiserver to pods."""

import base64
import itertools
import json
from functools import partial

import pytest
from labkit import probes
from labkit.lab import WORKERS, kubectl, kubelab, run, temporary_objects, wait_for
from labkit.probes import Probe

from .labs import ADDRESS, CALICO, FLANNEL, KUBECONFIG, NAME, PODS, QUICK, Stage

pytestmark = [
    pytest.mark.labs(QUICK, ADDRESS, CALICO, FLANNEL, KUBECONFIG, NAME, PODS),
    pytest.mark.stage(Stage.CLEAN_KUBELET_LOG),
]


def _kube_proxy_translates(worker, mode):
    command = ["iptables-save"] if mode == "iptables" else ["nft", "list", "table", "ip", "kube-proxy"]
    return "10.0.0.11:6443" in run(worker, *command).replace(" . ", ":")


def test_pod_calls_the_apiserver_with_its_service_account(lab):
    for worker in WORKERS:
        # Until then the ClusterIP itself is intercepted, and the test would say nothing about kube-proxy.
        wait_for(f"kube-proxy on {worker} has its rules", partial(_kube_proxy_translates, worker, lab.proxy_mode))
    for probe in probes.all_probes(lab):
        if probe.node in WORKERS:
            user = probes.user_of(probe.name)
            assert user == "system:serviceaccount:default:default", f"{probe.name} was taken for {user}"


@pytest.mark.labs(QUICK, ADDRESS, CALICO, FLANNEL)
def test_proxy_to_pods_and_services(lab):
    for via, node in itertools.product(lab.controllers, lab.nodes):
        name = Probe(node).name
        for target in (f"pods/{name}:8080", f"services/{name}:http"):
            answer = kubectl("get", "--raw", f"/api/v1/namespaces/default/{target}/proxy/name", via=via).strip()
            assert answer == name, f"the proxy to {target} through {via} reached {answer!r}"


def _ca_bundle():
    return base64.b64encode(probes.certificate().encode()).decode()


def _webhook(probe):
    return {
        "name": f"{probe.name}.lab.example",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "timeoutSeconds": 30,
        "objectSelector": {"matchLabels": {"webhook": probe.name}},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["configmaps"]}],
        "clientConfig": {
            "caBundle": _ca_bundle(),
            "service": {"namespace": "default", "name": probe.name, "path": "/validate"},
        },
    }


def _admission_error(probe, via):
    """Empty while the apiserver does not know the webhook yet. A call that fails is an error too, so none is repeated."""
    item = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "trial", "labels": {"webhook": probe.name}}}
    path = "/api/v1/namespaces/default/configmaps?dryRun=All"
    result = kubelab("kubectl", f"@{via}", "create", "--raw", path, "-f", "-", stdin=json.dumps(item))
    return "" if result.code == 0 else result.text


def test_admission_webhook(lab):
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "probes"},
        "webhooks": [_webhook(probe) for probe in probes.all_probes(lab)],
    }
    with temporary_objects([configuration]):
        for via, probe in itertools.product(lab.controllers, probes.all_probes(lab)):
            error = wait_for(f"{via} knows the webhook of {probe.name}", partial(_admission_error, probe, via))
            assert f"denied by {probe.name}." in error, f"the webhook of {probe.name} through {via}: {error}"


def _api_service(probe):
    return {
        "apiVersion": "apiregistration.k8s.io/v1",
        "kind": "APIService",
        "metadata": {"name": f"v1.{probe.name}.lab.example"},
        "spec": {
            "group": f"{probe.name}.lab.example",
            "version": "v1",
            "groupPriorityMinimum": 100,
            "versionPriority": 100,
            "caBundle": _ca_bundle(),
            "service": {"namespace": "default", "name": probe.name},
        },
    }


def test_aggregated_api(lab):
    with temporary_objects([_api_service(probe) for probe in probes.all_probes(lab)]):
        for via, probe in itertools.product(lab.controllers, probes.all_probes(lab)):
            path = f"/apis/{probe.name}.lab.example/v1"
            wait_for(f"{via} offers {path}", partial(kubectl, "get", "--raw", path, via=via))
            answer = json.loads(kubectl("get", "--raw", f"{path}/greeting", via=via))
            assert answer == {"servedBy": probe.name}, f"{path} through {via} answered {answer}"
