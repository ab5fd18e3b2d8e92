"""What a controller shows of the machines that it has no link with, and how any machine pings any other."""

import shutil
import socket

import pytest
from tunnelkit.admin import link_programs
from tunnelkit.commands import wait_for
from tunnelkit.hosts import ask, run, serve

from support.doctor import doctor
from support.processes import new_world

from .lines import path, sending

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1, C2, PLAIN = "203.0.113.11", "203.0.113.12", "203.0.113.20"


@pytest.fixture(scope="module")
def world(programs):
    """The workers are neighbours, and reach only c1. `plain` is a Node without gotunnel."""
    with new_world(programs) as world:
        for name, address in ("c1", C1), ("c2", C2), ("plain", PLAIN):
            world.host(name, address)
        world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
        world.init("c1", "c2")
        world.set_settings("redundancy: {workers: false, quorum: false}")
        world.put_node("plain", PLAIN)
        run("plain", f"ip route add 198.18.0.0/15 via {C1}")
        with world.cut("c2", "198.51.100.11"):
            for name in "w1", "w2":
                world.join(name)
            world.wait_until_direct("w1", "w2")
            world.wait_until_connected("w1", "c2")
            assert [world[name].linked() for name in ("w1", "w2")] == [["c1"], ["c1"]]
            yield world


def worker(world, name, observer="c2"):
    return next(row for row in world[observer].ctl("workers") if row["name"] == name)


def test_ping_takes_any_node_by_name_or_address(world):
    def paths(source, target):
        probes = world[source].ctl("ping", target, "-c", "2")
        assert all("rtt_seconds" in probe for probe in probes), probes
        return [" ".join(probe["path"]) for probe in probes]

    expected = {
        "w1": {"w1": "w1", "w2": "w1 w2", "c1": "w1 c1", "c2": "w1 c1 c2", "plain": "w1 c1 plain"},
        "c2": {"w1": "c2 c1 w1", "c1": "c2 c1", "c2": "c2", "plain": "c2 plain"},
    }
    for source, targets in expected.items():
        for target, hops in targets.items():
            assert paths(source, target) == [hops] * 2
            assert paths(source, world.node(target)) == [hops] * 2
    assert world.must("c2", "ping", "w1", "-c", "5").splitlines()[-2].startswith("c2 > c1 > w1: 5 of 5 answered, min ")
    assert "192.0.2.1 is not the name or InternalIP of a Node" in world.type("w1", "ping", "192.0.2.1").stderr
    assert "no server or Node has that name or address" in world.type("c2", "ping", "192.0.2.1").stderr
    assert "-c must be between 1 and" in world.type("c2", "ping", "w1", "-c", "0").stderr


def test_direct_traffic_is_counted_once_and_its_path_is_measured(world):
    def counts():
        return worker(world, "w1")["bytes_in"], worker(world, "w2")["bytes_out"]

    def on_device():
        return int(run("w2", "ip -s link show gotunnel0").splitlines()[3].split()[0])

    before, written = counts(), on_device()
    with sending(world, "w1", "w2", bytes_per_second=1_000_000):
        wait_for("c2 has the path between the workers", lambda: path(world, "c2", "w1", "w2"))
        assert "\nw1 > w2  " in world.must("c2", "ping", "w1", "-c", "1")
    size = on_device() - written
    assert size > 1_000_000
    wait_for("both workers' counts have grown", lambda: all(new - old >= size for new, old in zip(counts(), before, strict=True)))
    assert all(new - old < 1.2 * size for new, old in zip(counts(), before, strict=True))


def test_a_workers_findings_reach_doctor_and_end_with_their_cause(world):
    serve("w1", 9100)
    assert ask("w1", world.node("w1"), 9100).startswith("w1 ")
    assert ask("w2", world.node("w1"), 9100, timeout=1) in ("ConnectionRefusedError", "OSError", "TimeoutError")
    world["w1"].drop_in("forwards: [{listen: '127.0.0.1:8080', service: nothing}]", "forward")
    world.must("w1", "reload")
    wait_for("c2 has both findings", lambda: len(worker(world, "w1").get("findings", [])) == 2)
    lines = doctor(world["c2"], "workers")
    assert any(line.startswith("warning w1: ") and "9100" in line and "allow_ports" in line for line in lines), lines
    assert "warning w1: forward 127.0.0.1:8080 to nothing: no server offers this service to this client; " in lines

    # The new process has forgotten what the worker told the old one.
    world.upgrade("c1")
    wait_for("c1 has them again", lambda: len(worker(world, "w1", "c1").get("findings", [])) == 2)
    world["w1"].drop_in("", "forward")
    world.must("w1", "reload")
    wait_for("one finding has ended", lambda: len(worker(world, "w1").get("findings", [])) == 1)


def test_a_controllers_missing_socket_shows_on_the_other(world):
    def findings():
        (peer,) = world["c2"].ctl("peers")
        return peer.get("findings", [])

    target = world.directory / "app.sock"
    world["c1"].drop_in(f"services: {{app: {{targets: ['unix:{target}']}}}}")
    world.must("c1", "reload")
    assert [service["healthy"] for service in world["c1"].status()["services"] if service["name"] == "app"] == [False]
    wait_for("c2 knows", findings)
    (line,) = doctor(world["c2"], "peers")
    assert line.startswith(f"warning c1: service app: target unix:{target} is down: ")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(target))
        listener.listen(100)
        wait_for("the service has recovered", lambda: not findings())


def test_many_elections_are_a_warning(world):
    def leaders():
        return {world[name].status()["leader"] for name in ("c1", "c2")}

    assert not any("elections" in line for line in doctor(world["c2"], "quorum"))
    for _ in range(10):
        old = world["c1"].status()["leader"]
        world.must(old, "cluster", "transfer")
        wait_for("the other leads", lambda old=old: leaders() == {"c1", "c2"} - {old})
    lines = doctor(world["c2"], "quorum")
    assert any(line.startswith("warning") and " elections in the last 30 minutes" in line for line in lines), lines


def test_the_exact_build_is_shown_and_mixed_ones_are_summed_up(world):
    assert doctor(world["c2"], "versions") == [f"ok : all that are online run {(version := world['c2'].status()['version'])}; "]
    build, prefix = f"{version}+7.g1a2b3c4", world.directory / "prefix"
    for folder in "bin", "lib/gotunnel":
        (prefix / folder).mkdir(parents=True)
    shutil.copy(world.programs / "gotunnelctl", prefix / "bin")
    (prefix / "lib/gotunnel/version").write_text(f"{build}\n")
    installed = link_programs(prefix / "bin", world.directory / "installed")
    for name in "c1", "w2":
        world[name].programs = installed
        world[name].configure()
    wait_for("c2 knows both builds", lambda: worker(world, "w2").get("build") and world["c2"].ctl("peers")[0].get("build"))
    assert worker(world, "w2")["version"] == f"gotunnel/{version}"
    for command in "workers", "peers":
        assert build in world.must("c2", command)
    world.wait_for_links("w1", 1)
    wait_for("doctor sums them up", lambda: doctor(world["c2"], "versions")[0].startswith(
        f"warning : mixed: {version} (c2, 1 worker), {build} (c1, 1 worker); "))
