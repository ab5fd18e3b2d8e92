"""A link never runs through the worker's own device, although Nebula offers a LAN there."""

import json
import re

import pytest
from tunnelkit import commands
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, run, transfer_from

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "nebula", "ping")]
MESH = {"w1": "10.147.0.1", "w2": "10.147.0.2"}
OTHER = {"w1": "w2", "w2": "w1"}
LOOP = "it leads through gotunnel0"


def start_nebula(world, endpoints):
    """`endpoints` has the addresses at which each worker may be reached."""
    here = world.directory
    commands.run("nebula-cert", "ca", "-name", "mesh", "-out-crt", here / "ca.crt", "-out-key", here / "ca.key")
    for name, address in MESH.items():
        pki = {"ca": f"{here}/ca.crt", "cert": f"{here}/{name}.crt", "key": f"{here}/{name}.key"}
        commands.run("nebula-cert", "sign", "-name", name, "-ip", f"{address}/24", "-ca-crt", pki["ca"],
                     "-ca-key", here / "ca.key", "-out-crt", pki["cert"], "-out-key", pki["key"])
        everything = [{"port": "any", "proto": "any", "host": "any"}]
        (here / f"{name}.yaml").write_text(json.dumps({
            "pki": pki, "static_host_map": {MESH[OTHER[name]]: [f"{endpoints[OTHER[name]]}:4242"]}, "listen": {"port": 4242},
            "tun": {"dev": "eth7"}, "firewall": {"outbound": everything, "inbound": everything}}))
        world.children.start(f"nebula-{name}", [*world.launcher(name), "nebula", "-config", here / f"{name}.yaml"])
        wait_for("Nebula has its device", lambda name=name: "eth7" in run(name, "ip -4 -brief address"))


def lay_out(world):
    world.host("c1", "203.0.113.11")
    world.site("home", "198.51.100.11", w1="192.168.1.11")
    world.site("office", "192.0.2.11", w2="192.168.2.11")
    world.init("c1")
    world.set_settings("kubernetes: {allow_ports: [4242]}")


def join(world):
    for name in MESH:
        world.join(name)
    world.wait_until_connected("w1", "w2")


def assert_both_work_without_a_loop(world):
    wait_for("the loop is found", lambda: LOOP in world.paths("w1").get("w2", {}).get("reason", ""))
    wait_for("w2 knows", lambda: LOOP in world.paths("w2")["w1"].get("reason", ""))
    for target in world.node("w2"), MESH["w2"]:
        # With a deadline, ping keeps sending until it has the replies, so it can count more than it was asked for.
        summary = run("w1", f"ping -q -i 0.02 -c 50 -w 30 {target}")
        assert int(re.search(r"(\d+) received", summary)[1]) >= 50
    assert ask("w1", MESH["w2"], TRANSFER_PORT) == f"w2 {MESH['w1']}"
    assert not world.is_direct("w1", "w2")


@pytest.mark.long
@pytest.mark.parametrize("first", ["gotunnel", "nebula"])
def test_nebula_runs_over_the_node_network(world, first):
    lay_out(world)
    steps = [lambda: join(world), lambda: start_nebula(world, {"w1": "198.19.0.1", "w2": "198.19.0.2"})]
    for step in steps if first == "gotunnel" else reversed(steps):
        step()
    with transfer_from("w1", world.node("w2")):
        assert_both_work_without_a_loop(world)
    assert "direct link is up" not in world.children.log_path("w1").read_text()


def test_a_link_inside_nebula_is_used_until_nebula_moves_into_the_device(world):
    lay_out(world)
    world.cable("wire", w1="10.9.0.1", w2="10.9.0.2")
    world.set_settings("kubernetes: {allow_ports: [4242], avoid_networks: [10.9.0.0/24]}")
    start_nebula(world, {"w1": "10.9.0.1", "w2": "10.9.0.2"})
    join(world)
    with transfer_from("w1", world.node("w2")):
        world.wait_until_direct("w1", "w2")
        assert world.paths("w1")["w2"]["address"] == MESH["w2"]
        # From here on, Nebula's packets travel as a pod's would.
        for name, other in OTHER.items():
            ends = f"local {world.node(name)} remote {world.node(other)}"
            run(name, f"ip link add overlay up type vxlan id 1 dstport 8472 {ends}", "ip address flush dev wire",
                f"ip address add 10.9.0.{name[1]}/24 dev overlay")
        assert_both_work_without_a_loop(world)
