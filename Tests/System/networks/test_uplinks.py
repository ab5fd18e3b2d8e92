"""A worker with a fixed line and LTE, each with a routing table of its own, as multi-WAN routers set them up."""

import os
import time

import pytest
from tunnelkit.commands import run
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import LOOPBACK
from tunnelkit.topology import Topology
from tunnelkit.traffic import Echo

from .fronts import CLIENT, SERVERS, assert_source, dialling, example

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "openssl", "ip")]

SERVER = dialling(f"{SERVERS['c1']}:17000")
LINE, LTE = "192.0.2.7", "100.64.0.7"
GATEWAYS = {"eth0": "192.0.2.1", "wwan0": "100.64.0.1"}


def ip(command):
    run("ip", *command.split())


@pytest.fixture
def uplinks(site):
    """Moves the server to a namespace beyond both uplinks. The line is the default route."""
    topology = Topology()
    topology.adopt("worker", os.getpid())
    ip(f"address del {SERVERS['c1']}/32 dev lo")
    run("ip", "route", "flush", "table", "local", f"{SERVERS['c1']}/32")
    run(*topology.launcher("far"), "ip", "address", "add", f"{SERVERS['c1']}/32", "dev", "lo")
    for metric, (name, address) in enumerate([("eth0", LINE), ("wwan0", LTE)], start=10):
        topology.cable(name, worker=address, far=GATEWAYS[name])
        ip(f"route add default via {GATEWAYS[name]} metric {metric}")
    ip(f"rule add from {LTE} table 20")
    ip(f"route add default via {GATEWAYS['wwan0']} table 20")
    with network_namespace("far"):
        site.echo = Echo("service", LOOPBACK)
        site.start_servers()


def wait_for_source(site, address):
    site.wait(f"the link comes from {address}", lambda: site.get("c1", "/v1/clients")[0]["addr"].startswith(f"{address}:"))


def test_link_returns_from_lte_once_the_line_works(site, uplinks):
    site.start_client(SERVER)
    with site.traffic() as transfer:
        assert_source(site, LINE)
        run("nft", "table ip line { chain input { type filter hook input priority 0; iifname eth0 drop; }; }")
        ip(f"route del default via {GATEWAYS['eth0']}")
        wait_for_source(site, LTE)
        transfer.progress()
        losses = site.log(CLIENT).count("link lost")
        ip(f"route add default via {GATEWAYS['eth0']} metric 10")
        site.wait_for_log(CLIENT, "the route to the server has changed")
        time.sleep(8)
        transfer.progress()
        assert_source(site, LTE)
        run("nft", "delete table ip line")
        wait_for_source(site, LINE)
    assert site.log(CLIENT).count("link lost") == losses, "a working link was given up"


@pytest.mark.parametrize("key", [f"source_address: {LTE}", "interface: wwan0"], ids=["address", "interface"])
def test_chosen_uplink(site, uplinks, key):
    assert key in example("uplink")
    site.start_client(f"{SERVER}  {key}\n")
    with site.traffic():
        assert_source(site, LTE)
        time.sleep(6)
        assert "has changed" not in site.log(CLIENT)
        configuration = site.machine(CLIENT).configuration
        configuration.write_text(configuration.read_text().replace(key, ""))
        site.ctl("reload", "--socket", site.admin(CLIENT).path)
        wait_for_source(site, LINE)


@pytest.mark.parametrize(("key", "reason"), [
    ("source_address: 192.0.2.99", "this machine has no address 192.0.2.99"),
    ("source_address: '::1'", "write an address of the same IP version"),
    ("interface: wwan9", "this machine has no interface wwan9")])
def test_missing_uplink_is_named(site, key, reason):
    site.start_servers()
    site.start_client(f"{SERVER}  {key}\n")
    site.wait_for_log(CLIENT, reason)
    assert not site.admin(CLIENT).is_ready(), "the link took another uplink"
