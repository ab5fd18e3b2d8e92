"""Prepares a lab for the tests of the pod network, and turns it off and on."""

from labkit import manual, tunnel
from labkit.lab import WORKERS, kubectl, kubelab, run, wait_for

from . import podnet, workloads
from .podnet import PORT


def intercepts(node, cidr):
    """Asks the kernel, whose listing would show adjacent ranges as one."""
    element = f"{{ {cidr.partition('/')[0]} }}"
    return kubelab("exec", node, "nft", "get", "element", "inet", "gotunnel_pods", "pods_ip", element).code == 0


def prepare(lab):
    """A Service for each probe's PORT, and CoreDNS on two controllers where there are two."""
    workloads.create_services(lab)
    first, second = workloads.dns_pods()
    if len(lab.controllers) > 1 and first["spec"]["nodeName"] == second["spec"]["nodeName"]:
        # Both began when there was one controller. The scheduler prefers another for the replacement.
        kubectl("-n", "kube-system", "delete", "pod", second["metadata"]["name"])
    workloads.wait_for_kube_proxy(lab, lab.proxy_mode)
    nodes = {pod["spec"]["nodeName"] for pod in workloads.dns_pods()}
    assert nodes == set(lab.controllers[:2]), f"CoreDNS runs on {nodes}"
    workloads.wait_until_connected(lab)


def enable(lab):
    """In a cluster that runs without it."""
    source, target = podnet.pod("w1"), podnet.pod("c1")
    assert not intercepts("w1", podnet.pod_cidr("c1")), "w1 intercepts c1's pods without --pod-network"
    manual.switch(lab.nodes, "--pod-network")
    workloads.wait_until_connected(lab)
    workloads.assert_source(source, target, (target.address, PORT), source.address)


def disable(lab):
    manual.switch(lab.nodes, "--no-pod-network")
    for host in lab.controllers:
        tunnel.expect_no_rules(host)
        assert not run(host, "find", "/etc/systemd/system", "-name", "pod-network.conf"), f"{host} has kept CAP_NET_ADMIN"
    cidr = podnet.pod_cidr("c1")
    wait_for("no worker intercepts c1's pods", lambda: not any(intercepts(worker, cidr) for worker in WORKERS))
