"""The pod network: who reaches whom, and with which source address."""

import itertools
import json
from functools import partial
from typing import Any

from . import manual, podnet, probes, tunnel
from .lab import WORKERS, CheckError, Lab, expect, get, kubectl, kubelab, manifest, run, temporary_objects, wait_for
from .podnet import PORT, TCP, UDP, Address, Endpoint
from .probes import Probe

SITE_LABEL = "node-restriction.kubernetes.io/gotunnel-site"


def _tunnelled_pairs(lab: Lab) -> list[tuple[str, str]]:
    """Both directions between all nodes that have no network in common."""
    return [(a, b) for a, b in itertools.permutations(lab.nodes, 2) if a in WORKERS or b in WORKERS]


def _intercepts(node: str, cidr: str) -> bool:
    """Asks the kernel, whose listing would show adjacent ranges as one."""
    element = f"{{ {cidr.partition('/')[0]} }}"
    return kubelab("exec", node, "nft", "get", "element", "inet", "gotunnel_pods", "pods_ip", element).code == 0


def wait_for_pod_network(lab: Lab) -> None:
    pods = {node: podnet.pod(node) for node in lab.nodes}
    for source, target in _tunnelled_pairs(lab):
        attempt = partial(podnet.exchange, TCP, pods[source], pods[target], (pods[target].address, PORT), 2)
        wait_for(f"pods on {source} reach those on {target}", attempt)


def _expect_source(source: Endpoint, target: Endpoint, address: Address, expected: str) -> None:
    for kind in (TCP, UDP):
        seen = podnet.exchange(kind, source, target, address)
        expect(seen == expected, f"{target.name} saw {source.name} at {address} as {seen}, not as {expected}")


def _service(node: str) -> dict[str, Any]:
    ports = [{"name": protocol.lower(), "protocol": protocol, "port": PORT} for protocol in ("TCP", "UDP")]
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": f"echo-{node}"},
        "spec": {"type": "NodePort", "selector": {"probe": Probe(node).name}, "ports": ports},
    }


def _kube_proxy_rules(node: str, mode: str) -> str:
    command = ["iptables-save", "-t", "nat"] if mode == "iptables" else ["nft", "list", "table", "ip", "kube-proxy"]
    return kubelab("exec", node, *command).stdout.replace(" . ", ":")


def _dns_pods() -> list[dict[str, Any]]:
    pods = get("-n", "kube-system", "pods", "-l", "k8s-app=kube-dns")["items"]
    return [pod for pod in pods if "deletionTimestamp" not in pod["metadata"]]


def _wait_for_kube_proxy(lab: Lab, mode: str) -> None:
    kubectl("-n", "kube-system", "rollout", "status", "deployment/coredns")
    endpoints = [f"{probes.pod_address(Probe(node))}:{PORT}" for node in lab.nodes]
    endpoints += [f"{pod['status']['podIP']}:53" for pod in _dns_pods()]

    def has_all(node: str) -> bool:
        rules = _kube_proxy_rules(node, mode)
        return all(endpoint in rules for endpoint in endpoints)

    for node in lab.nodes:
        wait_for(f"kube-proxy on {node} has its {mode} rules", partial(has_all, node))


def enable_pod_network(lab: Lab) -> None:
    """In a cluster that was set up without it."""
    source, target = podnet.pod("w1"), podnet.pod("c1")
    expect(not _intercepts("w1", podnet.pod_cidr("c1")), "w1 intercepts c1's pods without --pod-network")
    manual.switch_pod_network(lab, "--pod-network")
    wait_for_pod_network(lab)
    _expect_source(source, target, (target.address, PORT), source.address)


def pod_setup(lab: Lab) -> None:
    """A Service for each probe's PORT, and CoreDNS on two controllers where there are two. The other checks need it."""
    kubectl("apply", "--validate=false", "-f", "-", stdin=manifest([_service(node) for node in lab.nodes]))
    first, second = _dns_pods()
    if len(lab.controllers) > 1 and first["spec"]["nodeName"] == second["spec"]["nodeName"]:
        # Both began when there was one controller. The scheduler prefers another for the replacement.
        kubectl("-n", "kube-system", "delete", "pod", second["metadata"]["name"])
    _wait_for_kube_proxy(lab, lab.proxy_mode)
    nodes = {pod["spec"]["nodeName"] for pod in _dns_pods()}
    expect(nodes == set(lab.controllers[:2]), f"CoreDNS runs on {nodes}")
    wait_for_pod_network(lab)


def nftables_mode(lab: Lab) -> None:
    configuration = get("-n", "kube-system", "configmap", "kube-proxy")["data"]["config.conf"]
    patch = {"data": {"config.conf": configuration.replace("mode: iptables", "mode: nftables")}}
    kubectl("-n", "kube-system", "patch", "configmap", "kube-proxy", "-p", json.dumps(patch))
    kubectl("-n", "kube-system", "delete", "pods", "-l", "k8s-app=kube-proxy")
    _wait_for_kube_proxy(lab, "nftables")
    for node in lab.nodes:
        expect("KUBE-SVC" not in _kube_proxy_rules(node, "iptables"), f"{node} still has kube-proxy's iptables rules")


