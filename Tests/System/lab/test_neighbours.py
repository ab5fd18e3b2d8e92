"""c1 and w1 have ufw, and w2 has firewalld. w1 also has a VPN's marks, src_valid_mark, and a LAN inside c1's podCIDR."""

import json

import pytest
from labkit import manual, probes, tunnel
from labkit.lab import WORKERS, Lab, get, kubelab, run, shell, wait_for
from labkit.probes import Probe

from . import neighbours, podnet, workloads
from .health import read_log
from .labs import Stage
from .podnet import PORT, TCP, UDP

pytestmark = pytest.mark.labs(Lab("neighbours", ("c1",), pod_network=True, after_boot=neighbours.move_in))

LIST_FIREWALL = {
    "c1": "cat /etc/ufw/*.rules; iptables-save",
    "w1": "cat /etc/ufw/*.rules; iptables-save",
    "w2": "find /etc/firewalld; nft list table inet firewalld",
}


def _findings(host):
    report = json.loads(kubelab("exec", host, "gotunnelctl", "doctor", "--json", "--timeout", "3").stdout)
    return [" ".join(finding.get(key, "") for key in ("status", "check", "subject", "message", "remedy"))
            for finding in report["daemons"][0]["checks"]]


def test_ssh_worked_before_during_and_after_the_join():
    neighbours.ssh.assert_never_failed()


def test_pods_do_what_they_do_on_an_ordinary_node(lab):
    pods = {node: podnet.pod(node) for node in lab.nodes}
    for worker in WORKERS:
        assert probes.user_of(Probe(worker).name) == "system:serviceaccount:default:default"
        read_log(Probe(worker).name, "c1")
        for kind in (TCP, UDP):
            assert podnet.resolve(kind, pods[worker], "kubernetes.default.svc.cluster.local") == "10.96.0.1"
    for source, target in workloads.tunnelled_pairs(lab):
        for address in (pods[target].address, get("service", f"echo-{target}")["spec"]["clusterIP"]):
            workloads.assert_source(pods[source], pods[target], (address, PORT), pods[source].address)


def test_doctor_names_the_pods_that_are_out_of_reach():
    findings = _findings("w1")
    assert any(line.startswith("warning pods 10.244.0.192/26") and "out of reach" in line for line in findings), findings
    assert not any(line.startswith("fault") for line in findings), findings


@pytest.mark.stage(Stage.DISRUPTIVE)
@pytest.mark.parametrize(("host", "firewall", "undo"), [
    ("w1", "ufw", "cp /usr/share/ufw/iptables/before*.rules /etc/ufw/; ufw reload"),
    ("w2", "firewalld", "rm /etc/firewalld/*/gotunnel-client.xml; firewall-cmd --reload"),
], ids=["ufw", "firewalld"])
def test_doctor_names_the_firewall_and_its_remedy_works(host, firewall, undo):
    shell(host, undo)
    faults = [line for line in _findings(host) if line.startswith("fault workloads")]
    assert faults
    assert all(f"firewall {firewall}" in line and "gotunnelctl firewall-sync" in line for line in faults), faults
    run(host, "gotunnelctl", "firewall-sync")

    def is_healthy():
        findings = [line for line in _findings(host) if line.split()[1] in ("workloads", "firewall")]
        assert [line.split()[0] for line in findings] == ["ok"] * 4, findings
        return True

    # A reload of firewalld flushes iptables, and kube-proxy takes up to 30 s to notice.
    wait_for("doctor is content", is_healthy)


@pytest.mark.stage(Stage.REMOVAL)
def test_leave_removes_the_firewall_rules_and_keeps_ssh(lab):
    for host in reversed(lab.nodes):
        assert "gotunnel" in shell(host, LIST_FIREWALL[host])
        manual.enter(host, "gotunnelctl leave").output()
        left = [line for line in shell(host, LIST_FIREWALL[host]).splitlines() if "gotunnel" in line or "0x1000 " in line]
        assert not left, f"{host} still has {left}"
        tunnel.expect_no_rules(host)
    assert "17000" not in run("c1", "ufw", "status")
    neighbours.ssh.assert_never_failed()
    neighbours.ssh.done.set()
