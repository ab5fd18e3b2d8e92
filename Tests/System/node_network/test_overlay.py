"""An overlay's TCP segments stay together where the kernel can do that, and are split elsewhere."""

import json

import pytest

from support.hosts import run

from .overlay import DAEMONS, OFF, ON, add_overlay, check_every_pairing
from .transfer import Transfer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "ethtool")]


def test_every_pairing(hosts):
    check_every_pairing(hosts, [ON, OFF], "udpcsum")


def test_segments_stay_together(hosts):
    for host in DAEMONS:
        hosts.start(host)
    hosts.wait_until_whole()
    if "tx-udp_tnl-segmentation: off [fixed]" in run("w1", "ethtool -k gotunnel0"):
        pytest.skip("needs Linux 6.17")

    def average_length():
        sent = json.loads(run("w1", "ip -json -stats link show gotunnel0"))[0]["stats64"]["tx"]
        return sent["bytes"] / sent["packets"]

    with Transfer("w1", add_overlay(hosts, 1, "w1", "w2", "noudpcsum"), size=60_000) as transfer:
        hosts.wait("packets are longer than the MTU", lambda: average_length() > 1_500)
        transfer.progress()
    assert hosts.dropped(DAEMONS, "malformed") == 0
