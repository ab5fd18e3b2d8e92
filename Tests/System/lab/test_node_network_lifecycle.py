"""The node network across restarts, live upgrades and reboots."""

import contextlib

import pytest
from labkit import manual, tunnel
from labkit.lab import get, kubelab, run, wait_for
from labkit.probes import Probe

from . import node_network, podnet, workloads
from .faults import silent_cut
from .health import wait_until_settled
from .labs import CALICO, FLANNEL, QUICK, Stage

pytestmark = pytest.mark.labs(CALICO, FLANNEL)


@contextlib.contextmanager
def _restart(host):
    earlier = tunnel.pid(host)
    run(host, "systemctl", "restart", f"gotunnel-{tunnel.role(host)}")
    assert tunnel.pid(host) != earlier
    yield


@contextlib.contextmanager
def _upgrade(host):
    tunnel.control(host, "upgrade").output()
    yield


@pytest.mark.labs(QUICK, CALICO, FLANNEL)
@pytest.mark.stage(Stage.DISRUPTIVE)
@pytest.mark.parametrize("change", [_restart, _upgrade], ids=["restart", "upgrade"])
def test_transfer_survives_a_new_daemon(lab, change, report):
    wait_until_settled(lab)
    with podnet.transfer(podnet.pod("w1"), podnet.pod("c1")) as running:
        for host in ("w1", "c1"):
            # A new device would take the CNI's VXLAN device with it.
            index = node_network.device(host)["ifindex"]
            report(f"{host}: longest pause {running.pause_during(change(host)):.2f} s")
            assert node_network.device(host)["ifindex"] == index


def _probe_restarts(node):
    return get("pod", Probe(node).name)["status"]["containerStatuses"][0]["restartCount"]


def _rejoin(lab, node, restarts):
    """Waits for the Node's pods, which get new addresses."""
    wait_for(f"the probe of {node} runs again", lambda: _probe_restarts(node) > restarts)
    lab.cni.reconcile()
    wait_until_settled(lab)
    wait_for(f"the probe of {node} has its new address", lambda: podnet.pod(node))
    workloads.wait_until_connected(lab)


def _journal(host):
    """The messages of this boot, in order. All boots have the machine's boot id, but each begins with the journal's start."""
    entries = run(host, "sh", "-c", "journalctl --sync; journalctl --output=cat")
    return entries.rpartition("Journal started")[2]


@pytest.mark.stage(Stage.REBOOT)
def test_worker_has_its_address_before_the_kubelet_starts(lab):
    """No server answers while it boots."""
    address, restarts = node_network.node_address("w1"), _probe_restarts("w1")
    with silent_cut("nat1"):
        kubelab("reboot", "w1").output()
        wait_for("the kubelet runs", lambda: run("w1", "systemctl", "is-active", "kubelet"))
        before_kubelet, kubelet, _ = _journal("w1").partition("Started kubelet.service")
        assert kubelet
        assert "the node network is up" in before_kubelet
        assert node_network.node_address("w1") == address
        assert not tunnel.linked_servers("w1")
    _rejoin(lab, "w1", restarts)
    assert node_network.internal_ips()["w1"] == address
    assert manual.ready_condition("w1")["status"] == "True"


@pytest.mark.stage(Stage.REBOOT)
def test_controller_comes_back_with_its_addresses(lab):
    addresses, restarts = (node_network.node_address("c3"), node_network.internal_ips()), _probe_restarts("c3")
    kubelab("reboot", "c3").output()
    _rejoin(lab, "c3", restarts)
    assert (node_network.node_address("c3"), node_network.internal_ips()) == addresses
