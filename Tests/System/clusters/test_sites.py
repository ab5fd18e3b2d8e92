"""Workers that are nearer to the controllers than usual, and a controller that is further from the Nodes."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import SSH_PORT, ask, assert_saved_ruleset_loads, run, serve
from tunnelkit.topology import INTERNET

from . import office

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1 = {4: "10.0.0.11", 6: "fd00:1::11"}


def test_a_worker_on_a_nodes_link_answers_its_neighbour_discovery(world):
    world.host("c1", C1[4], ipv6=C1[6])
    world.host("w1", "10.0.0.31", ipv6="fd00:1::31")
    serve("w1", SSH_PORT)
    world.init("c1")
    world.join("w1")
    world.wait_until_connected("w1", "c1", 6)
    for name in "c1", "w1":
        run(name, "ip neighbour flush all")
    assert ask("c1", "fd00:1::31", SSH_PORT) == f"w1 {C1[6]}"
    assert_saved_ruleset_loads("w1")


@pytest.mark.long
@pytest.mark.parametrize("options", [[], ["--dial", "10.0.1.32"]], ids=["dialling", "dialled"])
def test_a_worker_one_router_away_keeps_a_controllers_other_ports(world, options):
    own = {4: "10.0.1.32", 6: "fd00:2::32"}
    world.host("c1", C1[4], ipv6=C1[6])
    world.host("w1", own[4], ipv6=own[6])
    serve("c1", SSH_PORT)
    world.init("c1")
    world.join("w1", *options)
    for version in 4, 6:
        world.wait_until_connected("w1", "c1", version)
        assert ask("w1", C1[version], SSH_PORT) == f"c1 {own[version]}"
    # No server dials it now.
    for name in "c1", "w1":
        world[name].stop()
    world["w1"].start()
    wait_for("it has set its rules again", world["w1"].node_address)
    for version in 4, 6:
        assert ask("w1", C1[version], SSH_PORT) == f"c1 {own[version]}"


@pytest.mark.long
def test_a_dialled_worker_that_has_moved_away_stops_sending_to_a_controller_by_itself(world):
    world.host("c1", C1[4])
    world.host("w1", "10.0.1.32")
    serve("c1", SSH_PORT)
    world.init("c1")
    world.join("w1", "--dial", "10.0.1.32")
    world.wait_until_connected("w1", "c1")
    assert ask("w1", C1[4], SSH_PORT) == "c1 10.0.1.32"
    world["w1"].stop()
    hide_caller = "tcp dport 17100 snat to 10.0.1.1"
    run(INTERNET, f"nft table ip far {{ chain out {{ type nat hook postrouting priority 90 ; {hide_caller} ; }} ; }}")
    world["w1"].start()
    wait_for("the port is closed to it", lambda: not ask("w1", C1[4], SSH_PORT, timeout=1).startswith("c1"), timeout=90)


@pytest.mark.long
def test_a_node_that_was_a_worker_by_mistake_becomes_an_ordinary_node(world):
    world.host("c1", C1[4], ipv6=C1[6])
    world.host("n1", "10.0.0.21", ipv6="fd00:1::21")
    world.host("w1", "198.51.100.7")
    world.init("c1")
    world.join("w1")
    world.put_node("n1", "10.0.0.21", "fd00:1::21")
    world.join("n1")
    world.must("n1", "leave")
    world["n1"].stop()
    world.join("n1", "--node-ip", "10.0.0.21")
    for version in 4, 6:
        world.wait_until_connected("w1", "n1", version)

    # Once it is revoked, it is a Node without gotunnel, and not the former worker.
    world["c1"].ctl("revoke", "n1", "--yes")
    world["n1"].stop()
    for name in "c1", "w1":
        world[name].stop()
    file = world["w1"].state / "node-network.json"
    file.unlink()
    for name in "c1", "w1":
        world[name].start()
    wait_for("w1 is told of it as a host", lambda: file.exists() and '"10.0.0.21"' in file.read_text())


@pytest.mark.long
def test_a_controller_at_another_site_keeps_no_worker_from_nodes_without_gotunnel(world):
    """A hash of the addresses chooses the server, so about half of the Nodes begin with c2."""
    nodes = {f"n{number}": f"10.0.0.3{number}" for number in range(8)}
    office.lay_out(world, "c1", "c2")
    run("c2", "ip link delete lan", f"ip address add {office.INTERNAL['c2']}/32 dev eth0")
    for name, address in nodes.items():
        world.host(name, address, "office")
        world.put_node(name, address)
        run(name, f"ip route add 198.19.0.0/16 via {office.INTERNAL['c1']}")
    office.set_up(world, "c1", "c2", peers=office.PUBLIC)
    for name in nodes:
        world.wait_until_connected("w1", name)
    wait_for("c2 has dropped some packets", lambda: any(row.get("via") == "guard" for row in world["c2"].routes()))
