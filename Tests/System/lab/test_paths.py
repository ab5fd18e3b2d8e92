"""Two workers on one site (w1 and w3), one that is dialled (w4), and an ordinary Node with a client (n1)."""

import itertools

import pytest
from labkit import tunnel
from labkit.lab import run, wait_for
from labkit.probes import Probe

from . import node_network, podnet, workloads
from .faults import silent_cut
from .health import read_log
from .labs import PATHS, REAL_CNIS

pytestmark = pytest.mark.labs(PATHS, *REAL_CNIS)


def test_all_pods_reach_each_other(lab):
    for source, target in itertools.permutations([podnet.pod(node) for node in lab.all_nodes], 2):
        workloads.assert_source(source, target, (target.address, podnet.PORT), source.address)
    for node in lab.all_nodes:
        read_log(Probe(node).name, "c1")
    assert node_network.internal_ips()["n1"] == "10.0.0.21"
    assert "gotunnel0" in run("n1", "ip", "route", "get", node_network.node_address("w1"))


def test_doctor_is_content(lab):
    for node in lab.nodes:
        node_network.assert_doctor_is_content(node)


def test_a_restart_of_the_dialled_worker_keeps_its_sessions(lab):
    before = tunnel.query("w4", "status")["instance"]
    run("w4", "systemctl", "restart", "gotunnel-client")
    read_log(Probe("w4").name, "c1")
    assert tunnel.query("w4", "status")["instance"] == before
    wait_for("each session is resumed", lambda: tunnel.query("w4", "status")["sessions"]["resumes"] == len(lab.controllers))


def test_neighbours_go_on_without_their_uplink(report):
    assert tunnel.has_direct_link("w1", "w3")
    with podnet.transfer(podnet.pod("w1"), podnet.pod("w3")) as running:
        report(f"longest pause {running.pause_during(silent_cut('nat1')):.2f} s")
