"""The rows of the pod network's table in docs/troubleshooting.md: each symptom has its cause, and the remedy ends it."""

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import attempt, wait_for
from tunnelkit.hosts import ask, run
from tunnelkit.kubeapi import NODES
from tunnelkit.namespaces import network_namespace

from .world import address, pod

pytestmark = [pytest.mark.root, pytest.mark.usefixtures("site")]


def routes(site, host):
    return {row["destination"]: row for row in site[host].routes("pod_network")}


def doctor(site, host):
    with network_namespace(host):
        command = [site.programs / "gotunnelctl", "doctor", "--timeout", 1, "--config", site[host].configuration]
        return attempt(*command, timeout=120).stdout


def put(site, name, pod_cidrs):
    site.put(NODES, kubeapi.node(name, address("w2") if name == "w2" else "192.0.2.99") | {"spec": {"podCIDRs": pod_cidrs}})


def delete(site, name):
    for api in site.apis:
        api.delete(NODES, name)


def wait_for_reason(site, host, destination, words):
    def has_reason():
        assert words in routes(site, host).get(destination, {}).get("reason", ""), routes(site, host)
        return True

    wait_for(f"{host} says '{words}' about {destination}", has_reason)


def test_nothing_is_routed(site):
    delete(site, "w2")
    wait_for_reason(site, "w2", "pods", "no Node")
    assert "no pods are routed" in doctor(site, "w2")
    put(site, "w2", [])
    wait_for_reason(site, "w2", "pods", "podCIDR")
    site.put_node_with_pods("w2")
    site.wait_for_pod("w2", "c2")


@pytest.mark.parametrize(("pod_cidr", "host", "words"), [
    pytest.param("192.0.2.0/30", "c1", "an untunnelled Node's address", id="holds-a-server"),
    pytest.param(f"{pod('w2', 128)}/25", "c1", "an older Node's podCIDR", id="overlaps"),
    pytest.param("192.0.2.128/25", "w1", "this host's network", id="in-the-hosts-network"),
])
def test_refused_pod_cidr(site, pod_cidr, host, words):
    put(site, "w3", [pod_cidr])
    wait_for_reason(site, host, pod_cidr, words)
    assert (pod_cidr in routes(site, "w1")) == (host == "w1")
    delete(site, "w3")
    put(site, "w3", ["10.244.9.0/24"])
    site.wait("the new range is routed", lambda: routes(site, "w1").get("10.244.9.0/24", {}).get("state") == "ok")
    delete(site, "w3")


@pytest.mark.parametrize("is_running", [False, True], ids=["offline", "without-pod-network"])
def test_connections_to_one_node_are_reset(site, is_running):
    site.children.stop("w2")
    if is_running:
        site.start("w2", "pod_network: false")
        site.wait("w2 is ready", site["w2"].admin.is_ready)
    site.wait("connections are reset", lambda: ask("w1-pod", pod("w2"), timeout=1) == "ConnectionResetError")
    if is_running:
        site.children.stop("w2")
    else:
        assert "not running" in doctor(site, "w2")
    site.start("w2", "pod_network: true")
    site.wait_for_pod("w1", "w2")


def test_host_without_a_default_route(site):
    run("w1", "ip route del default")
    assert ask("w1", pod("c1")) == "OSError"
    assert "add a default route" in doctor(site, "w1")
    run("w1", "ip route add default via 192.0.2.254")
    assert ask("w1", pod("c1")).startswith("c1-pod")


def test_firewall(site):
    run("w1", "nft add table inet host", "nft add chain inet host in { type filter hook input priority 0 ; }",
        "nft add rule inet host in tcp dport { 53, 10250 } drop")
    assert ask("w1-pod", pod("c1"), timeout=1) == "TimeoutError"
    assert routes(site, "w1")[f"{pod('c1', 0)}/24"]["state"] == "ok"
    assert 'accept "meta mark & 0x1000 == 0x1000"' in doctor(site, "w1")
    run("w1", "nft insert rule inet host in meta mark & 0x1000 == 0x1000 accept")
    site.wait_for_pod("w1", "c1")
    run("w1", "nft delete table inet host")
