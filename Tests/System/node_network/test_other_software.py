"""The node network beside routing daemons, VPNs and dual-stack CNIs."""

import socket
from contextlib import contextmanager

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT, ask, connect, has_route, run
from tunnelkit.namespaces import network_namespace

from .world import HOME_GATEWAY, LAN

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "bird")]

WG_QUICK = ("not fwmark 51820 table 51820", "table main suppress_prefixlength 0")
TAILSCALE = ("priority 5270 table 51820",)


@contextmanager
def vpn(host, rules):
    """Its default route goes to the host's usual router, so the links still work."""
    run(host, f"ip route replace default via {HOME_GATEWAY if host == 'w1' else '192.0.2.254'} table 51820",
        "ip route replace throw 192.0.2.0/24 table 51820" if host in LAN else "true", *(f"ip rule add {rule}" for rule in rules))
    try:
        yield
    finally:
        run(host, *(f"ip rule delete {rule}" for rule in rules))


def wait_for_paths(site):
    for source, target in ("w1", "c1"), ("c1", "w1"), ("w1", "w2"):
        site.wait_for_path(source, target)


def test_calicos_ipip_routes(site):
    """Each Node's block is routed through that Node. A bridge stands in for tunl0; the suite `guest` has a real one."""
    for host, peer in ("c1", "w1"), ("w1", "c1"):
        run(host, "ip link add overlay up type bridge")
        configuration = site.directory / f"bird-{host}.conf"
        configuration.write_text(f"""
            router id {site.node(host)}; protocol device {{ }} protocol kernel {{ ipv4 {{ export all; }}; }}
            protocol static {{ ipv4; route 10.245.7.0/26 via {site.node(peer)}%'overlay' onlink; }}""")
        with network_namespace(host):
            site.children.start(f"bird-{host}", ["bird", "-f", "-c", configuration, "-s", site.directory / f"bird-{host}.ctl"])
        site.wait("BIRD has added its route", lambda host=host: has_route(host, "proto bird metric 32 onlink"))
        # So that the daemon has certainly seen the route.
        site.restart(host)
    wait_for_paths(site)
    for host in "c1", "w1":
        assert [row for row in site[host].routes() if row["state"] == "refused"] == []
        site.children.stop(f"bird-{host}")


@pytest.mark.parametrize("host", ["w1", "c1"])
@pytest.mark.parametrize("rules", [WG_QUICK, TAILSCALE], ids=["wg-quick", "tailscale"])
def test_a_vpn_starts_after_the_daemon_or_before_it(site, host, rules):
    def routing_rules():
        return sorted(run(host, "ip rule").splitlines())

    before = routing_rules()
    with vpn(host, rules):
        wait_for_paths(site)
    wait_for("the rules are back at their priorities", lambda: routing_rules() == before)
    site.children.kill(host)
    run(host, *(f"ip rule delete priority {rule[:2]}" for rule in before if rule.startswith("9")))
    with vpn(host, rules):
        site.start(host)
        wait_for_paths(site)
    wait_for("the rules are the same again", lambda: routing_rules() == before)


def test_a_route_that_cannot_be_repaired_is_shown_and_leaks_nothing(site):
    with vpn("w1", ["priority 1 table 51820"]):
        for host in "w1", "c1":
            site.wait(f"{host} says so", lambda host=host: "the kernel sends it by eth0 (table 51820)" in site.reasons(host))
        assert site["w1"].admin.counter("gotunnel_node_network_broken_routes") == len(LAN) + 1
        for target in "c1", "w2":
            with connect("w1", site.node(target), 8472, socket.SOCK_DGRAM) as overlay, pytest.raises(PermissionError):
                overlay.send(b"x")
    site.wait("the report ends", lambda: "the kernel" not in site.reasons("c1"))


def test_a_server_notices_the_return_of_its_internal_ip(site):
    run("c1", "ip address add 10.7.0.1/32 dev lo")
    site.put_node("c1", "10.7.0.1")
    site.wait("c1 uses it", lambda: has_route("c1", "src 10.7.0.1"))
    run("c1", "ip address delete 10.7.0.1/32 dev lo")
    site.wait("c1 has noticed", lambda: "internalIP" not in (site["c1"].state / "node-network.json").read_text())
    run("c1", "ip address add 10.7.0.1/32 dev lo")
    site.wait("c1 uses it again", lambda: ask("c1", site.node("w1"), KUBELET_PORT, timeout=1) == "w1 10.7.0.1")
    site.put_node("c1", LAN["c1"])


def test_only_a_worker_of_a_dual_stack_cluster_has_an_ipv6_address(site):
    def ipv6(host):
        return run(host, "ip -6 -brief address show gotunnel0").split()[2:]

    site.put(kubeapi.NODES, kubeapi.node("c1", LAN["c1"]) | {"spec": {"podCIDRs": ["10.244.0.0/24", "fd00:244::/64"]}})
    assert wait_for("w1 has one", lambda: ipv6("w1")) != wait_for("w2 has one", lambda: ipv6("w2"))
    assert ipv6("c1") == []
    wait_for_paths(site)
    site.put_node("c1", LAN["c1"])
    wait_for("it is removed", lambda: not ipv6("w1"))
