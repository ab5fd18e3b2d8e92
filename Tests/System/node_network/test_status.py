"""`node_network` in the status says what the kernel has."""

import json

import pytest
from tunnelkit.hosts import run

from .world import LAN, SERVERS, WORKERS

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]

OVERLAY = "ipproto udp dport 8472"


def network(site, host):
    return site[host].admin.get_json("/v1/status")["node_network"]


def enters_device(host, address):
    (route,) = json.loads(run(host, f"ip -json route get {address} {OVERLAY}"))
    return route["dev"] == "gotunnel0"


@pytest.mark.parametrize(("host", "role"), [("c1", "controller"), ("w1", "worker")])
def test_the_address_and_the_ranges_are_the_devices(site, host, role):
    status = network(site, host)
    (device,) = json.loads(run(host, "ip -json -4 address show gotunnel0"))
    routes = json.loads(run(host, "ip -json -4 route show dev gotunnel0"))
    assert (status["state"], status["role"]) == ("up", role)
    assert [status["address"]] == [address["local"] for address in device["addr_info"]]
    assert status["ranges"] == [route["dst"] for route in routes]


def test_a_workers_nodes_are_those_that_enter_the_device(site):
    candidates = [*LAN.values(), "192.0.2.99"]
    assert network(site, "w1")["nodes"] == [address for address in candidates if enters_device("w1", address)]
    assert network(site, "w1")["nodes"] == list(LAN.values())


def test_a_route_that_another_program_takes_is_a_problem(site):
    run("w1", "ip route add default via 192.168.1.1 table 51820", "ip rule add priority 1 table 51820")
    try:
        site.wait("w1 says so", lambda: network(site, "w1")["state"] == "waiting")
        status = network(site, "w1")
        assert not any(enters_device("w1", address) for address in status["nodes"])
        uncarried = {problem["subject"] for problem in status["problems"] if problem["kind"] == "not_carried"}
        assert uncarried == {*status["ranges"], *status["nodes"]}
    finally:
        run("w1", "ip rule delete priority 1", "ip route flush table 51820")
    site.wait("w1 is up again", lambda: network(site, "w1")["state"] == "up")


def test_a_controller_knows_each_machine_by_its_own_address(site):
    def carriers():
        addresses = site["c1"].admin.get_json("/v1/node-network")["addresses"]
        return {entry["carrier"]["name"]: entry["address"] for entry in addresses if "problem" not in entry}

    own = {host: network(site, host)["address"] for host in (*SERVERS, *WORKERS)}
    site.wait("c1 reaches all", lambda: carriers().items() >= {host: own[host] for host in own if host != "c1"}.items())
    site.children.stop("w2")
    try:
        site.wait("c1 misses w2", lambda: "w2" not in carriers())
    finally:
        site.start("w2")
