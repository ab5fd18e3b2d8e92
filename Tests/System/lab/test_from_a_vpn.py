"""A cluster on wireguard-go moves onto gotunnel by docs/tasks/move-a-cluster.md as it is written, under verified traffic."""

import contextlib
import itertools

import pytest
from labkit import manual, probes
from labkit.lab import WORKERS, kubectl, run, wait_for
from labkit.probes import Probe

from quick_start.walk_through import steps_of

from . import node_network, podnet, vpn
from .health import read_log
from .labs import FROM_A_VPN
from .pages import Host, Page, reader_at

pytestmark = [pytest.mark.labs(FROM_A_VPN), pytest.mark.needs("wg", vpn.WIREGUARD_GO)]


def assert_kubelets_work(lab):
    for node in lab.nodes:
        wait_for(f"the apiserver reaches {node}", lambda node=node: read_log(Probe(node).name, "c1"))
        assert wait_for(f"pods on {node} reach the apiserver", lambda node=node: probes.user_of(Probe(node).name))


def test_the_cluster_moves_and_one_node_moves_back(lab, report):
    hosts = {node: Host(node) for node in WORKERS} | {"c1": Host("c1", ("KUBECONFIG=/etc/kubernetes/admin.conf",))}
    page = Page(reader_at(hosts), steps_of("docs/tasks/move-a-cluster.md"))
    lab.cni.reconcile()
    with contextlib.ExitStack() as stack:
        stack.enter_context(lab.cni.running())
        pairs = list(itertools.combinations(lab.nodes, 2))
        transfers = [stack.enter_context(podnet.transfer(podnet.pod(one), podnet.pod(other))) for one, other in pairs]

        def measure(what):
            report(f"{what}: longest pause {max(transfer.progress() for transfer in transfers):.2f} s")

        page.follow_until("gotunnelctl invite w1 --replace")
        measure("init, and joining as ordinary Nodes")

        page.follow_until("gotunnelctl join")
        rule = "iifname gotunnel0 ct state new drop"
        run("w1", "nft", f"table ip other {{ chain in {{ type filter hook input priority 0; {rule}; }}; }}")
        assert "table ip other" in page.fail_next()
        assert node_network.internal_ips() == vpn.ADDRESSES
        assert_kubelets_work(lab)
        run("w1", "nft", "delete table ip other")
        measure("a join that fails")

        page.follow_until("gotunnelctl invite w2 --replace")
        assert_kubelets_work(lab)
        measure("moving w1")
        page.follow_until("gotunnelctl doctor")
        node_network.wait_for_internal_ips()
        measure("moving w2")

        page.follow_until("gotunnelctl invite w2 --replace --node-ip")
        run("w2", "ip", "link", "set", "wg0", "down")
        assert_kubelets_work(lab)
        measure("stopping the VPN")

        run("w2", "sh", "-c", "ip link set wg0 up; ip route add 10.0.0.11/32 dev wg0")
        page.finish()
        assert node_network.internal_ips()["w2"] == vpn.ADDRESSES["w2"]
        assert_kubelets_work(lab)
        measure("moving w2 back")
    assert [finding for finding in node_network.complaints_about_all_nodes() if finding["status"] == "fault"] == []


def test_leave_gives_the_last_worker_its_vpn_again(lab):
    run("w1", "sh", "-c", "ip link set wg0 up; ip route add 10.0.0.11/32 dev wg0")
    with lab.cni.running():
        assert "kubeadm reset" not in manual.enter("w1", "gotunnelctl leave").text
        kubectl("wait", "--for=condition=Ready", "node", "w1")
        assert node_network.internal_ips() == vpn.ADDRESSES
        for other in "c1", "w2":
            source, target = podnet.pod("w1"), podnet.pod(other)
            wait_for(f"pods on w1 reach {other}", lambda source=source, target=target: podnet.exchange(
                podnet.TCP, source, target, (target.address, podnet.PORT), timeout=2))
        assert_kubelets_work(lab)
