"""A server follows its own apiserver to another address of the machine."""

import ssl

import pytest
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import connect, run
from tunnelkit.namespaces import network_namespace

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1 = "203.0.113.11"


def worker_reaches_apiserver(world):
    context = ssl.create_default_context(cafile=world.directory / "api.crt")
    try:
        with context.wrap_socket(connect("w1", "10.96.0.1", 443, timeout=2), server_hostname="kubernetes"):
            return True
    except OSError:
        return False


def target(world):
    return world["c1"].status()["services"][0]["targets"][0]["addr"]


def test_the_apiserver_is_bound_to_its_own_address(world):
    world.api_host = "127.0.0.1"
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.init("c1")
    world.join("w1")
    api = world.apis[0]
    api.stop()
    run("c1", "ip address add 192.0.2.7/32 dev lo")
    (world.directory / "other").mkdir()
    with network_namespace("c1"):
        stranger = distribution.start_apiserver(world.directory / "other", [C1], [], host="192.0.2.7")
        api.host = C1
        api.start()
    wait_for("the worker reaches it", lambda: worker_reaches_apiserver(world))
    assert target(world) == f"{C1}:6443"
    world.put_node("w1", world.node("w1"))
    wait_for("the watch goes on", lambda: any(row["destination"] == "w1" for row in world["c1"].routes("node")))

    # A new process has no view of the cluster, and so knows no endpoint.
    world["c1"].stop()
    world["c1"].start()
    wait_for("the new process watches", lambda: api.is_watched(kubeapi.NODES) and worker_reaches_apiserver(world))
    assert "is ready" in world.must("c1", "init")
    assert not stranger.requests
