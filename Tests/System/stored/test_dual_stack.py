"""Continues the dual-stack cluster, which recordings have from 0.5.0 on, and restores its backup."""

import shutil

import pytest

from .dual_stack import BACKUP, FAMILIES, LATE, WORKERS, DualStack
from .recording import recordings_with, wait_for_enrolment

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), recordings_with("dual-stack")]
INTERCEPTION = ("192.0.0.8:17443", "[100::1]:17443")
"""The listeners at which releases before 0.9.0 took the apiserver's connections, on the node network too."""


@pytest.fixture
def facts(recording):
    return recording["dual_stack"]


@pytest.fixture
def world(site, facts):
    return DualStack(site.programs, site.children)


def check_cluster(world, facts):
    wait_for_enrolment(world["c1"], facts["enrolment"])
    world.check_paths()
    assert world["c1"].ctl("status")["cluster"] == facts["cluster"]
    assert world.node_addresses() == facts["addresses"]
    kept = {name: [one for one in listeners if one not in INTERCEPTION] for name, listeners in facts["listeners"].items()}
    assert world.listeners() == kept, "an upgrade opens no port, and no other family"


def test_both_families_and_pod_ports_continue(world, facts):
    # The workers start first, so that no server can have told them their addresses.
    for name in WORKERS:
        world[name].start()
        world.wait(f"{name} has both addresses", lambda name=name: world.node_addresses()[name] == facts["addresses"][name])
    world["c1"].start()
    check_cluster(world, facts)

    world.start_pod()
    world.wait_until_host_port_is_open("c1")
    assert "pod_ports: false" in world.must("c1", "settings", "show")
    assert world.is_host_port_closed()
    # The note shows that the default which `init` has stored is still known.
    (world.directory / "empty.yaml").write_text("{}")
    applied = world.type("c1", "settings", "apply", world.directory / "empty.yaml", "--yes")
    assert "pod_ports, which stays false" in applied.stdout + applied.stderr
    world.set_settings("kubernetes: {pod_ports: true}")
    world.wait_until_host_port_is_open()


def test_backup_is_restored_on_an_empty_machine(world, facts):
    assert BACKUP.read_bytes().startswith(b"gotunnel backup 1 ")
    shutil.rmtree(world["c1"].root)
    # `restore` waits for the workers to return.
    for name in WORKERS:
        world[name].start()
    world.restore("c1", BACKUP)
    check_cluster(world, facts)

    # The workers have last heard that `pod_ports` is off, so only the backup can turn it on.
    world.start_pod()
    world.wait_until_host_port_is_open()
    world[LATE].set_up("join", facts["worker_invitation"])
    for version in FAMILIES:
        world.wait_until_connected(LATE, "w2", version)
