"""Continues the cluster with a worker of each kind, which recordings have from 0.4.0 on."""

import shutil

import pytest
from tunnelkit.commands import wait_for

from .recording import PATHS, RECORDED_AT, node_address, recordings_with, transfer_enrolment, wait_for_enrolment
from .worker_kinds import (
    CONTROLLERS,
    EPHEMERAL,
    EPHEMERAL_SECONDS,
    LATE_DIALLED,
    LATE_EPHEMERAL,
    NEIGHBOUR,
    NODES,
    WORKERS,
    WorkerKinds,
)

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), recordings_with("paths")]

DAY = 86_400


@pytest.fixture
def facts(recording):
    return recording["paths"]


@pytest.fixture
def world(site, facts):
    world = WorkerKinds(site.programs, PATHS, site.children)
    world.start_kubernetes(*CONTROLLERS)
    return world


def check_addresses(world, facts):
    assert {name: world.node(name) for name in NODES} == facts["addresses"]


def check_ephemeral_worker_expires(world):
    world[EPHEMERAL].stop()
    # Long enough for the minute of grace, which applies if the leader has not seen it leave.
    wait_for(f"{EPHEMERAL} is revoked", lambda: EPHEMERAL not in world.enrolled("c1"), 120)
    assert set(WORKERS) - set(world.enrolled("c1")) == {EPHEMERAL}


def test_every_kind_continues(world, facts):
    kubelets = {name: world.kubelet_defaults(name).read_text() for name in NODES}
    # Each alone, so that it cannot have learned anything from its peer.
    for name in CONTROLLERS:
        world[name].start()
        wait_for_enrolment(world[name], facts["enrolment"])
        world[name].stop()
    for name in (*WORKERS, *CONTROLLERS):
        world[name].start()
    world.check_workers()
    check_addresses(world, facts)

    for name in WORKERS:
        assert world[name].ctl(*facts["commands"][name], "--name", name)["running"], name
    assert {name: world.kubelet_defaults(name).read_text() for name in NODES} == kubelets

    world[LATE_DIALLED].set_up("join", facts["dial_invitation"])
    node_address(world[LATE_DIALLED])
    world.wait_until_connected("c1", LATE_DIALLED)
    world[LATE_EPHEMERAL].set_up(*facts["commands"][EPHEMERAL])
    assert world.enrolled("c1")[LATE_EPHEMERAL]["ephemeral_seconds"] == EPHEMERAL_SECONDS
    # No stored introduction has this pair, so the servers still know that direct links are on.
    world.wait_until_direct(NEIGHBOUR, LATE_EPHEMERAL)
    check_ephemeral_worker_expires(world)


def test_introductions_open_a_direct_link_without_a_server(world, facts, set_clock):
    set_clock(RECORDED_AT + 6 * DAY)
    for name in NEIGHBOUR, EPHEMERAL:
        world[name].start()
        assert node_address(world[name]) == facts["addresses"][name]
    world.wait_until_direct(NEIGHBOUR, EPHEMERAL)
    world.wait_until_connected(NEIGHBOUR, EPHEMERAL)

    # The age counts from the stored hour, not from the start.
    world[NEIGHBOUR].stop()
    set_clock(RECORDED_AT + 8 * DAY)
    world[NEIGHBOUR].start()
    node_address(world[NEIGHBOUR])
    assert EPHEMERAL not in world.paths(NEIGHBOUR)
    assert not world.listens(NEIGHBOUR)


def test_export_with_every_kind_is_imported(world, facts):
    """A new cluster at the address of c1 admits the workers as what they were."""
    c1 = world["c1"]
    shutil.rmtree(c1.root)
    c1.set_up("init", "--kubeconfig", PATHS / "admin.yaml", "--advertise", world.addresses["c1"], "--yes")
    transfer_enrolment(c1, "import", "paths/export.json")
    imported = world.enrolled("c1")
    for row in facts["enrolment"]["workers"]:
        assert row.items() <= imported[row["name"]].items()
    for name in WORKERS:
        world[name].start()
    world.check_workers(["c1"])
    check_addresses(world, facts)
