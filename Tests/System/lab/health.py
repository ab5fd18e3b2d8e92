"""Signs that the cluster is healthy, for the tests that disturb it."""

from functools import partial

from labkit import manual, tunnel
from labkit.lab import WORKERS, kubectl, wait_for
from labkit.probes import Probe

from .stream import follow

RENEWAL_INTERVAL = 10
"""Seconds between a kubelet's renewals of its lease."""


def read_log(pod, via):
    output = kubectl("logs", "--tail=1", pod, via=via)
    assert output.startswith(f"{pod} "), f"the log of {pod} through {via} is {output!r}"
    return output


def _wait_for_links(lab, worker):
    wait_for(f"{worker} is linked to every server", lambda: tunnel.linked_servers(worker) == set(lab.controllers))


def wait_until_settled(lab):
    """After a disturbance, so that the next test starts from a healthy cluster."""
    for worker in WORKERS:
        _wait_for_links(lab, worker)
    for host in lab.controllers:
        manual.wait_for_apiserver(host)
        for worker in WORKERS:
            if lab.node_network:
                wait_for(f"{host} reaches the kubelet of {worker}", partial(read_log, Probe(worker).name, host))
            else:
                tunnel.wait_for_route(host, f"{worker}:10250", f"client {worker}")


def follow_leases(via):
    return follow("get", "leases", "-n", "kube-node-lease", "--watch-only", "-o", "name", via=via)


def renewals(leases, worker):
    """When they arrived. The time in a lease is that of the kubelet's attempt, however long the attempt hung."""
    return [arrival for arrival, line in leases.received if line == f"lease.coordination.k8s.io/{worker}"]
