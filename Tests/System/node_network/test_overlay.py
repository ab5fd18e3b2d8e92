"""An overlay's TCP segments stay together where the kernel can do that, and are split elsewhere."""

import pytest
from tunnelkit.hosts import count_packets, run, transfer_from

from .overlay import (
    DAEMONS,
    OFF,
    ON,
    PADDED,
    add_overlay,
    check_every_pairing,
    damage,
    route_ordinary_node,
    wait_for_long_packets,
)
from .world import ORDINARY

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "ethtool")]


@pytest.mark.long
def test_every_pairing(hosts):
    check_every_pairing(hosts, [ON, OFF], "udpcsum")


def start(site, kind):
    for host in DAEMONS:
        site.start(host, **kind)
    site.wait_until_whole()
    if "tx-udp_tnl-segmentation: off [fixed]" in run("w1", "ethtool -k gotunnel0"):
        pytest.skip("needs Linux 6.17")


def offload(site, host):
    """As the status and the metric agree."""
    path = site[host].admin.get_json("/v1/status")["process"]["offload"]
    metric = "gotunnel_node_network_offload"
    assert site[host].admin.counter(f'{metric}{{path="{path}"}}') == site[host].admin.counter(metric) == 1
    return path


def test_segments_stay_together(hosts):
    start(hosts, ON)
    assert offload(hosts, "w2") in ("tunnel_gso", "tunnel_gso_padded")
    with transfer_from("w1", add_overlay(hosts, 1, "w1", "w2", "noudpcsum"), size=60_000) as transfer:
        wait_for_long_packets(hosts, "w1", "gotunnel0", "tx")
        wait_for_long_packets(hosts, "w2", "overlay1", "rx")
        transfer.progress()
    assert hosts.dropped(DAEMONS, "malformed") == 0
    hosts.restart("w2", **OFF)
    hosts.wait_for_path("w1", "w2")
    assert offload(hosts, "w2") in ("udp_gso", "none")


def test_padding_keeps_segments_together_and_stays_in_the_machine(hosts):
    start(hosts, PADDED)
    assert {offload(hosts, host) for host in DAEMONS} == {"tunnel_gso_padded"}
    route_ordinary_node()
    with_options = {host: count_packets(host, "prerouting", "ip hdrlength > 5") for host in ("c1", "w1", "w2", ORDINARY)}
    before = damage(hosts)
    for checksum in "udpcsum", "noudpcsum":
        for target in "c1", "w2", ORDINARY:
            with transfer_from("w1", add_overlay(hosts, 1, "w1", target, checksum), size=60_001) as transfer:
                wait_for_long_packets(hosts, "w1", "overlay1", "tx")
                if target != ORDINARY:
                    wait_for_long_packets(hosts, target, "overlay1", "rx")
                transfer.progress()
            for host in "w1", target:
                run(host, "ip link delete overlay1")
    assert {host: count() > 0 for host, count in with_options.items()} == {"c1": True, "w1": True, "w2": True, ORDINARY: False}
    assert damage(hosts) == (0, 0, before[2])
