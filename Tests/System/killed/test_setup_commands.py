"""`init`, `join`, `leave` and `remove` are killed after each step, or run out of disk, and can be finished or undone."""

import sys
from itertools import count

import pytest
from tunnelkit import commands, distribution
from tunnelkit.namespaces import network_namespace

from changes.test_unfinished import C1, MISTYPED, NEW, files, init, join, small_disk
from support import ROOT

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


def lay_out(world):
    world.host("c1", C1)
    world.host("new", NEW)
    world.init("c1")
    with network_namespace("new"):
        distribution.start_apiserver(world.directory, [C1], [distribution.controller_node("c1", C1, "")], world.api_host)


@pytest.fixture
def cluster(world):
    lay_out(world)
    return world


def is_killed(machine, step, *arguments):
    killer = [sys.executable, ROOT / "Tests/System/support/kill_after.py", step]
    return commands.run(*killer, *machine.command(*arguments, "--yes"), timeout=120).strip() == "killed"


def start(world):
    world["new"].start()
    world.children.may_end("new")


def leave(world):
    """Whatever state the machine is in, nothing of it is left, and the cluster has no such machine."""
    machine = world["new"]
    world.must("new", "leave", "--force")
    assert files(machine) == []
    assert "gotunnel" not in commands.run(*machine.launcher, "sh", "-c", "ip link; nft list tables")
    if machine.role == "server" and "new" in [row["name"] for row in world["c1"].ctl("nodes")]:
        world.must("c1", "remove", "new", "--yes")
    assert world["c1"].ctl("enrolment", "list")["workers"] == []
    assert world["c1"].status()["voters"] == ["c1"]


SETUPS = {
    "init": ("server", init),
    "controller": ("server", lambda world, address: join(world, "server", address)),
    "worker": ("client", lambda world, address: join(world, "client", address)),
}


@pytest.mark.parametrize("then", ["repeat", "correct", "leave"])
@pytest.mark.parametrize("setup", SETUPS)
def test_the_run_that_writes_the_files(cluster, setup, then):
    role, make_command = SETUPS[setup]
    machine = cluster.machine("new", role)
    for step in count(1):
        command = make_command(cluster, MISTYPED if then == "correct" else NEW)
        was_killed = is_killed(machine, step, *command)
        if then != "leave":
            command = make_command(cluster, NEW) if then == "correct" else command
            cluster.must("new", *command)
            assert MISTYPED not in machine.configuration.read_text()
            start(cluster)
            assert "is ready" in cluster.must("new", *command)
        leave(cluster)
        if not was_killed:
            break
    assert step > 4


@pytest.mark.parametrize("then", ["repeat", "leave"])
@pytest.mark.parametrize("setup", SETUPS)
def test_the_run_that_tries_the_daemon(cluster, setup, then):
    role, make_command = SETUPS[setup]
    machine = cluster.machine("new", role)
    for step in count(1):
        command = make_command(cluster, NEW)
        cluster.must("new", *command)
        start(cluster)
        cluster.wait("it is linked", lambda: machine.status().get("leader") or machine.linked())
        was_killed = is_killed(machine, step, *command)
        if then == "repeat":
            assert "is ready" in cluster.must("new", *command)
        leave(cluster)
        if not was_killed:
            break
    assert step > 4


def set_up(world, setup):
    command = SETUPS[setup][1](world, NEW)
    world.must("new", *command)
    start(world)
    world.must("new", *command)


@pytest.mark.parametrize("setup", SETUPS)
def test_leave(cluster, setup):
    machine = cluster.machine("new", SETUPS[setup][0])
    for step in count(1):
        set_up(cluster, setup)
        was_killed = is_killed(machine, step, "leave")
        leave(cluster)
        if not was_killed:
            break
    assert step > 4


def fill(machine):
    filler = machine.root / "filler"
    with pytest.raises(OSError, match="No space left"), filler.open("wb", buffering=0) as file:
        while True:
            file.write(bytes(4096))
    return filler


@pytest.mark.parametrize("setup", SETUPS)
def test_leave_on_a_full_disk(cluster, setup):
    machine = cluster.machine("new", SETUPS[setup][0])
    with small_disk(machine, 1024):
        set_up(cluster, setup)
        filler = fill(machine)
        cluster.type("new", "leave")
        filler.unlink()
        leave(cluster)


def assert_is_removed(world, secret_before):
    c1 = world["c1"]
    assert "new" not in [row["name"] for row in c1.ctl("nodes")]
    assert c1.ctl("enrolment", "list")["workers"] == []
    assert world["new"].role == "client" or rotated_secret(c1) != secret_before
    leave(world)


def rotated_secret(controller):
    file = controller.state / "cluster-secrets.json"
    return file.read_text() if file.exists() else None


@pytest.mark.parametrize("setup", ["controller", "worker"])
def test_remove(cluster, setup):
    cluster.machine("new", SETUPS[setup][0])
    for step in count(1):
        set_up(cluster, setup)
        secret = rotated_secret(cluster["c1"])
        was_killed = is_killed(cluster["c1"], step, "remove", "new")
        cluster.must("c1", "remove", "new", "--yes")
        assert_is_removed(cluster, secret)
        if not was_killed:
            break
    assert step > 1


@pytest.mark.parametrize("setup", ["controller", "worker"])
def test_remove_as_the_controllers_disk_fills(world, setup):
    c1 = world.machine("c1", "server")
    world.machine("new", SETUPS[setup][0])
    with small_disk(c1, 1024):
        lay_out(world)
        world.children.may_end("c1")
        try:
            for pages in count(0):
                set_up(world, setup)
                secret, filler = rotated_secret(c1), fill(c1)
                commands.run("truncate", "--size", f"-{4096 * pages}", filler)
                said = world.type("c1", "remove", "new", "--yes")
                filler.unlink()
                if not c1.status():
                    c1.start()
                commands.wait_for("remove works", lambda: world.must("c1", "remove", "new", "--yes"))
                assert_is_removed(world, secret)
                if said.returncode == 0 and "still knows" not in said.stdout:
                    break
            assert pages > 0, "it has never failed"
        finally:
            world.children.kill("c1")
