"""Prepares a lab for the tests of the node network, and has the checks that several of them share."""

import ipaddress
import json

import pytest
from labkit import probes
from labkit.lab import WORKERS, get, internal_ip, kubectl, kubelab, run, wait_for

from . import workloads

DEVICE = "gotunnel0"
NODE_CIDR = ipaddress.ip_network("198.19.0.0/16")
SILENCE = 1.5
"""Seconds without an answer after which a packet counts as dropped."""
PAIRS = [
    pytest.param("n1", "c2", id="control-without-a-tunnel"),
    *(pytest.param(near, far, id=f"{near}-{far}") for near, far in (("w1", "w2"), ("w1", "c2"), ("c2", "w1"), ("n1", "w1"))),
]
"""A caller's Node and an endpoint's, in the labs with three controllers and n1."""


def prepare(lab):
    # Early, because a kubelet remembers a refusal.
    role = "--clusterrole=system:kubelet-api-admin"
    kubectl("create", "clusterrolebinding", "scraper", role, "--serviceaccount=default:default")
    lab.cni.reconcile()
    probes.start(probes.all_probes(lab))
    workloads.create_services(lab)
    workloads.wait_for_kube_proxy(lab, lab.proxy_mode)
    workloads.wait_until_connected(lab)


def device(host):
    (found,) = json.loads(run(host, "ip", "-json", "-4", "address", "show", DEVICE))
    return found


def node_address(host):
    (address,) = device(host)["addr_info"]
    assert address["prefixlen"] == 32, f"{host} has {address}"
    return address["local"]


def internal_ips():
    return {node["metadata"]["name"]: internal_ip(node) for node in get("nodes")["items"]}


def wait_for_internal_ips():
    addresses = {worker: node_address(worker) for worker in WORKERS}
    wait_for("each worker's InternalIP is its node address", lambda: addresses.items() <= internal_ips().items())


def assert_doctor_is_content(host):
    result = kubelab("exec", host, "gotunnelctl", "doctor", "--json")
    findings = [finding for daemon in json.loads(result.stdout)["daemons"] for finding in daemon["checks"]]
    complaints = [finding for finding in findings if finding["status"] in ("warning", "fault")]
    assert not complaints, f"doctor on {host}: {complaints}"
    assert result.code == 0
    # A check that was skipped would exit with 0 too.
    assert {finding["status"] for finding in findings if finding["check"] == "nodes"} == {"ok"}, findings


def complaints_about_all_nodes():
    """The warnings and faults of `doctor --nodes` on c1."""
    report = json.loads(kubelab("exec", "c1", "gotunnelctl", "doctor", "--nodes", "--json").stdout)
    findings = [finding for daemon in report["daemons"] for finding in daemon["checks"]]
    return [finding for finding in findings if finding["status"] in ("warning", "fault")]
