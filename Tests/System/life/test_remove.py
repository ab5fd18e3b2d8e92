"""`gotunnelctl remove`, for machines that run and for those that are gone."""

import json

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT

from .cluster import SERVERS, add_controller, advised, assert_works, give_up, set_up, workers

pytestmark = pytest.mark.root


def assert_no_trace(controller, *words):
    def is_clean():
        lists = [controller.admin.get_json(f"/v1/{name}") for name in ("peers", "workers", "clients", "exposures", "enrolment")]
        metrics = controller.admin.get("/metrics")[1].decode()
        text = json.dumps(lists) + metrics + (controller.state / "peers.json").read_text()
        assert [word for word in words if word in text] == []
        return all(f'members{{state="{state}"}} 0' in metrics for state in ("dead", "left", "unlinked"))

    wait_for(f"{controller.name} has forgotten {words}", is_clean)


@pytest.mark.parametrize("is_running", [True, pytest.param(False, marks=pytest.mark.long)])
def test_the_leader_whom_the_others_files_list(world, is_running):
    set_up(world, SERVERS)
    if not is_running:
        world.children.kill("c1")
    unasked = world.type("c2", "remove", "c1")
    assert (unasked.returncode, world["c2"].status()["voters"]) == (64, list(SERVERS))
    assert "it loses its vote, which leaves c2, c3" in unasked.stderr
    said = world.must("c2", "remove", "c1", "--yes")
    assert "kubectl delete node c1" in said
    assert "203.0.113.11" not in world["c2"].configuration.read_text()
    if not is_running:
        world["c1"].start()
    wait_for("c1 knows it", lambda: world["c1"].status().get("removed"))
    wait_for("w1 has left c1", lambda: sorted(world["w1"].linked()) == ["c2", "c3"])
    for name in "c3", "c2":
        assert_no_trace(world[name], '"c1"', "203.0.113.11")
        world[name].stop()
        world[name].start()
    assert_works(world, "c2", "c3")
    assert_no_trace(world["c3"], '"c1"', "203.0.113.11")
    assert not world["c3"].ctl("remove", "c1")["changed"]

    give_up(world, "c1", advised(said, "run there"))
    assert "the cluster secret is replaced" in said
    add_controller(world, "c1", world["c2"].invite("--controller"))
    assert_works(world, *SERVERS)


def test_workers(world):
    set_up(world, SERVERS[:2])
    world.join("w2")
    for name, port in ("w1", 20501), ("w2", 20502):
        world.put_node(name, world.node(name))
        world.must(name, "expose", TRANSFER_PORT, "--port", port)
    world.children.kill("w2")
    wait_for("w2 is missed", lambda: b'missing{client="w2"}' in world["c2"].admin.get("/metrics")[1])
    assert "its fixed ports are released: 20501" in world["c1"].ctl("remove", "w1", "--dry-run")["effects"]
    assert workers(world["c1"]) == ["w1", "w2"]
    for name, port in ("w1", 20501), ("w2", 20502):
        assert f"kubectl delete node {name}" in world.must("c1", "remove", name, "--yes")
        assert "is not reserved" in world.type("c1", "release", port).stderr
        assert not world["c1"].ctl("remove", name)["changed"]
    for name in "c1", "c2":
        assert_no_trace(world[name], '"w1"', '"w2"')
    assert "no machine is called w3" in world.type("c1", "remove", "w3").stderr
    assert "c1 is this controller" in world.type("c1", "remove", "c1").stderr
    world["c1"].invite("c2")
    assert "pass --controller or --worker" in world.type("c1", "remove", "c2").stderr


def test_the_narrower_commands_say_what_comes_next(world):
    set_up(world, SERVERS)
    for command, advice in ("revoke c3", "remove c3"), ("revoke c1", "leave"), ("cluster remove w1", "remove w1"):
        result = world.type("c1", *command.split())
        assert (result.returncode, advised(result.stderr, "to remove it")) == (69, advice.split())
    assert "run gotunnelctl remove c3" in world.must("c1", "cluster", "remove", "c3")
    world["c3"].stop()
    wait_for("c3 is gone", lambda: "no longer lists c3" in world.must("c1", "cluster", "remove", "c3"))
