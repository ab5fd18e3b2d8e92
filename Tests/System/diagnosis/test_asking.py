"""`doctor NAME`, `doctor --nodes`, and what a server may ask of a worker."""

import json
import os
import signal
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.commands import attempt, wait_for
from tunnelkit.hosts import TRANSFER_PORT, count_packets

from support.doctor import sections

from .test_causes import CLOSE_KUBELET, OPEN

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def inquire(site, asker, machine, action, *probes):
    body = {"machine": machine, "inquiry": {"action": action, "probes": probes, "milliseconds": 500}}
    command = f"curl -s --unix-socket {site.world[asker].admin.path} http://localhost/v1/inquire -d '{json.dumps(body)}'"
    return json.loads(site.shell(asker, command))


@contextmanager
def configured(site, name, keys):
    drop_in = site.world[name].drop_in(keys)
    try:
        site.world.must(name, "reload")
        yield
    finally:
        drop_in.unlink()
        site.world.must(name, "reload")


@pytest.mark.parametrize("name", ["w1", "c2"])
def test_a_controller_prints_another_machines_diagnosis(site, name):
    with site.changed(name, "sysctl -w net.ipv4.ip_forward=0" if name == "c2" else CLOSE_KUBELET,
                      "sysctl -w net.ipv4.ip_forward=1" if name == "c2" else OPEN):
        problems = site.problems(name)
    expected = "this controller forwards nothing" if name == "c2" else 'the rule "tcp dport 10250 drop" in the chain in'
    assert any(expected in line for line in problems), problems


def test_a_controller_tries_the_pods_of_the_worker_that_it_asks(site):
    drop = "nft 'table ip host { chain pass { type filter hook forward priority 0 ; oifname cni0 drop ; } ; }'"
    with site.changed("w1", drop, "nft delete table ip host"):
        problems = site.problems("w1")
    assert any(line.startswith("fault Node w1: none of 2 pods answers") and "oifname" in line for line in problems), problems


def test_a_node_that_does_not_forward_knows_it(site):
    with site.changed("w1", "sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1"):
        assert any(line.startswith("fault net.ipv4.ip_forward: is 0") for line in site.problems(on="w1"))


def test_a_kubelet_that_only_the_apiserver_does_not_reach_has_its_worker_asked(site):
    kubectl = site.world.directory / "kubectl"
    usual = kubectl.read_text()
    cases = "*can-i*) echo yes ;;\n*nodes/w2/proxy*) echo 'proxyconnect tcp: connection refused' >&2; exit 1 ;;\nesac"
    kubectl.write_text(usual.replace("esac", cases))
    try:
        own, *asked = sections(site.world["c1"], "--nodes")
    finally:
        kubectl.write_text(usual)
    faults = [(check["subject"], check["message"]) for check in own["checks"] if check["status"] == "fault"]
    assert faults == [("w2", "answers this machine, but not the apiserver: proxyconnect tcp: connection refused")]
    assert [section["name"] for section in asked] == ["w2"]


def test_a_worker_sends_no_probe_into_its_own_network(site):
    seen = count_packets("router", "prerouting", f"ip daddr 192.168.1.1 tcp dport {TRANSFER_PORT}")
    targets = "192.168.1.1", "127.0.0.1", site.world.node("c2")
    probes = [{"kind": "tcp", "address": address, "port": TRANSFER_PORT, "tag": 1 << 20} for address in targets]
    outcomes = inquire(site, "c1", "w1", "send", *probes)["outcomes"]
    assert [outcome["result"] for outcome in outcomes] == ["untried", "untried", "answered"]
    assert seen() == 0


def test_too_many_probes_are_refused(site):
    probe = {"kind": "tcp", "address": "", "port": 1, "tag": 1}
    assert "at most 64 probes" in inquire(site, "c1", "w1", "send", *[probe] * 65)["error"]


def test_only_a_controller_can_ask(site):
    assert "only a controller" in inquire(site, "w1", "w2", "diagnose")["error"]


def test_a_diagnosis_does_not_quote_the_workers_file(site):
    drop_in = site.world["w1"].drop_in("proxy_password_file: Sw0rdfish")
    try:
        problems = site.problems("w1")
    finally:
        drop_in.unlink()
    assert any("config check" in line for line in problems), problems
    assert not any("Sw0rdfish" in line for line in problems), problems


def test_a_worker_can_switch_it_off(site):
    with configured(site, "w1", "remote_doctor: false"):
        assert ["remote_doctor: false" in line for line in site.problems("w1")] == [True]
        with site.changed("w1", CLOSE_KUBELET, OPEN):
            (line,) = site.problems()
    assert "left c1 by gotunnel0, and w1 could not trace it: it has client.remote_doctor: false" in line


@pytest.mark.long
def test_a_worker_is_asked_through_the_controller_that_has_its_link(site):
    with site.world.cut("c1", "198.51.100.11"):
        wait_for("w1 has no link to c1", lambda: "c1" not in site.world["w1"].linked())
        wait_for("it answers", lambda: "checks" in inquire(site, "c1", "w1", "diagnose"))
    site.world.wait_for_links("w1", 3)
    site.wait_until_well()


@pytest.mark.long
def test_an_offline_worker_is_described_by_its_last_report(site):
    with configured(site, "w2", 'forwards: [{listen: "127.0.0.1:9000", service: absent}]'):
        wait_for("w2 has reported its forward", lambda: "absent" in site.world.must("c1", "nodes", "w2"))
        with site.world.cut("router2"):
            wait_for("w2 is offline", lambda: "offline" in site.world.must("c1", "nodes", "w2"))
            report, ending = site.problems("w2")
    assert "when last online, it reported: no server offers this service" in report
    assert "Its link went silent" in ending
    site.wait_until_well()


@pytest.mark.long
def test_a_live_upgrade_leaves_no_process_of_a_diagnosis(site):
    client = site.world.children.process("w1").pid
    # The diagnosis waits for its own dials, which gives the test time to stop it.
    drop_dials = "nft 'table ip slow { chain out { type filter hook output priority 0 ; tcp flags == syn drop ; } ; }'"
    with ThreadPoolExecutor() as pool:
        with site.changed("w1", drop_dials, "nft delete table ip slow"):
            pool.submit(inquire, site, "c1", "w1", "diagnose")
            child = int(wait_for("the diagnosis runs", lambda: attempt("pgrep", "--parent", client, "gotunnelctl").stdout))
            os.kill(child, signal.SIGSTOP)
        site.world.upgrade("w1")
        assert not Path(f"/proc/{child}").exists()
    site.wait_until_well()
