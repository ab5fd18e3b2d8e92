"""What stops a packet other than one rule, and what a trace leaves behind."""

import re
import signal
import subprocess

import pytest
from tunnelkit.commands import attempt, wait_for
from tunnelkit.hosts import KUBELET_PORT

from clusters.office import INTERNAL, NAS

from .site import NFS, PODS, WEB, stops

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "iptables-nft", "iptables-legacy")]
CLOSE_KUBELET = f"nft 'table ip wall {{ chain in {{ type filter hook input priority 0; tcp dport {KUBELET_PORT} drop; }}; }}'"
OPEN = "nft delete table ip wall"


def test_dockers_forward_policy_is_named_once_and_its_remedy_works(site):
    gateway = site.gateway("w1")
    pods = "iptables-nft -A FORWARD -s 10.244.0.0/16 -j ACCEPT; iptables-nft -A FORWARD -d 10.244.0.0/16 -j ACCEPT"
    with site.changed(gateway, f"{pods}; iptables-nft -P FORWARD DROP", "iptables-nft -P FORWARD ACCEPT; iptables-nft -F"):
        (line,) = site.problems()
        assert re.search(rf"reached {gateway} .* chain FORWARD of the iptables\S* table filter drops by default", line)
        site.shell(gateway, re.search(r'run "(.*)"', line)[1])
        assert site.connects("w1", NAS, NFS)


def test_a_worker_names_its_own_legacy_policy_while_other_traffic_is_dropped_too(site):
    rules = "; ".join(f"iptables-legacy -A INPUT {rule}" for rule in (
        "-i lo -j ACCEPT", "-m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT", "-p icmp -j DROP", "-p udp -j ACCEPT"))
    noise = [*site.world.launcher("router"), "ping", "-q", "-i", "0.01", "192.168.1.11"]
    with site.changed("w1", f"{rules}; iptables-legacy -P INPUT DROP", "iptables-legacy -P INPUT ACCEPT; iptables-legacy -F"), \
            subprocess.Popen(noise, stdout=subprocess.DEVNULL) as ping:
        try:
            found = stops(site.problems(on="w1"))
        finally:
            ping.kill()
    assert [(machine, cause.partition(",")[0]) for machine, cause in found] == [
        ("w1", "the chain INPUT of the iptables-legacy table filter drops by default")]


@pytest.mark.long
@pytest.mark.parametrize(("machine", "change", "undo", "cause"), [
    pytest.param(
        "c2", f"sysctl -w net.ipv4.conf.all.rp_filter=1; ip route add {PODS['c1']}.2 via 203.0.113.1",
        f"sysctl -w net.ipv4.conf.all.rp_filter=0; ip route delete {PODS['c1']}.2",
        f"rp_filter drops it, because the route back to {PODS['c1']}.2 leads by eth0", id="rp_filter"),
    pytest.param(
        "w2", f"ip route add blackhole {PODS['w2']}.2/31", f"ip route delete {PODS['w2']}.2/31",
        f"there is no route to {PODS['w2']}.2", id="route"),
    pytest.param(
        "w2", "sysctl -w net.ipv4.ip_forward=0", "sysctl -w net.ipv4.ip_forward=1", "forwarding is off on flannel.1",
        id="forwarding"),
])
def test_the_kernels_routing_is_named(site, machine, change, undo, cause):
    with site.changed(machine, change, undo):
        found = stops(site.problems())
    assert [(name, text.partition(";")[0]) for name, text in found] == [(machine, cause)]


@pytest.mark.parametrize("rp_filter", [0, 1])
def test_the_overlays_lost_route_leads_to_the_cni_and_not_to_rp_filter(site, rp_filter):
    route = site.shell("w2", f"ip route show {PODS['c1']}.0/24").strip()
    sysctl = "sysctl -w net.ipv4.conf.all.rp_filter="
    with site.changed("w2", f"{sysctl}{rp_filter}; ip route delete {route}", f"{sysctl}0; ip route add {route}"):
        said = " ".join(site.problems())
    assert "restart the CNI's pod" in said and ".rp_filter" not in said, said


@pytest.mark.long
def test_a_vpns_table_that_hides_the_pods_routes_is_named_and_its_remedy_works(site):
    vpn = ("ip link add vpn up type bridge; ip route add default dev vpn table 52; "
           f"ip route add throw {PODS['w2']}.0/24 table 52; ip rule add priority 5270 to 10.244.0.0/16 lookup 52")
    with site.changed("w2", vpn, "ip rule delete priority 5270; ip route flush table 52; ip link delete vpn"):
        line = next(line for line in site.problems() if f"table 52 takes {PODS['c1']}.2 to vpn" in line)
        site.shell("w2", re.search(r"ip route add throw \S+ table 52", line)[0])
        assert site.connects("pod-c1", f"{PODS['w2']}.2", WEB)


def test_a_network_that_drops_the_overlay_is_named(site):
    wall = "nft 'table bridge wall { chain out { type filter hook forward priority 0; oifname c2 udp dport 8472 drop; }; }'"
    with site.changed("office", wall, "nft delete table bridge wall"):
        (line,) = site.problems()
    assert f"UDP {INTERNAL['c1']} > {INTERNAL['c2']}:8472) left c1 by lan, and did not arrive on c2, so the network" in line


def test_no_trace_outlasts_a_doctor_that_is_killed(site):
    def traces(name):
        """Other programs must be able to read the ruleset meanwhile."""
        listing = attempt(*site.world.launcher(name), "nft", "list", "ruleset")
        if listing.returncode:
            pytest.fail(listing.stderr)
        return "gotunnel_trace" in listing.stdout

    c1 = site.world["c1"]
    own_pids = ["unshare", "--pid", "--fork", "--kill-child", "--mount-proc"]
    command = [*own_pids, *c1.launcher, c1.programs / "gotunnelctl", "doctor", "--timeout=2", "--config", c1.configuration]
    with site.changed("w1", CLOSE_KUBELET, OPEN), subprocess.Popen(command, stdout=subprocess.DEVNULL) as doctor:
        wait_for("both ends trace", lambda: traces("c1") and traces("w1"))
        doctor.send_signal(signal.SIGKILL)
        wait_for("neither does", lambda: not traces("c1") and not traces("w1"))
