"""An agent of the real k3s is uninstalled by its own script, and installed again."""

import json

import pytest
from labkit import k3s, manual, probes
from labkit.lab import get, host_path, internal_ip, kubectl, run, shell, wait_for
from labkit.probes import Probe

from .labs import K3S_INSTALLER

pytestmark = pytest.mark.labs(K3S_INSTALLER)
HOST_NAME = "raspberrypi"
SETTINGS = "/etc/rancher/k3s/config.yaml.d/90-gotunnel.yaml"
DROP_INS = "/etc/systemd/system/k3s-agent.service.d"
TIMEOUT = 180


def node_names():
    return {node["metadata"]["name"] for node in get("nodes")["items"]}


def assert_w2_works(address):
    assert manual.ready_condition("w2")["status"] == "True"
    node = get("node", "w2")
    assert internal_ip(node) == node["metadata"]["annotations"].get("flannel.alpha.coreos.com/public-ip") == address
    assert kubectl("logs", "--tail=1", Probe("w2").name)
    for other in "c1", "w1":
        url = f"http://{probes.pod_address(Probe(other))}:8080/name"
        assert Probe(other).name in kubectl("exec", Probe("w2").name, "--", "curl", "-fsS", "--max-time", "5", url)
    return True


def uninstall():
    k3s.uninstall_agent("w2")
    for path in SETTINGS, "/var/lib/rancher/k3s", "/etc/systemd/system/k3s-agent.service", "/sys/class/net/flannel.1":
        assert not host_path("w2", path).exists()


@pytest.fixture(scope="module")
def address(lab):
    """That of w2, whose host name is no longer its name, and whose agent is install.sh's."""
    address = internal_ip(get("node", "w2"))
    shell("w2", f"hostname {HOST_NAME}; gotunnelctl join </dev/null", timeout=300)
    k3s.install_agent("w2")
    wait_for("w2 works", lambda: assert_w2_works(address), TIMEOUT)
    return address


@pytest.mark.parametrize("deletes_node", [False, True], ids=["the Node stays", "the Node is deleted"])
def test_the_node_returns_by_itself(lab, address, deletes_node):
    uninstall()
    if deletes_node:
        pod = get("pod", Probe("w2").name)
        kubectl("delete", "pod", Probe("w2").name, "--force", "--grace-period=0")
        kubectl("delete", "node", "w2")
    k3s.install_agent("w2")
    if deletes_node:
        wait_for("w2 is a Node", lambda: "w2" in node_names(), TIMEOUT)
        again = pod | {"metadata": {key: pod["metadata"][key] for key in ("name", "labels")}, "status": {}}
        kubectl("create", "--validate=false", "-f", "-", stdin=json.dumps(again))
    wait_for("w2 works", lambda: assert_w2_works(address), TIMEOUT)
    assert node_names() == set(lab.nodes)


def test_without_the_drop_in_the_node_is_recognised_and_join_restores_it(lab, address):
    uninstall()
    run("w2", "rm", "-r", DROP_INS)
    k3s.install_agent("w2")
    # The two homes of the lab have the same addresses.
    sign = f"the Node {HOST_NAME} has the LAN address of the worker w1 or w2"
    wait_for("it is recognised", lambda: sign in run("c1", "gotunnelctl", "nodes"), TIMEOUT)
    assert "--node-ip" not in shell("c1", "gotunnelctl nodes 2>&1")

    shell("w2", "gotunnelctl join </dev/null", timeout=300)
    wait_for("the agent is w2 again", lambda: kubectl("exec", Probe("w2").name, "--", "echo", "here"), TIMEOUT)
    kubectl("delete", "node", HOST_NAME)
    k3s.follow_pod_cidr("w2")
    wait_for("w2 works", lambda: assert_w2_works(address), TIMEOUT)
    assert node_names() == set(lab.nodes)
    assert "LAN address" not in run("c1", "gotunnelctl", "nodes")
