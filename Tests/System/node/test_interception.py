"""The worker's connections to the apiserver's addresses go through the tunnel, and no others do."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.kubeapi import SLICES, endpoint_slice
from tunnelkit.topology import lan_of

from .flow import start_echo
from .installation import APISERVER, APISERVER_V6, CLUSTER_IP, CONTROL_PLANE_ENDPOINT, POD, SECOND_APISERVER

pytestmark = pytest.mark.root

NETWORKD = "/lib/systemd/systemd-networkd"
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
    wait_for("the address is announced", lambda: f"{host} . " in site.on_worker("nft list table inet gotunnel"))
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


@pytest.mark.parametrize("mark", ["0x1bd10", "0x1000"])
def test_foreign_marks_lead_to_no_listener(site, mark):
    site.on_worker("nft add table ip vpn ; add chain ip vpn in { type filter hook prerouting priority -150 ; }")
    try:
        site.on_worker(f"nft add rule ip vpn in ct mark set {mark} meta mark set {mark}")
        with site.sandbox.network("worker"):
            port = start_echo("sshd", "0.0.0.0").port
        site.dial("10.244.1.1", port, "pod").assert_reaches("sshd")
    finally:
        site.on_worker("nft delete table ip vpn")


def test_wg_quicks_filter_drops_no_reply(site):
    before = site.on_worker("ip rule")
    try:
        for command in (
            "ip link add wg0 up type bridge", "ip address add 10.64.0.2/32 dev wg0", "ip route add default dev wg0 table 51820",
            "nft add table ip wg ; add chain ip wg preraw { type filter hook prerouting priority -300 ; }",
            "nft add rule ip wg preraw iifname != wg0 ip daddr 10.64.0.2 drop",
            "ip rule add priority 88 table main suppress_prefixlength 0", "ip rule add priority 89 not fwmark 51820 table 51820",
        ):
            site.on_worker(command)
        assert "src 10.64.0.2" in site.on_worker(f"ip route get {APISERVER}")
        lookup = f"ip route get {APISERVER} ipproto 6 dport 6443"
        wait_for("the source is no longer the VPN's", lambda: "src 10.64.0.2" not in site.on_worker(lookup))
        site.dial(APISERVER).assert_reaches("apiserver")
    finally:
        for command in "ip rule delete priority 89", "ip rule delete priority 88", "ip link delete wg0", "nft delete table ip wg":
            site.on_worker(command)
    wait_for("the rules are as before", lambda: site.on_worker("ip rule") == before)


def test_egress_policy_sees_the_real_destination(site):
    site.on_worker("nft add table ip egress ; add chain ip egress in { type filter hook input priority 0 ; }")
    try:
        site.on_worker(f"nft add rule ip egress in iifname {lan_of(POD)} ip daddr != {APISERVER} reject")
        site.dial(APISERVER, source="pod").assert_reaches("apiserver")
    finally:
        site.on_worker("nft delete table ip egress")


def test_routing_survives_systemd_networkd(site):
    network = site.sandbox.path("/etc/systemd/network/managed.network")
    network.parent.mkdir(exist_ok=True)
    network.write_text("[Match]\nName=managed\n")
    # Otherwise the client would put them back.
    site.run("systemctl kill --signal=STOP gotunnel-client")
    try:
        site.on_worker("ip rule add priority 91 fwmark 7 lookup 7")
        # With a writable /sys, it would wait for udev.
        properties = "--property=NetworkNamespacePath=/run/netns/worker --property=ReadOnlyPaths=/sys"
        site.run(f"systemd-run --unit=networkd --service-type=notify {properties} {NETWORKD}")
        # It removes foreign rules whenever it configures a link, as it does after a reload.
        site.on_worker("ip link add managed up type veth peer name cable")
        site.on_worker("ip link set cable up")
        wait_for("networkd has deleted a foreign rule", lambda: "lookup 7" not in site.on_worker("ip rule"))
        assert kernel_state(site) == ALL_KERNEL_STATE
    finally:
        site.sandbox.attempt("systemctl", "kill", "--signal=CONT", "gotunnel-client")
        site.sandbox.attempt("systemctl", "stop", "networkd")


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
