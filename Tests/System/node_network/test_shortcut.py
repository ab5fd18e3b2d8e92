"""Pods' TCP passes the CNI's VXLAN device without being cut and wrapped by the kernel, and with the same rights."""

import json
import re
import socket
from contextlib import ExitStack
from itertools import permutations

import pytest
from tunnelkit.hosts import (
    SSH_PORT,
    TRANSFER_PORT,
    ask,
    assert_saved_ruleset_loads,
    connect,
    counting,
    run,
    transfer_from,
)
from tunnelkit.namespaces import network_namespace

from support.processes import new_world

from .overlay import BEFORE_6_2, DAEMONS, damage
from .world import LAN, LAN_IPV6, ORDINARY, SERVERS, DualStackWorld

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "ethtool", "tc")]

TAP = "gotunnel-pods"
MEMBERS = ("c1", "w1", "w2", ORDINARY)
DEVICES = {4: "flannel.1", 6: "flannel-v6.1"}
WITHOUT_SHORTCUT = {"launcher": ("env", "GOTUNNEL_OVERLAY_SHORTCUT=off", "GOTUNNEL_OVERLAY_OFFLOAD=off")}


def number(host):
    return MEMBERS.index(host) + 1


def prefix(host, version):
    return f"10.244.{number(host)}." if version == 4 else f"fd00:244:{number(host)}::"


def pod(host, version=4):
    return f"{prefix(host, version)}2"


def mac(host, version):
    return f"02:00:00:00:0{version}:0{number(host)}"


def start_flannel(site, host):
    """On a worker, its MTU is more than the controllers' LAN can carry by IPv6."""
    for version, device in DEVICES.items():
        single, length = ("32", 24) if version == 4 else ("128 nodad", 64)
        mtu = 1_430 if version == 6 and host in LAN else 1_450
        run(host, f"ip link add {device} up mtu {mtu} address {mac(host, version)} type vxlan id 1 dstport 8472 nolearning "
                  f"local {site.node(host, version)}",
            f"ip address add {prefix(host, version)}0/{single} dev {device}")
        for other in set(MEMBERS) - {host}:
            gateway = f"{prefix(other, version)}0"
            run(host, f"ip neighbour add {gateway} lladdr {mac(other, version)} dev {device}",
                f"bridge fdb add {mac(other, version)} dev {device} dst {site.node(other, version)} self permanent",
                f"ip route add {gateway}/{length} via {gateway} dev {device} onlink")


def add_pod(site, host):
    name = f"pod-{host}"
    site.pod(name, pod(host), host)
    run(host, f"ip address add {prefix(host, 6)}1/64 dev cni0 nodad", "sysctl -w net.ipv6.conf.all.forwarding=1")
    run(name, "ip link set eth0 mtu 1450", f"ip address add {pod(host, 6)}/64 dev eth0 nodad",
        f"ip route add default via {prefix(host, 6)}1")
    # The Node then has to cut what arrives, and the pod verifies each checksum.
    for port in json.loads(run(host, "ip -json link show master cni0")):
        run(host, f"ethtool -K {port['ifname']} tx off")
    run(name, "ethtool -K eth0 rx off")


def has_shortcut(site, host):
    return site[host].status()["process"].get("offload") == "shortcut"


def wait_for_shortcut(site, host):
    site.wait(f"{host} takes the shortcut for both families",
              lambda: has_shortcut(site, host) and all("mirred" in filters(host, device) for device in DEVICES.values()))


def filters(host, device):
    return run(host, f"tc filter show dev {device} egress")


@pytest.fixture(scope="module")
def shared_site(programs):
    """The daemons have the offloads of Debian 12."""
    with new_world(programs, DualStackWorld) as site:
        for host in DAEMONS:
            site.start(host, **BEFORE_6_2)
        site.wait_until_whole()
        run(ORDINARY, f"ip route add 198.19.0.0/16 via {LAN['c1']}", f"ip route add fd6b:3e91:c427::/96 via {LAN_IPV6['c1']}")
        for server in SERVERS:
            run(server, "ethtool -K eth0 tx off")
        for host in MEMBERS:
            add_pod(site, host)
            start_flannel(site, host)
        yield site


