"""On a kernel that lacks a feature, join either works, or names it and changes nothing."""

import socket

import pytest
from tunnelkit import commands, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, ruleset, run, serve

from clusters.apiserver import CLUSTER_IP, Client
from support import ROOT
from support.doctor import doctor

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "cc")]
C1 = "203.0.113.11"
REQUIRED = {
    "rules": "policy routing (CONFIG_IP_MULTIPLE_TABLES)", "tun": "tun (CONFIG_TUN)",
    "netfilter": "nf_tables (CONFIG_NF_TABLES_INET)", "ct": "nft_ct (CONFIG_NFT_CT)",
    "counter": "nft_counter (CONFIG_NFT_COUNTER)", "chain": "nft_chain_nat (CONFIG_NFT_NAT)", "nat": "nft_nat (CONFIG_NFT_NAT)",
    "masq": "nft_masq (CONFIG_NFT_MASQ)", "reject": "nft_reject_inet (CONFIG_NFT_REJECT_INET)",
}
# Under --root a lack is only a warning, so the command gets the real root, read-only. A world's /run has no systemd.
READ_ONLY = ["unshare", "--mount", "sh", "-ec", 'for top in /etc /var; do mount --bind -o ro $top $top; done; exec "$@"', "sh"]


@pytest.fixture
def without(world, request):
    """Returns the arguments of env(1) that take a feature away. Its parameter is the controller's IPv6 address."""
    world.host("c1", C1, ipv6=getattr(request, "param", ""))
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.init("c1")
    library = world.directory / "lean-kernel.so"
    commands.run("cc", "-shared", "-fPIC", "-o", library, ROOT / "Tests/System/support/lean-kernel.c")
    return lambda feature: [f"LD_PRELOAD={library}", f"LACKS={feature}"]


def network_state(host):
    return run(host, "ip -4 route show table all", "ip rule", "ip -brief link"), ruleset(host)


def test_each_required_feature_is_named_before_any_change(world, without):
    def refusal(feature, *arguments):
        result = commands.attempt(*world.launcher("w1"), *READ_ONLY, "env", *without(feature), world.programs / "gotunnelctl",
                                  "join", *arguments, "--name", "w1", "--yes")
        assert result.returncode == 69, result
        return result.stderr

    before, invitation = network_state("w1"), world["c1"].invite("w1")
    for feature, name in REQUIRED.items():
        assert f"nothing was changed: this machine's kernel lacks {name}, which" in refusal(feature, invitation)
    assert "lacks nft_tproxy" in refusal("tproxy", invitation, "--no-node-network")
    assert network_state("w1") == before
    assert world["c1"].ctl("enrolment", "list")["workers"] == []


def test_restore_tries_the_kernel_too(world, without):
    backup = world.directory / "backup"
    world.must("c1", "backup", backup)
    world.lose_disk("c1")
    result = commands.attempt(*world.launcher("c1"), *READ_ONLY, "env", *without("tun"), world.programs / "gotunnelctl",
                              "restore", backup, "--yes")
    assert result.returncode == 69, result
    assert f"nothing was changed: this machine's kernel lacks {REQUIRED['tun']}" in result.stderr


@pytest.mark.parametrize("feature", ["tproxy", pytest.param("socket", marks=pytest.mark.long)])
def test_the_node_network_needs_no_tproxy(world, without, feature):
    name = "k8s-api.internal"
    kubeconfig = f"clusters: [{{cluster: {{server: 'https://{name}:6443'}}}}]"
    world.put(kubeapi.CONFIG_MAPS, {"metadata": {"name": "cluster-info"}, "data": {"kubeconfig": kubeconfig}})
    world.set_names({name: "192.0.2.1", f"{name} six": "2001:db8::1"})
    run("w1", "ip address add 2001:db8::2/64 dev eth0 nodad")
    w1 = world.machine("w1", "client")
    w1.launcher += without(feature)
    world.join("w1")
    said = world.must("w1", "join")
    assert "lacks" not in said
    assert "done       try the apiserver" in said
    world.wait_until_connected("w1", "c1")
    assert [finding.split()[0] for finding in doctor(w1, "interception")] == ["ok"]
    for address in (C1, 6443), ("192.0.2.1", 6443), CLUSTER_IP:
        assert Client(world, "w1", address).controller == "c1"
    assert ask("w1", "2001:db8::1", 6443) == "ConnectionRefusedError"


@pytest.mark.parametrize("without", ["2001:db8::11"], indirect=True)
def test_a_dual_stack_worker_without_policy_routing_for_ipv6_carries_ipv4(world, without):
    world.machine("w1", "client").launcher += without("rules6")
    world.join("w1")
    world.wait_until_connected("w1", "c1")
    assert "only IPv4 is carried here, because the kernel lacks policy routing (CONFIG_IPV6" in str(world["w1"].routes())


def test_a_daemon_without_policy_routing_adds_no_route(world, without):
    world.join("w1")
    w1 = world["w1"]
    world.must("w1", "expose", TRANSFER_PORT)
    world.children.kill("w1")
    run("w1", "nft flush ruleset", "ip link delete gotunnel0")
    w1.launcher += without("rules")
    w1.start()
    world.wait_for_links("w1", 1)
    wait_for("it says why", lambda: "CONFIG_IP_MULTIPLE_TABLES" in w1.status()["node_network"].get("reason", ""))
    assert not run("w1", "ip route show type local")
    assert ask("w1", C1, TRANSFER_PORT).startswith("c1 ")
    world.must("w1", "leave")


def test_a_worker_keeps_the_udp_programs_of_a_controller_that_cannot_list_them(world, without):
    serve("c1", 123)
    world["c1"].stop()
    world["c1"].launcher += without("udp_diag")
    world["c1"].start()
    world.join("w1")
    wait_for("w1 has heard of every port", lambda: f"to {C1} ipproto udp dport 32768-" in run("w1", "ip rule"))
    assert ask("w1", C1, 123, socket.SOCK_DGRAM) == "c1 198.51.100.11"
