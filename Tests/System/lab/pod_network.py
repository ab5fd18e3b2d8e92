"""Prepares a lab for the tests of the pod network, and turns it off and on."""

import itertools
import json
import re
from functools import partial

from labkit import manual, probes, tunnel
from labkit.lab import WORKERS, get, kubectl, kubelab, manifest, run, wait_for
from labkit.probes import Probe

from . import podnet
from .podnet import PORT, TCP, UDP


def tunnelled_pairs(lab):
    """Both directions between all nodes that have no network in common."""
    return [(a, b) for a, b in itertools.permutations(lab.nodes, 2) if a in WORKERS or b in WORKERS]


def intercepts(node, cidr):
    """Asks the kernel, whose listing would show adjacent ranges as one."""
    element = f"{{ {cidr.partition('/')[0]} }}"
    return kubelab("exec", node, "nft", "get", "element", "inet", "gotunnel_pods", "pods_ip", element).code == 0


def wait_until_connected(lab):
    pods = {node: podnet.pod(node) for node in lab.nodes}
    for source, target in tunnelled_pairs(lab):
        attempt = partial(podnet.exchange, TCP, pods[source], pods[target], (pods[target].address, PORT), 2)
        wait_for(f"pods on {source} reach those on {target}", attempt)


def assert_source(source, target, address, expected):
    for kind in (TCP, UDP):
        seen = podnet.exchange(kind, source, target, address)
        assert seen == expected, f"{target.name} saw {source.name} at {address} as {seen}, not as {expected}"


def _service(node):
    ports = [{"name": protocol.lower(), "protocol": protocol, "port": PORT} for protocol in ("TCP", "UDP")]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": f"echo-{node}"},
        "spec": {"type": "NodePort", "selector": {"probe": Probe(node).name}, "ports": ports},
    }


def _kube_proxy_rules(node, mode):
    command = ["iptables-save", "-t", "nat"] if mode == "iptables" else ["nft", "list", "table", "ip", "kube-proxy"]
    return kubelab("exec", node, *command).stdout.replace(" . ", ":")


def _dns_pods():
    pods = get("-n", "kube-system", "pods", "-l", "k8s-app=kube-dns")["items"]
    return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]


def _wait_for_kube_proxy(lab, mode):
    kubectl("-n", "kube-system", "rollout", "status", "deployment/coredns")
    endpoints = [f"{probes.pod_address(Probe(node))}:{PORT}" for node in lab.nodes]
    endpoints += [f"{pod['status']['podIP']}:53" for pod in _dns_pods()]

    def has_all(node):
        rules = _kube_proxy_rules(node, mode)
        return all(endpoint in rules for endpoint in endpoints)

    for node in lab.nodes:
        wait_for(f"kube-proxy on {node} has its {mode} rules", partial(has_all, node))


def prepare(lab):
    """A Service for each probe's PORT, and CoreDNS on two controllers where there are two."""
    kubectl("apply", "--validate=false", "-f", "-", stdin=manifest([_service(node) for node in lab.nodes]))
    first, second = _dns_pods()
    if len(lab.controllers) > 1 and first["spec"]["nodeName"] == second["spec"]["nodeName"]:
        # Both began when there was one controller. The scheduler prefers another for the replacement.
        kubectl("-n", "kube-system", "delete", "pod", second["metadata"]["name"])
    _wait_for_kube_proxy(lab, lab.proxy_mode)
    nodes = {pod["spec"]["nodeName"] for pod in _dns_pods()}
    assert nodes == set(lab.controllers[:2]), f"CoreDNS runs on {nodes}"
    wait_until_connected(lab)


def set_proxy_mode(lab, mode):
    configuration = get("-n", "kube-system", "configmap", "kube-proxy")["data"]["config.conf"]
    if f"mode: {mode}" in configuration:
        return
    patch = {"data": {"config.conf": re.sub("mode: (ip|nf)tables", f"mode: {mode}", configuration)}}
    kubectl("-n", "kube-system", "patch", "configmap", "kube-proxy", "-p", json.dumps(patch))
    kubectl("-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-proxy")
    _wait_for_kube_proxy(lab, mode)
    if mode == "nftables":
        for node in lab.nodes:
            assert "KUBE-SVC" not in _kube_proxy_rules(node, "iptables"), f"{node} still has kube-proxy's iptables rules"


def enable(lab):
    """In a cluster that runs without it."""
    source, target = podnet.pod("w1"), podnet.pod("c1")
    assert not intercepts("w1", podnet.pod_cidr("c1")), "w1 intercepts c1's pods without --pod-network"
    manual.switch_pod_network(lab, "--pod-network")
    wait_until_connected(lab)
    assert_source(source, target, (target.address, PORT), source.address)


def disable(lab):
    manual.switch_pod_network(lab, "--no-pod-network")
    for host in lab.controllers:
        tunnel.expect_no_rules(host)
        assert not run(host, "find", "/etc/systemd/system", "-name", "pod-network.conf"), f"{host} has kept CAP_NET_ADMIN"
    cidr = podnet.pod_cidr("c1")
    wait_for("no worker intercepts c1's pods", lambda: not any(intercepts(worker, cidr) for worker in WORKERS))