@pytest.fixture
def site(shared_site):
    shared_site.wait_until_whole()
    for host in MEMBERS[:3]:
        wait_for_shortcut(shared_site, host)
    return shared_site


def transfer(source, target, version=4):
    return transfer_from(f"pod-{source}", pod(target, version), count=1, size=200_001)


def counts(host, direction, device=TAP):
    return json.loads(run(host, f"ip -json -stats link show {device}"))[0]["stats64"][direction]


def length_since(before, host, direction):
    now = counts(host, direction)
    return (now["bytes"] - before["bytes"]) / max(1, now["packets"] - before["packets"])


def wait_for_whole_segments(site, host, direction):
    before = counts(host, direction)
    site.wait(f"the {direction} frames of {host} are longer than the MTU", lambda: length_since(before, host, direction) > 1_500)


def pods_damage():
    counters = "".join(run(f"pod-{host}", "nstat -asz TcpInCsumErrors IpInHdrErrors") for host in MEMBERS)
    return sum(map(int, re.findall(r"Errors\s+(\d+)", counters)))


@pytest.mark.parametrize("version", DEVICES)
def test_segments_stay_together_between_all_kinds_of_nodes(site, version):
    before = damage(site)
    for source, target in [*permutations(("c1", "w1"), 2), ("w1", "w2"), ("w1", ORDINARY), (ORDINARY, "w1")]:
        with transfer(source, target, version) as running:
            for host in {source, target} - {ORDINARY}:
                wait_for_whole_segments(site, host, "tx")
                if ORDINARY not in (source, target):
                    wait_for_whole_segments(site, host, "rx")
            running.progress()
    assert (damage(site), pods_damage()) == (before, 0)
    assert_saved_ruleset_loads("w1")


def test_a_controller_sends_each_segment_once(site):
    """Its filters copy the packets."""
    def duplicates():
        return int(run("pod-w1", "nstat -asz TcpExtDelayedACKLost").split()[2])

    before, sent = duplicates(), counts("c1", "tx")["packets"]
    with transfer("c1", "w1") as running:
        site.wait("many frames have passed", lambda: counts("c1", "tx")["packets"] > sent + 300)
        running.progress()
    assert duplicates() - before < 30


def test_segments_stay_together_without_the_devices_checksum_offload(site):
    """Calico turns it off."""
    run("w1", "ethtool -K flannel.1 tx off")
    with transfer("w1", "c1"):
        wait_for_whole_segments(site, "c1", "rx")
    run("w1", "ethtool -K flannel.1 tx on")


@pytest.mark.parametrize("version", DEVICES)
def test_frames_with_a_complete_checksum_pass(site, version):
    run("pod-w1", "ethtool -K eth0 tx off")
    for target in "c1", "w2", ORDINARY:
        with transfer("w1", target, version) as running:
            running.progress()
    run("pod-w1", "ethtool -K eth0 tx on")
    assert pods_damage() == 0


def test_a_node_without_the_shortcut_needs_nothing(site):
    with transfer("w1", "w2") as over_ipv4, transfer("w2", "w1", 6) as over_ipv6:
        site.restart("w2", **WITHOUT_SHORTCUT)
        site.wait_until_whole()
        before = damage(site)
        for running in [over_ipv4, over_ipv6] * 3:
            running.progress()
        assert not has_shortcut(site, "w2")
        assert (damage(site), pods_damage()) == (before, 0)
        site.restart("w2", **BEFORE_6_2)
        wait_for_shortcut(site, "w2")
        over_ipv4.progress()


def test_a_controllers_pods_take_the_fallback_route_when_its_server_is_killed(site):
    with transfer("c1", "w1") as running:
        site.children.kill("c1")
        running.progress()
        running.progress()
        site.wait("c1 answers", site.start("c1", **BEFORE_6_2).status)
        wait_for_shortcut(site, "c1")
        running.progress()


def test_no_filter_outlasts_a_stop_or_the_protection_after_a_crash(site):
    def has_filters():
        return "clsact" in run("w1", "tc qdisc show")

    site.children.stop("w1")
    assert not has_filters()
    site.wait("w1 answers", site.start("w1").status)
    wait_for_shortcut(site, "w1")
    site.children.kill("w1")
    assert has_filters()
    run("w1", f"{site.programs}/gotunnel-client --protect --config {site['w1'].configuration}")
    assert not has_filters()
    site.wait("w1 answers", site.start("w1", **BEFORE_6_2).status)


