"""The node network beside a server and a client of a release."""

import pytest
from tunnelkit.hosts import ask, run, transfer_from

from clusters import office
from node_network.overlay import OFF, ON, add_overlay, check_every_pairing
from node_network.world import LAN, SERVERS, WORKERS, DualStackWorld, NodeWorld
from support.processes import new_world

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def test_beside_old_machines(versions):
    (check_old_machines_carry_packets if versions.has_node_network else check_old_machines_stay_linked)(versions)


@pytest.mark.needs("ethtool")
@pytest.mark.since("0.3.0")
def test_an_overlay_in_every_pairing(versions):
    with new_world(versions.new, NodeWorld) as site:
        check_every_pairing(site, [ON, {"programs": versions.old}, OFF], "noudpcsum")


@pytest.mark.since("0.4.0")
def test_ipv6_beside_old_machines_and_an_upgrade_opens_no_port_to_it(versions):
    (check_ipv6_avoids_old_machines if versions.is_before_0_5 else check_old_machines_carry_ipv6)(versions)


@pytest.mark.since("0.6.0")
def test_an_old_worker_behind_a_balancer_is_told_no_private_address(versions, world):
    """It would conclude that its default route leads to lan_hosts, and send to them unencrypted."""
    balancer = "203.0.113.5"
    office.lay_out(world, "c1")
    world.host("office", balancer)
    run("office", "nft table ip balancer {"
        f" chain in {{ type nat hook prerouting priority 0 ; tcp dport 17000 dnat to {office.INTERNAL['c1']} ; }} ;"
        " chain out { type nat hook postrouting priority 0 ; ct status dnat masquerade ; } ; }")
    world.machine("w1", "client").programs = versions.old
    office.set_up(world, "c1", advertise=balancer)
    office.allow(world)
    assert office.wait_for_answer("w1", office.NAS, "nas") == office.INTERNAL["c1"]
    assert office.INTERNAL["c1"] not in (world["w1"].state / "servers.json").read_text()


def check_old_machines_carry_ipv6(versions):
    with new_world(versions.new, DualStackWorld) as site:
        for host in (*SERVERS, *WORKERS):
            site.start(host, programs=versions.old if host in ("c3", "w2") else versions.new)
        site.wait_until_whole()
        before = run("w2", "ss -Hltun6")
        with transfer_from("w1", site.node("w2", 6), size=60_001) as transfer:
            for programs in versions.new, versions.old:
                for host in "c3", "w2":
                    site.restart(host, programs=programs)
                    transfer.progress()
                site.wait_until_whole()
                assert run("w2", "ss -Hltun6") == before
                assert ask("w1", site.node("w2", 6), 22) == "ConnectionRefusedError"


def check_ipv6_avoids_old_machines(versions):
    with new_world(versions.new, DualStackWorld) as site:
        for host in (*SERVERS, *WORKERS):
            site.start(host, programs=versions.old if host in ("c3", "w2") else versions.new)
        for host in "c1", "c2":
            site.wait_for_path(host, "w1")
        site.wait_until_connected("w1", "w2")
        site.wait("c1 names both", lambda: all(f"{old} is reached only by IPv4" in site.reasons("c1") for old in ("c3", "w2")))
        # Its segments have to be split for them.
        with transfer_from("w1", add_overlay(site, 1, "w1", "w2", inner=6), size=60_001) as transfer:
            # An old worker also counts what its own kernel says by IPv6 at the start.
            malformed = site.dropped(["c3", "w2"], "malformed")
            for _ in range(20):
                transfer.progress()
            assert site.dropped(["c3", "w2"], "malformed") - malformed < 5
            before = run("w2", "ss -Hltun6")
            site.restart("w2")
            site.wait_for_path("w1", "w2")
            transfer.progress()
        assert run("w2", "ss -Hltun6") == before
        assert ask("w1", site.node("w2", 6), 22) == "ConnectionRefusedError"


@pytest.mark.since("0.3.0")
def test_an_old_server_enforces_allow_from_or_keeps_the_port_closed(versions):
    exposure = '{name: app, target: "127.0.0.1:22", remote_port: 20022, allow_from: [192.0.2.4/32]}'
    with new_world(versions.new, NodeWorld) as site:
        for host in SERVERS:
            site.start(host, None, "exposures: {bind: 0.0.0.0}", programs=versions.old if host == "c3" else versions.new)
        site.start("w1", None, "links: 3", f"exposures: [{exposure}]")
        site.wait_for_links("w1", len(SERVERS))
        site.wait("c1 admits the range", lambda: ask("n1", LAN["c1"], 20022).startswith("w1 "))
        assert ask("w2", LAN["c1"], 20022) == "ConnectionResetError"
        if versions.is_before_0_4:
            assert ask("w2", LAN["c3"], 20022) == "ConnectionRefusedError"
        else:
            site.wait("c3 admits the range", lambda: ask("n1", LAN["c3"], 20022).startswith("w1 "))
            assert ask("w2", LAN["c3"], 20022) == "ConnectionResetError"


def check_old_machines_carry_packets(versions):
    """Also while each machine changes its version and back, and so takes over the other version's device and rules."""
    def programs(host, is_swapped=False):
        return versions.old if (host in ("c3", "w2")) != is_swapped else versions.new

    with new_world(versions.new, NodeWorld) as site:
        for host in (*SERVERS, *WORKERS):
            site.start(host, programs=programs(host))
        site.wait_until_whole()
        settings = site.directory / "settings.yaml"
        settings.write_text("kubernetes: {allow_ports: [9100]}")
        if versions.is_before_0_4:
            with pytest.raises(AssertionError, match="c3 runs a version before 0.4.0"):
                site.must("c1", "settings", "apply", settings)
        else:
            site.must("c1", "settings", "apply", settings)
            site.wait("the old server has the settings", lambda: "9100" in site.must("c3", "settings", "show"))
        with transfer_from("w1", site.node("w2")) as transfer:
            for is_swapped in True, False:
                for host in (*SERVERS, *WORKERS):
                    assert site[host].admin.counter("gotunnel_protocol_violations_total", required=True) == 0
                    site.restart(host, programs=programs(host, is_swapped))
                    transfer.progress()
                site.wait_until_whole()


def check_old_machines_stay_linked(versions):
    # 0.1.0 has no `kubernetes` section, without which a client keeps two links.
    kubernetes, old_links = (None, 2) if versions.is_first_release else ("pod_network: false", 3)
    with new_world(versions.new, NodeWorld) as site:
        for host in ("c3", "w2"):
            site.start(host, kubernetes, programs=versions.old)
        site.start("c1")
        if versions.is_first_release:
            # It could not read a cluster state with addresses, so none is assigned until it is upgraded. c2 starts later, or the
            # new servers might form a cluster without the old one.
            site.wait("routes names the old server", lambda: "c3 runs version 0.1.0" in site.reasons("c1"))
            site.restart("c3", None)
        for host in ("c2", "w1"):
            site.start(host)
        site.wait_for_links("w1", 3)
        site.wait_for_links("w2", old_links)
        site.wait_for_path("w1", "c1")
        with transfer_from("w1", site.node("c1")) as transfer:
            for host in ("c2", "c1"):
                site.restart(host)
                transfer.progress()
        assert "c3" in site["w1"].linked()
        for host in ("c3", "w2"):
            assert site[host].admin.counter("gotunnel_protocol_violations_total", required=True) == 0
