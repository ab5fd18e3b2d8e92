"""`gotunnelctl nodes`, with every kind of machine."""

import pytest
from tunnelkit.commands import wait_for

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def test_a_day_of_listing_pinging_and_removing(world):
    def listed(*keys):
        return {row["name"]: tuple(row[key] for key in keys) for row in world["c1"].ctl("nodes")}

    def has_event(message):
        return any((event["message"], event["fields"].get("client")) == (message, "w1") for event in world["c1"].ctl("events"))

    for number, name in enumerate(("c1", "n1"), start=11):
        world.host(name, f"10.0.0.{number}")
    world.host("w2", "192.0.2.7")
    world.site("router", "198.51.100.11", w1="192.168.1.11")
    world.init("c1")
    world.put_node("n1", "10.0.0.12")
    world.put_node("n2", "10.0.0.22")
    world.join("n1", "--node-ip", "10.0.0.12")
    world.join("w1")
    world.join("w2", "--dial", "192.0.2.7")
    address = world.node("w1")
    world.put_node("w1", address)
    assert listed("role", "state", "vote", "node_address", "path", "findings") == {
        "c1": ("controller", "online", "leader", "10.0.0.11", "this machine", []),
        "n1": ("worker", "online", None, "10.0.0.12", "linked to c1", []),
        "w1": ("worker", "online", None, address, "linked to c1", []),
        "w2": ("worker", "online", None, world.node("w2"), "dialled by c1", []),
        "n2": ("other", "unknown", None, "10.0.0.22", "no tunnel", []),
    }
    assert f"node address {address}\n" in world.must("w1", "status")
    for word in "W1", address:
        assert [row["name"] for row in world["c1"].ctl("nodes", word)] == ["w1"]
    assert world.type("c1", "nodes", "w").returncode == 69
    assert "run gotunnelctl remove w1" in world.type("c1", "remove", address).stderr
    for words in ["nodes"], ["invite", "n2"]:
        assert "gotunnelctl invite n2 --node-ip 10.0.0.22" in world.type("c1", *words).stderr
    assert "1 of 1 answered" in world.must("c1", "ping", "-c1", "w1")
    refusals = {world.type("w1", *words.split()).stderr for words in ("nodes", "peers", "leader", "workers", "invite w3")}
    assert refusals == {"gotunnelctl: this machine is a worker; run this on a controller\n"}

    world.children.kill("w1")
    wait_for("the event is listed", lambda: has_event("worker is offline"))
    assert listed("state", "path")["w1"] == ("offline", None)
    assert "last seen" in world.must("c1", "nodes", "w1")
    assert {row["state"] for row in world["c1"].ctl("routes") if row["via"] == "client w1"} == {"offline"}
    world["w1"].start()
    wait_for("its return is listed", lambda: has_event("worker is online again"))

    world["w1"].stop()
    world.must("c1", "remove", "w1", "--yes")
    wait_for("only its Node is left", lambda: "kubectl delete node w1" in world.must("c1", "nodes", "w1"))
