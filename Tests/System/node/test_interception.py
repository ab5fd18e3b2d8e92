"""The worker's connections to the apiserver's addresses go through the tunnel, and no others do."""

import pytest
from tunnelkit.kubeapi import SLICES, endpoint_slice

from support.processes import wait_for

from .site import APISERVER, APISERVER_V6, CLUSTER_IP, CONTROL_PLANE_ENDPOINT, SECOND_APISERVER

pytestmark = pytest.mark.root

ALL_KERNEL_STATE = ["table", "rule -4", "route -4", "rule -6", "route -6"]


def kernel_state(site):
    """Which of the table, the two rules and the two routes are there."""
    shown = {"table": ("nft list tables", "gotunnel")}
    for family in ("-4", "-6"):
        shown[f"rule {family}"] = (f"ip {family} rule show", "lookup 17000")
        shown[f"route {family}"] = (f"ip {family} route show table all", "table 17000")
    return [name for name, (command, text) in shown.items() if text in site.on_worker(command)]


@pytest.mark.parametrize("source", ["worker", "pod"])
@pytest.mark.parametrize(("host", "port"), [
    pytest.param(APISERVER, 6443, id="endpoint"),
    pytest.param(APISERVER_V6, 6443, id="ipv6-endpoint"),
    pytest.param(CLUSTER_IP, 443, id="cluster-ip"),
    pytest.param(CONTROL_PLANE_ENDPOINT, 6443, id="cluster-info"),
])
def test_apiserver_is_intercepted(site, host, port, source):
    wait_for("the address is announced", lambda: f"{host} . " in site.on_worker("nft list ruleset"))
    site.dial(host, port, source).assert_reaches("apiserver")


@pytest.mark.parametrize(("host", "port"), [(APISERVER, 443), (APISERVER_V6, 443), (CLUSTER_IP, 6443), (SECOND_APISERVER, 6443)])
def test_other_ports_and_addresses_are_left_alone(site, host, port):
    site.dial(host, port).assert_reaches("outside")


def test_rules_follow_the_endpoint_slice_and_established_connections_go_on(site):
    established = [site.dial(APISERVER, source=source).assert_reaches("apiserver") for source in ("worker", "pod")]
    try:
        site.api.put(SLICES, endpoint_slice("kubernetes", [SECOND_APISERVER], 6443))
        site.wait_for_peer(SECOND_APISERVER, "apiserver")
        site.dial(APISERVER).assert_reaches("outside")
        for flow in established:
            flow.exchange()
    finally:
        site.api.put(SLICES, endpoint_slice("kubernetes", [APISERVER], 6443))
    site.wait_for_peer(APISERVER, "apiserver")


@pytest.mark.parametrize("commands", [
    pytest.param(["nft flush table inet gotunnel"], id="table"),
    pytest.param(["nft flush ruleset"], id="ruleset"),
    pytest.param(["ip -4 rule del lookup 17000", "ip -6 rule del lookup 17000"], id="ip-rules"),
    pytest.param(["ip -4 route flush table 17000", "ip -6 route flush table 17000"], id="routes"),
])
def test_what_is_removed_is_put_back(site, commands):
    for command in commands:
        site.on_worker(command)
    for host in (APISERVER, APISERVER_V6):
        site.wait_for_peer(host, "apiserver")


def test_turning_it_off_removes_the_rules(site):
    file = site.etc / "client.yaml"
    turned_off = file.read_text().replace("kubernetes: {}", "kubernetes: {intercept_apiserver: false}")
    with site.restarted_with("client", file, turned_off):
        assert kernel_state(site) == []
    wait_for("the rules are back", lambda: kernel_state(site) == ALL_KERNEL_STATE)


def test_stop_removes_table_rules_and_routes(site):
    assert kernel_state(site) == ALL_KERNEL_STATE
    site.run("systemctl stop gotunnel-client")
    assert kernel_state(site) == []
    site.dial(APISERVER).assert_reaches("outside")
