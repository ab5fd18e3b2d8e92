"""Wherever a first setup runs out of disk, `leave` removes it, and a corrected command works."""

import shutil
from contextlib import contextmanager
from itertools import count

import pytest
from tunnelkit.commands import run

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1, NEW, MISTYPED = "203.0.113.11", "203.0.113.12", "203.0.113.99"


@contextmanager
def small_disk(machine, pages):
    """Each of the machine's files takes at least one page."""
    machine.root.mkdir()
    run("mount", "-t", "tmpfs", "-o", f"size={4 * pages}k,mode=755", "tmpfs", machine.root)
    try:
        yield lambda: run("mount", "-o", "remount,size=4m", machine.root)
    finally:
        run("umount", machine.root)
        shutil.rmtree(machine.root)


def files(machine):
    return [str(path.relative_to(machine.root)) for path in machine.root.rglob("*") if path.is_file()]


def after_each_failure(world, role, command):
    """Yields the machine after each try that fails, with its disk mended, until one passes."""
    machine = world.machine("new", role)
    for pages in count(1):
        with small_disk(machine, pages) as make_room:
            result = world.type("new", *command())
            if result.returncode == 0:
                assert pages > 4, "too few of its writes have failed"
                return
            assert "No space left" in result.stderr or "disk space" in result.stderr
            make_room()
            yield machine


@pytest.fixture
def cluster(world):
    world.host("c1", C1)
    world.host("new", NEW)
    world.init("c1")
    return world


def init(world, address):
    return ["init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", address, "--name", "new"]


def join(world, role, address):
    if role == "client":
        return ["join", world["c1"].invite("new", "--replace"), "--name", "new"]
    return ["join", world["c1"].invite("--controller", "--replace"), "--name", "new", "--advertise", address]


def test_leave_after_init(cluster):
    for machine in after_each_failure(cluster, "server", lambda: init(cluster, NEW)):
        cluster.must("new", "leave")
        assert files(machine) == []


def test_a_corrected_init(cluster):
    for machine in after_each_failure(cluster, "server", lambda: init(cluster, MISTYPED)):
        cluster.must("new", *init(cluster, NEW))
        assert NEW in machine.configuration.read_text()
        cluster.must("new", "leave")
        assert files(machine) == []


@pytest.mark.parametrize("role", ["server", "client"])
def test_leave_after_join(cluster, role):
    for machine in after_each_failure(cluster, role, lambda: join(cluster, role, NEW)):
        cluster.must("new", "leave")
        assert files(machine) == []
        assert cluster["c1"].ctl("enrolment", "list")["workers"] == []


def test_a_corrected_join(cluster):
    for machine in after_each_failure(cluster, "server", lambda: join(cluster, "server", MISTYPED)):
        cluster.must("new", *join(cluster, "server", NEW))
        assert NEW in machine.configuration.read_text() and MISTYPED not in machine.configuration.read_text()


def test_leave_after_restore(cluster):
    backup = cluster.directory / "c1.backup"
    cluster.must("c1", "backup", backup)
    cluster["c1"].stop()
    for machine in after_each_failure(cluster, "server", lambda: ["restore", backup, "--advertise", NEW]):
        cluster.must("new", "leave", "--force")
        assert files(machine) == []


def test_leave_after_restore_keeps_what_the_operator_has_written_since(cluster):
    backup = cluster.directory / "c1.backup"
    cluster.must("c1", "backup", backup)
    cluster["c1"].stop()
    machine = cluster.machine("new", "server")
    with small_disk(machine, 1) as make_room:
        assert cluster.type("new", "restore", backup, "--advertise", NEW).returncode != 0
        make_room()
        assert files(machine) == ["etc/gotunnel/server.restored"]
        machine.configuration.write_text("server: {}\n")
        assert "restore --undo" in cluster.type("new", "leave").stderr
        assert machine.configuration.exists()


def test_a_controller_that_was_started_before_init_had_finished_keeps_its_name(cluster):
    machine = cluster.machine("new", "server")
    cluster.must("new", "init", "--advertise", NEW, "--name", "new")
    machine.configuration.with_suffix(".setup").rename(machine.configuration.with_suffix(".unfinished"))
    machine.start()
    assert machine.ctl("init", "--yes")["name"] == "new"
    assert not machine.configuration.with_suffix(".unfinished").exists()


def test_what_the_operator_writes_meanwhile_is_kept(cluster):
    machine = cluster.machine("new", "server")
    cluster.set_kubectl({"secret/": "no JSON"})
    assert cluster.type("new", *init(cluster, MISTYPED)).returncode != 0
    cluster.set_kubectl({})
    generated = machine.configuration.read_text()
    machine.configuration.write_text("server: {}\n")
    for command in ["leave"], init(cluster, NEW):
        assert "was not written by gotunnelctl" in cluster.type("new", *command).stderr
    machine.configuration.write_text(generated + "# mine\n")
    assert "run gotunnelctl leave first" in cluster.type("new", *join(cluster, "server", NEW)).stderr
    cluster.must("new", *init(cluster, NEW))
    assert machine.configuration.with_suffix(".yaml.saved").read_text() == generated + "# mine\n"


def test_leave_removes_the_copy_of_a_secret_that_a_killed_write_has_left(cluster):
    machine = cluster.machine("new", "server")
    cluster.must("new", *init(cluster, NEW))
    secret = machine.root / "etc/gotunnel/secrets/cluster-secret"
    secret.rename(f"{secret}.new-1a2b3c4d5e6f7a8b")
    cluster.must("new", "leave")
    assert files(machine) == []
