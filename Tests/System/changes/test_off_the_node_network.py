"""The cluster decides whether a machine is on the node network, and not its own `join` or configuration."""

import pytest
from tunnelkit.commands import wait_for

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


@pytest.fixture
def cluster(world):
    world.host("c1", "203.0.113.11")
    world.site("router", "198.51.100.11", laptop="192.168.1.11")
    world.init("c1")
    world.machine("laptop", "client")
    return world


def assert_it_gets_no_address(world, reason):
    laptop = world["laptop"]
    laptop.stop()
    laptop.drop_in("kubernetes: {node_network: true}")
    laptop.start()
    wait_for("it is refused", lambda: reason in laptop.status()["node_network"].get("reason", ""))
    assert not laptop.node_address()


def test_by_its_invitation(cluster):
    cluster.join("laptop", "--no-node-network")
    assert "kubernetes" not in cluster["laptop"].configuration.read_text()
    assert_it_gets_no_address(cluster, "was invited with --no-node-network")
    cluster.must("laptop", "join", cluster["c1"].invite("laptop", "--replace", "--yes"))
    assert cluster["c1"].ctl("enrolment", "list")["workers"][0]["node_address"] is False

    cluster.must("laptop", "join", cluster["c1"].invite("laptop", "--replace", "--worker", "--yes"), "--node-network")
    cluster.wait_until_connected("laptop", "c1")


@pytest.mark.long
def test_a_policy_also_ends_direct_links(cluster):
    cluster.host("w2", "192.168.1.12", "router")
    for name in "laptop", "w2":
        cluster.join(name)
    cluster.wait_until_connected("laptop", "w2")
    cluster.wait_until_direct("laptop", "w2")
    cluster.set_settings('clients: {laptop: {node_network: false}, "*": {}}')
    wait_for("it is cut off", lambda: not cluster.reaches("laptop", "w2") and not cluster.reaches("w2", "laptop"))


def test_by_a_policy_that_only_lists_services(cluster):
    cluster.set_settings("clients: {laptop: {services: [apiserver]}}")
    invitation = cluster["c1"].invite("laptop")
    refusal = cluster.type("laptop", "join", invitation, "--name", "laptop")
    assert refusal.returncode == 77 and "--no-node-network" in refusal.stderr
    cluster["laptop"].set_up("join", invitation, "--no-node-network")
    assert_it_gets_no_address(cluster, "the policy keeps laptop off")

    cluster.set_settings("clients: {laptop: {services: [apiserver], node_network: true}}")
    cluster.wait_until_connected("laptop", "c1")
    cluster.set_settings("clients: {laptop: {services: [apiserver]}}")
    assert cluster.reaches("laptop", "c1"), "a machine that is on the node network stays"
    cluster.set_settings("clients: {laptop: {node_network: false}}")
    wait_for("it is cut off", lambda: not cluster.reaches("laptop", "c1"))