@pytest.mark.parametrize("host", ["c1", "w1"])
def test_it_returns_after_an_upgrade_and_after_other_programs_changes(site, host):
    def recreate():
        run(host, *(f"ip link delete {device}" for device in DEVICES.values()))
        start_flannel(site, host)

    with transfer("w1", "c1") as running:
        for change in (lambda: site.upgrade(host), recreate, lambda: run(host, "tc qdisc delete dev flannel.1 clsact"),
                       lambda: run(host, f"ip link delete {TAP}")):
            change()
            site.wait("the device is there", lambda: TAP in run(host, "ip link"))
            wait_for_shortcut(site, host)
            wait_for_whole_segments(site, host, "tx")
            wait_for_whole_segments(site, host, "rx")
            running.progress()


@pytest.mark.parametrize("device", ["gotunnel0", "flannel.1"])
def test_an_operators_shaping_is_not_bypassed(site, device):
    run("w1", f"tc qdisc add dev {device} root tbf rate 1gbit burst 1mb latency 50ms")
    site.wait("w1 leaves the shortcut", lambda: not has_shortcut(site, "w1"))
    with transfer("w1", "c1") as running:
        running.progress()
    assert "clsact" not in run("w1", "tc qdisc show")
    run("w1", f"tc qdisc delete dev {device} root")


@pytest.mark.parametrize(("host", "hook"), [("w1", "output"), ("c1", "input")])
def test_a_firewall_that_drops_the_overlay_still_admits_no_connection(site, host, hook):
    run(host, f"nft table ip closed {{ chain c {{ type filter hook {hook} priority 0 ; udp dport 8472 drop ; }} ; }}")
    answer = ask("pod-w1", pod("c1"), TRANSFER_PORT, timeout=1)
    run(host, "nft delete table ip closed")
    assert answer == "TimeoutError"


def send_acknowledgement(source, target, port):
    """A segment of no connection."""
    with network_namespace(source), socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_TCP) as raw:
        raw.connect((target, 0))
        header = (40_000).to_bytes(2) + port.to_bytes(2) + bytes(8) + b"\x50\x10\xff\xff"
        words = socket.inet_aton(raw.getsockname()[0]) + socket.inet_aton(target) + b"\0\x06\0\x14" + header
        checksum = -int.from_bytes(words) % 0xFFFF
        raw.send(header + checksum.to_bytes(2) + bytes(2))


@pytest.mark.parametrize("host", ["c1", "w2"])
def test_a_workers_frames_reach_pods_but_neither_the_machines_ports_nor_its_lan(site, host):
    sender = "w1"
    gateway, neighbour = f"{prefix(host, 4)}0", LAN["c2"] if host == "c1" else "192.168.1.1"
    route = f"{neighbour} via {gateway} dev flannel.1 onlink"
    run(sender, f"ip route add {route} table 77", "ip rule add iif cni0 lookup 77 priority 5")
    with ExitStack() as stack:
        stack.callback(run, sender, "ip rule delete priority 5", "ip route flush table 77")
        ours = "tcp sport 40000"
        arrived = stack.enter_context(counting(host, "prerouting", f"iifname flannel.1 {ours}"))
        passed = [stack.enter_context(counting(host, "postrouting", f"ip daddr {neighbour} {ours}")),
                  stack.enter_context(counting(f"pod-{sender}", "prerouting", f"ip saddr {gateway} tcp sport {SSH_PORT}"))]
        at_pod = stack.enter_context(counting(f"pod-{host}", "prerouting", ours))
        frames = counts(host, "rx")["packets"]
        for target in neighbour, gateway, pod(host):
            send_acknowledgement(f"pod-{sender}", target, SSH_PORT)
        site.wait("the last has reached the pod", at_pod)
        assert counts(host, "rx")["packets"] >= frames + 3
        assert arrived() >= 1
        # This answer follows any that the others have had.
        connect(f"pod-{sender}", pod(host), TRANSFER_PORT).close()
        assert [count() for count in passed] == [0, 0]
