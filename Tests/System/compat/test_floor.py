"""A worker that is older than 0.8.0 stops the upgrade of a controller. If that is forced, it is refused, but not stranded."""

import pytest
from tunnelkit.commands import attempt, wait_for
from tunnelkit.hosts import transfer_from
from tunnelkit.machines import Machine

from support import ROOT, releases
from support.doctor import command_line
from support.processes import new_world

from .steps import install, running_programs

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), pytest.mark.unsupported_release]

FLOOR = "0.8.0"
STEP = f"install {FLOOR} there first"
REFUSAL = f"w1 runs {releases.UNSUPPORTED}: {STEP}"
REFUSED_EXIT_CODE = 77
EPHEMERAL = ("--ephemeral", "5s")
LONGEST_WAIT = 120
"""Seconds. It covers a refused worker's backoff, and the minute of grace of an ephemeral one that a new server has not seen."""


class OldWorker(Machine):
    """It exits after some refusals. `wait` then starts it again, as systemd would."""

    def launch(self):
        command = [*self.launcher, self.programs / "gotunnel-client", "--config", self.configuration]
        self.children.start(self.name, command, may_end=True)

    def wait(self, what, condition):
        def holds():
            if (code := self.children.process(self.name).poll()) is not None:
                if code != REFUSED_EXIT_CODE:
                    pytest.fail(f"{self.name} has ended with code {code}")
                self.launch()
            return condition()

        wait_for(what, holds, LONGEST_WAIT)


@pytest.fixture(scope="module")
def floor():
    return releases.programs_of(FLOOR)


@pytest.fixture
def world(floor):
    """c1 and w2 run 0.8.0. w1 has yet to join."""
    with new_world(floor) as world:
        world.host("c1", "203.0.113.11")
        world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12", w3="192.168.1.13")
        install(world.machine("c1", "server"), floor)
        world.machines["w1"] = OldWorker(**vars(world.machine("w1", "client")))
        install(world["w1"], releases.programs_of(releases.UNSUPPORTED))
        world.init("c1")
        join(world, "w2")
        yield world


def join(world, name, *options):
    world.join(name, *options)
    world.wait_until_connected(name, "c1")


def enrolled(world):
    return sorted(worker["name"] for worker in world["c1"].ctl("enrolment", "list")["workers"])


def output(result):
    return result.stdout + result.stderr


def check_versions(machine):
    """What the packages and the tarball's installer run before they replace a file. It knows only the usual socket."""
    wrapper = machine.root / "gotunnelctl"
    wrapper.write_text(f'#!/bin/sh\nexec {machine.programs / "gotunnelctl"} "$1" --socket {machine.admin.path}\n')
    wrapper.chmod(0o755)
    return attempt(ROOT / "packaging/check-versions", "--with", wrapper)


def start_by_force(world, programs):
    """c1 has to be stopped."""
    install(world["c1"], programs)
    world["c1"].start()
    w1 = world["w1"]
    for name in "c1", "w1":
        w1.wait(f"{name} logs the refusal", lambda name=name: REFUSAL in world.children.log_path(name).read_text())
    w1.wait("nodes shows the refusal", lambda: REFUSAL in output(world.type("c1", "nodes")))
    assert w1.linked() == []
    assert REFUSAL in output(attempt(*command_line(world["c1"], "w1")))
    assert world["c1"].admin.counter('gotunnel_handshake_failures_total{reason="version"}', required=True) > 0
    w1.wait("w2 is admitted", lambda: world.reaches("w2", "c1"))


def wait_until_w1_is_back(world):
    world["w1"].wait("w1 is back", lambda: world.reaches("w1", "c1") and world.reaches("c1", "w1"))
    wait_for("nodes no longer shows the refusal", lambda: STEP not in output(world.type("c1", "nodes")))


def test_the_upgrade_stops_until_the_worker_is_upgraded(world, floor, programs):
    join(world, "w1")
    with transfer_from("w1", world.node("c1")) as transfer:
        install(world["c1"], programs)
        refused = world.type("c1", "upgrade")
        assert refused.returncode != 0, output(refused)
        assert "w1" in output(refused) and STEP in output(refused), output(refused)
        assert "w2" not in output(refused)
        assert running_programs(world["c1"]) == floor
        transfer.progress()
        world.wait_until_connected("w2", "c1")

        install(world["w1"], floor)
        world.upgrade("w1")
        # The controller writes the worker's new version to its disk a moment later.
        wait_for("the upgrade goes through", lambda: world.must("c1", "upgrade"))
        assert running_programs(world["c1"]) == programs


def test_an_installation_stops_for_an_old_worker_even_while_that_is_offline(world, programs):
    assert check_versions(world["c1"]).returncode == 0
    join(world, "w1")
    world["w1"].stop()
    wait_for("w1 is offline", lambda: not world["c1"].ctl("workers", "--filter", "w1")[0]["links"], LONGEST_WAIT)
    refused = check_versions(world["c1"])
    assert refused.returncode == 1 and REFUSAL in refused.stderr and "w2" not in refused.stderr, refused.stderr

    world["c1"].stop()
    assert check_versions(world["c1"]).returncode == 0
    install(world["c1"], programs)
    world["c1"].start()
    # This server refuses w1 already, so a further upgrade takes nothing from it.
    assert check_versions(world["c1"]).returncode == 0


def test_a_refused_ephemeral_worker_is_kept_and_returns_after_its_own_upgrade(world, floor, programs):
    for name in "w1", "w3":
        join(world, name, *EPHEMERAL)
    for name in "c1", "w3":
        world[name].stop()
    start_by_force(world, programs)
    # Both went offline together, so the time of w1 is over too.
    world["w1"].wait("w3 is revoked", lambda: "w3" not in enrolled(world))
    assert enrolled(world) == ["w1", "w2"]

    install(world["w1"], floor)
    # Like the package's script, it does not insist: a worker that has just exited starts again with the new program.
    world.type("w1", "upgrade")
    wait_until_w1_is_back(world)
    assert running_programs(world["w1"]) == floor


def test_a_refused_worker_returns_when_the_controller_goes_back(world, floor, programs):
    join(world, "w1")
    world["c1"].stop()
    start_by_force(world, programs)
    assert enrolled(world) == ["w1", "w2"]

    install(world["c1"], floor)
    world.upgrade("c1")
    wait_until_w1_is_back(world)
    assert world["w1"].status()["version"] == releases.UNSUPPORTED