def cluster_dns(_: Lab) -> None:
    name, address = f"{Probe('c1').name}.default.svc.cluster.local", probes.cluster_address(Probe("c1"))
    for worker in WORKERS:
        # Often enough for kube-proxy to pick each replica.
        for source, kind, _attempt in itertools.product((podnet.pod(worker), podnet.host(worker)), (UDP, TCP), range(10)):
            answer = podnet.resolve(kind, source, name)
            expect(answer == address, f"{source.name} was told that {name} is {answer}")
    # And as a workload does it, with the pod's own resolver and search list.
    answer = kubectl("exec", Probe("w1").name, "--", "wget", "-qO-", f"http://{Probe('w2').name}/name").strip()
    expect(answer == Probe("w2").name, f"the Service of w2's probe answered {answer!r}")


def pod_to_pod(lab: Lab) -> None:
    """By pod address and by ClusterIP."""
    pods = {node: podnet.pod(node) for node in lab.nodes}
    services = {node: get("service", f"echo-{node}")["spec"]["clusterIP"] for node in lab.nodes}
    for source, target in _tunnelled_pairs(lab):
        for address in (pods[target].address, services[target]):
            _expect_source(pods[source], pods[target], (address, PORT), pods[source].address)


def host_to_pod(lab: Lab) -> None:
    pods = {node: podnet.pod(node) for node in lab.nodes}
    gateways = {node: podnet.gateway(node) for node in lab.nodes}
    for source, target in _tunnelled_pairs(lab):
        _expect_source(podnet.host(source), pods[target], (pods[target].address, PORT), gateways[source])


def node_port(_: Lab) -> None:
    """The caller is w1's router, and the pod is on w2."""
    target, gateway = podnet.pod("w2"), podnet.gateway("w1")
    for kind, port in zip((TCP, UDP), get("service", "echo-w2")["spec"]["ports"], strict=True):
        seen = podnet.exchange(kind, podnet.host("nat1"), target, ("192.168.1.10", port["nodePort"]))
        expect(seen == gateway, f"{target.name} saw the caller as {seen}, not as {gateway}")


def pod_to_kubelet(_: Lab) -> None:
    """As metrics-server does. The kubelet's certificate says who answered."""
    script = "curl -skv --max-time 20 https://10.0.0.11:10250/healthz 2>&1"
    answer = kubectl("exec", Probe("w1").name, "--", "sh", "-c", script)
    expect("CN=c1@" in answer and "Unauthorized" in answer, f"a pod on w1 got {answer!r} from c1's kubelet")


def refused_connection(_: Lab) -> None:
    for source, target in (("w1", "c1"), ("w1", "w2"), ("c1", "w1")):
        with podnet.pod(source).socket(TCP) as caller:
            try:
                caller.connect((podnet.pod(target).address, PORT + 1))
                caller.recv(1)
            except (ConnectionRefusedError, ConnectionResetError):
                continue
        raise CheckError(f"a connection from {source} to a closed port on {target} ended without a reset")


def pod_visibility(_: Lab) -> None:
    """`routes`, `streams` and the metrics show the pod network."""
    source, target = podnet.pod("w1"), podnet.pod("c1")
    for node, other in (("w1", "c1"), ("w1", "w2"), ("c1", "w1")):
        cidr = podnet.pod_cidr(other)
        states = {row["state"] for row in tunnel.query(node, "routes") if row["destination"] == cidr}
        expect(states == {"ok"}, f"{node} lists {cidr} with the states {states}")
    series = 'gotunnel_pod_connections_total{protocol="tcp"}'
    before = tunnel.metric("w1", series)
    with podnet.connection(source, target, (target.address, PORT)):
        expect(tunnel.metric("w1", series) == before + 1, "w1 did not count the connection")
        streams = tunnel.control("w1", "streams").output()
        expect(f"{target.address}:{PORT}" in streams, f"w1 lists the streams {streams}")


def node_changes(_: Lab) -> None:
    """Rules follow a Node that comes and goes, and workers that get a network in common."""
    cidr = "10.244.200.0/24"
    with temporary_objects([{"apiVersion": "v1", "kind": "Node", "metadata": {"name": "extra"}, "spec": {"podCIDR": cidr}}]):
        wait_for("w1 intercepts the new Node's pods", partial(_intercepts, "w1", cidr))
        expect(not _intercepts("c1", cidr), "c1 intercepts a Node of its own network")
    wait_for("w1 has forgotten the Node", lambda: not _intercepts("w1", cidr))

    neighbor = podnet.pod_cidr("w2")
    kubectl("label", "node", *WORKERS, f"{SITE_LABEL}=edge")
    try:
        wait_for("w1 leaves w2's pods to the CNI", lambda: not _intercepts("w1", neighbor))
        expect(_intercepts("w1", podnet.pod_cidr("c1")), "w1 no longer intercepts c1's pods")
    finally:
        kubectl("label", "node", *WORKERS, f"{SITE_LABEL}-")
    wait_for("w1 intercepts w2's pods again", partial(_intercepts, "w1", neighbor))


def disable_pod_network(lab: Lab) -> None:
    manual.switch_pod_network(lab, "--no-pod-network")
    for host in lab.controllers:
        tunnel.expect_no_rules(host)
        expect(not run(host, "find", "/etc/systemd/system", "-name", "pod-network.conf"), f"{host} has kept CAP_NET_ADMIN")
    cidr = podnet.pod_cidr("c1")
    wait_for("no worker intercepts c1's pods", lambda: not any(_intercepts(worker, cidr) for worker in WORKERS))
