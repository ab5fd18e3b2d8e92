"""Services for the probes, and checks that pods reach each other: for the pod network and the node network."""

import itertools
import json
import re
from functools import partial

from labkit import probes
from labkit.lab import EXTRA_WORKERS, WORKERS, get, kubectl, kubelab, manifest, wait_for
from labkit.probes import Probe

from . import podnet
from .podnet import PORT, TCP, UDP


def tunnelled_pairs(lab):
    """Both directions between all nodes of which one is a worker."""
    return [pair for pair in itertools.permutations(lab.all_nodes, 2) if set(pair) & {*WORKERS, *EXTRA_WORKERS}]


def wait_until_connected(lab):
    pods = {node: podnet.pod(node) for node in lab.all_nodes}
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
        "spec": {"type": "NodePort", "ipFamilyPolicy": "PreferDualStack",
                 "selector": {"probe": Probe(node).name}, "ports": ports},
    }


def create_services(lab):
    """echo-NODE, for the PORT of each probe."""
    kubectl("apply", "--validate=false", "-f", "-", stdin=manifest([_service(node) for node in lab.all_nodes]))


def service_at(address, port):
    """A Service with one endpoint, as a pod on the host's network makes it."""
    metadata = {"name": f"host-{port}", "labels": {"kubernetes.io/service-name": f"host-{port}"}}
    endpoints = {"addressType": "IPv4", "ports": [{"port": port}], "endpoints": [{"addresses": [address]}]}
    return [
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": {"ports": [{"port": port}]}},
        {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "metadata": metadata, **endpoints},
    ]


def _kube_proxy_rules(node, mode):
    command = ["iptables-save", "-t", "nat"] if mode == "iptables" else ["nft", "list", "table", "ip", "kube-proxy"]
    return kubelab("exec", node, *command).stdout.replace(" . ", ":")


def dns_pods():
    pods = get("-n", "kube-system", "pods", "-l", "k8s-app=kube-dns")["items"]
    return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]


def wait_for_endpoints(node, mode, endpoints):
    def has_all():
        rules = _kube_proxy_rules(node, mode)
        return all(endpoint in rules for endpoint in endpoints)

    wait_for(f"kube-proxy on {node} has its {mode} rules", has_all)


def wait_for_kube_proxy(lab, mode):
    kubectl("-n", "kube-system", "rollout", "status", "deployment/coredns")
    if mode == "none":
        return
    endpoints = [f"{probes.pod_address(Probe(node))}:{PORT}" for node in lab.all_nodes]
    endpoints += [f"{pod['status']['podIP']}:53" for pod in dns_pods()]
    for node in lab.all_nodes:
        wait_for_endpoints(node, mode, endpoints)


def set_proxy_mode(lab, mode):
    configuration = get("-n", "kube-system", "configmap", "kube-proxy")["data"]["config.conf"]
    if f"mode: {mode}" in configuration:
        return
    patch = {"data": {"config.conf": re.sub("mode: (ip|nf)tables", f"mode: {mode}", configuration)}}
    kubectl("-n", "kube-system", "patch", "configmap", "kube-proxy", "-p", json.dumps(patch))
    kubectl("-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-proxy")
    wait_for_kube_proxy(lab, mode)
    if mode == "nftables":
        for node in lab.all_nodes:
            assert "KUBE-SVC" not in _kube_proxy_rules(node, "iptables"), f"{node} still has kube-proxy's iptables rules"
