"""Both address families between a controller, a worker with only IPv4, and one with only IPv6."""

import json
from functools import partial
from itertools import permutations

import pytest
from labkit.lab import WORKERS, get, internal_ip, kubectl, kubelab, of_version, run, wait_for

from . import node_network, podnet, workloads
from .faults import server_down
from .health import wait_until_settled
from .labs import DUAL_STACK, REAL_DUAL_STACK, Stage
from .podnet import PORT, TCP, UDP

pytestmark = pytest.mark.labs(DUAL_STACK, *REAL_DUAL_STACK)

NODES = ("c1", *WORKERS)
both_families = pytest.mark.parametrize("version", [4, 6], ids=["IPv4", "IPv6"])


def _cluster_ip(version, *service):
    return of_version(get("service", *service)["spec"]["clusterIPs"], version)


def _wait_for_path(source, target, address, udp_port):
    """The CNI's IPv6 may come after its IPv4. And a host's first large datagram to a NodePort only teaches it the
    overlay's MTU."""
    for kind, port in (TCP, address[1]), (UDP, udp_port):
        wait_for(f"{source.name} reaches {address}", partial(podnet.exchange, kind, source, target, (address[0], port), 2), 60)


def test_each_worker_has_both_addresses_and_one_family_outside():
    for worker, absent in ("w1", "-6"), ("w2", "-4"):
        assert run(worker, "ip", absent, "address", "show", "eth0", "scope", "global") == ""
        own = json.loads(run(worker, "ip", "-json", "address", "show", node_network.DEVICE))[0]["addr_info"]
        assert [internal_ip(get("node", worker), version) for version in (4, 6)] == [address["local"] for address in own]


@both_families
def test_pods_reach_each_other_directly_and_by_cluster_ip(version):
    pods = {node: podnet.pod(node, version) for node in NODES}
    for source, target in permutations(NODES, 2):
        for address in pods[target].address, _cluster_ip(version, f"echo-{target}"):
            _wait_for_path(pods[source], pods[target], (address, PORT), PORT)
            workloads.assert_source(pods[source], pods[target], (address, PORT), pods[source].address)


@pytest.fixture
def restored_path_mtus():
    """Large datagrams to NodePorts lower the path MTUs between Nodes until the overlay cannot carry IPv6 (docs/tasks/ipv6.md)."""
    yield
    for node in NODES:
        run(node, "ip", "-6", "route", "flush", "cache", "table", "all")


@both_families
@pytest.mark.usefixtures("restored_path_mtus")
def test_hosts_reach_cluster_ips_and_node_ports(version):
    addresses = {node: internal_ip(get("node", node), version) for node in NODES}
    for source, entry, target in permutations(NODES):
        host, pod = podnet.host(source, addresses[source]), podnet.pod(target, version)
        ports = {port["protocol"]: port["nodePort"] for port in get("service", f"echo-{target}")["spec"]["ports"]}
        _wait_for_path(host, pod, (_cluster_ip(version, f"echo-{target}"), PORT), PORT)
        _wait_for_path(host, pod, (addresses[entry], ports["TCP"]), ports["UDP"])


@both_families
def test_dns(version):
    kubectl("-n", "kube-system", "patch", "service", "kube-dns", "-p", '{"spec": {"ipFamilyPolicy": "PreferDualStack"}}')
    server, expected = _cluster_ip(version, "-n", "kube-system", "kube-dns"), _cluster_ip(version, "echo-w2")
    for node in NODES:
        ask = partial(podnet.resolve, source=podnet.pod(node, version), name="echo-w2.default.svc.cluster.local", server=server)
        wait_for(f"kube-proxy on {node} serves {server}", partial(ask, UDP, timeout=2))
        assert ask(UDP) == ask(TCP) == expected


def test_doctor_tries_both_families():
    for host in NODES:
        node_network.assert_doctor_is_content(host)
    report = kubelab("exec", "c1", "gotunnelctl", "doctor", "--nodes", "--json").output()
    for worker in WORKERS:
        assert f"by IPv6, 1500 bytes to {internal_ip(get('node', worker), 6)} and back, pod [fd00:244:" in report


@pytest.mark.stage(Stage.DISRUPTIVE)
@pytest.mark.parametrize("peer", ["w1", "c1"])
def test_an_ipv6_transfer_survives_the_death_of_each_server(lab, peer, report):
    with podnet.transfer(podnet.pod("w2", 6), podnet.pod(peer, 6)) as running:
        for victim in lab.controllers:
            wait_until_settled(lab)
            report(f"longest pause without {victim}: {running.pause_during(server_down(victim)):.2f} s")
    wait_until_settled(lab)
