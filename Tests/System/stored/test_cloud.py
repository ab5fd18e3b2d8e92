"""Continues the k3s cluster, which recordings have from 0.8.0 on. No machine can find out again what it has stored."""

import shutil

import pytest
from tunnelkit.commands import run, wait_for

from .cloud import HOME_ADDRESS, LAN, POD_BRIDGE, STRAY_NODE, Cloud
from .recording import recordings_with

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), recordings_with("cloud")]


@pytest.fixture
def world(site, recording):
    return Cloud(site.programs, site.children)


def test_a_worker_keeps_its_pods_interface_and_admits_an_inherited_lan_once_that_is_listed(world):
    world["w1"].start()
    expected = {LAN: "outside", POD_BRIDGE: "pods"}
    world.wait(f"w1 has the roles {expected}", lambda: expected.items() <= world.roles().items())
    world["w1"].drop_in(f"kubernetes: {{interfaces: {{lan: [{LAN}]}}}}")
    world.must("w1", "reload")
    world["c1"].start()
    world.wait_until_camera_is_admitted()


def test_a_controller_keeps_its_neighbour_and_the_stray_node(world):
    world.put_node(STRAY_NODE, HOME_ADDRESS)
    with world.unplugged("c2", "cloud"):
        world["c1"].start()
        # w1 is offline, so it claims no address.
        wait_for("c1 names the Node", lambda: f"{STRAY_NODE} has the LAN address of the worker w1" in world.must("c1", "nodes"))
        world["w1"].start()
        world.wait_until_listed_host_answers()


def test_the_drop_in_restores_the_agents_settings_until_the_worker_leaves(world):
    settings = world.agent_settings.read_text()
    shutil.rmtree(world["w1"].root / "etc/rancher")
    run(*world.launcher("w1"), "sh", "-c", world.agent_drop_in.read_text().partition("ExecStartPre=-")[2])
    assert world.agent_settings.read_text() == settings

    for name in "c1", "c2", "w1":
        world[name].start()
    world.wait("c1 has a leader", lambda: world["c1"].status()["leader"])
    world.must("w1", "leave")
    assert not world.agent_settings.exists()
    assert not world.agent_drop_in.exists()
