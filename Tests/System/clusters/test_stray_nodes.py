"""An agent that has lost its settings registers under its host name and LAN address."""

import socket
from contextlib import suppress

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import checked, wait_for
from tunnelkit.hosts import run
from tunnelkit.namespaces import network_namespace
from tunnelkit.topology import INTERNET
from tunnelkit.wiretap import Wiretap, record

from support.doctor import doctor

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1, HOME, VPS = "203.0.113.11", "192.168.1.10", "198.51.100.7"


def overlay_leaves(address, towards=INTERNET, sender="c1"):
    """Whether what the sender's flannel would send to that Node can be read at the next hop."""
    with Wiretap(towards) as wiretap, network_namespace(sender), socket.socket(type=socket.SOCK_DGRAM) as overlay:
        with suppress(PermissionError):
            overlay.sendto(record("pod"), (address, 8472))
        overlay.sendto(record("control"), (address, 9))
        seen = set()
        wait_for("the wiretap works", lambda: seen.update(sighting.label for sighting in wiretap.take()) or "control" in seen)
        return "pod" in seen


def says(world, text):
    result = world.type("c1", "nodes")
    return text in checked(result) + result.stderr


def set_up(world):
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1=HOME)
    world.init("c1")
    world.join("w1")


def refuse_direct_links(world, name):
    world[name].stop()
    world[name].drop_in("kubernetes: {direct_links: false}")
    world[name].start()


def test_the_controller_names_the_worker_and_sends_no_overlay_in_the_clear(world):
    set_up(world)
    refuse_direct_links(world, "w1")
    assert overlay_leaves(HOME)
    world.put_node("raspberrypi", HOME)
    wait_for("its overlay is dropped", lambda: not overlay_leaves(HOME))
    # Drops in the first moment of a new table are not reported.
    wait_for("the drops are reported",
             lambda: not overlay_leaves(HOME) and any(row.get("via") == "guard" for row in world["c1"].routes()))
    assert says(world, "raspberrypi has the LAN address of the worker w1")
    assert not says(world, "--node-ip")
    assert not says(world, "ip route add")
    world.wait_until_connected("w1", "c1")

    world["w1"].stop()
    world["c1"].stop()
    assert not overlay_leaves(HOME)
    world["c1"].start()
    wait_for("it remembers", lambda: says(world, "raspberrypi has the LAN address of the worker w1"))
    assert not overlay_leaves(HOME)

    # The operator knows better.
    run("c1", f"ip route add {HOME} via 203.0.113.1")
    wait_for("its overlay takes that route", lambda: overlay_leaves(HOME))
    run("c1", f"ip route delete {HOME}")
    wait_for("its overlay is dropped", lambda: not overlay_leaves(HOME))
    world.apis[0].delete(kubeapi.NODES, "raspberrypi")
    wait_for("the address is forgotten", lambda: overlay_leaves(HOME))


def test_an_ordinary_node_sends_no_overlay_in_the_clear_either(world):
    set_up(world)
    world.host("n1", "203.0.113.21")
    world.put_node("n1", "203.0.113.21")
    world.join("n1", "--node-ip", "203.0.113.21")
    assert overlay_leaves(HOME, sender="n1")
    world.put_node("raspberrypi", HOME)
    wait_for("its overlay is dropped", lambda: not overlay_leaves(HOME, sender="n1"))
    world.apis[0].delete(kubeapi.NODES, "raspberrypi")
    wait_for("the address is forgotten", lambda: overlay_leaves(HOME, sender="n1"))


@pytest.mark.long
def test_a_worker_with_a_public_address_and_the_advice_of_another(world):
    set_up(world)
    world.host("vps", VPS)
    world.set_settings("kubernetes: {direct_links: false}")
    world.join("vps")
    world.put_node("ubuntu", VPS)
    wait_for("its overlay is dropped", lambda: not overlay_leaves(VPS))
    assert says(world, "ubuntu has the LAN address of the worker vps")
    world.wait_until_connected("vps", "c1")

    world.put_node("raspberrypi", HOME)
    wait_for("the other worker knows it", lambda: any(row["destination"] == HOME for row in world["vps"].routes()))
    (finding,) = [finding for finding in doctor(world["vps"], "nodes") if f"Node {HOME}" in finding]
    assert "--node-ip" not in finding


def test_an_ordinary_node_keeps_its_overlay_although_a_distant_home_has_its_address(world):
    set_up(world)
    world.lan("c1", "192.168.1.1", "lan0")
    world.host("n1", HOME, "c1")
    world.put_node("n1", HOME)
    world.put_node("n2", "192.168.7.7")
    world.site("other", "198.51.100.12", w2="192.168.7.7")
    world.join("w2")
    # By then, w1 has told the controller of its address too.
    wait_for("a distant Node is recognised", lambda: not overlay_leaves("192.168.7.7"))
    assert overlay_leaves(HOME, towards="n1")
    assert not says(world, "n1 has the LAN address")
    assert says(world, f"invite n1 --node-ip {HOME}")


@pytest.mark.long
@pytest.mark.parametrize("node", ["ubuntu", "vps"])
def test_a_node_has_its_overlay_again_once_the_worker_is_removed(world, node):
    world.host("c1", C1)
    world.init("c1")
    world.host("vps", VPS)
    world.join("vps")
    world.put_node(node, VPS)
    wait_for("its overlay stays off the internet", lambda: not overlay_leaves(VPS))
    world["vps"].stop()
    world.must("c1", "remove", "vps", "--yes")
    wait_for("its overlay is sent as before the join", lambda: overlay_leaves(VPS))


@pytest.mark.long
def test_a_node_whose_kubelet_answers_keeps_its_overlay(world):
    set_up(world)
    world.site("other", "198.51.100.12", w2="192.168.7.7")
    world.join("w2")
    run(INTERNET, f"ip address add {HOME}/32 dev lo")
    with network_namespace(INTERNET), socket.create_server((HOME, 10250)) as kubelet:
        kubelet.settimeout(30)
        world.put_node("n1", HOME)
        kubelet.accept()[0].close()
        world.put_node("n2", "192.168.7.7")
        wait_for("a silent Node is recognised", lambda: not overlay_leaves("192.168.7.7"))
        assert overlay_leaves(HOME)
