"""Continues the cluster with `lan_hosts` and a removed controller, which recordings have from 0.6.0 on."""

import shutil

import pytest
from tunnelkit.hosts import TRANSFER_PORT, ask, count_packets

from clusters.office import NAS, PUBLIC

from .office import BACKUP, LISTED, REMOVED, STAYING, Office
from .recording import recordings_with, wait_for_enrolment

pytestmark = [pytest.mark.root, pytest.mark.needs("nft"), recordings_with("office")]


@pytest.fixture
def facts(recording):
    return recording["office"]


@pytest.fixture
def world(site, facts):
    return Office(site.programs, site.children)


def test_lan_hosts_continue(world, facts):
    # The worker starts first, so that no server can have told it the list.
    world["w1"].start()
    world.wait("w1 has the list", lambda: LISTED in [row["destination"] for row in world["w1"].routes()])
    leaked = count_packets("router", "prerouting", f"ip daddr {NAS}")
    for place in "w1", "pod":
        assert not ask(place, NAS, TRANSFER_PORT, timeout=1).startswith("nas")
    assert leaked() == 0, "a listed port takes the default route until a server answers"

    for name in STAYING:
        world[name].start()
    world.check_nas(*STAYING)
    assert world.node("w1") == facts["address"]


def test_the_removed_controller_stays_removed(world, facts):
    # Each side starts alone, so that it cannot have learned of the removal from the other.
    world[REMOVED].start()
    world.wait(f"{REMOVED} knows that it is removed", lambda: world[REMOVED].status().get("removed"))
    world[REMOVED].stop()
    assert PUBLIC[REMOVED] in world["w1"].configuration.read_text()
    for name in (*STAYING, "w1"):
        world[name].start()
    wait_for_enrolment(world["c3"], facts["enrolment"])
    world.wait("c3 has a leader", lambda: world["c3"].status()["leader"])
    world[REMOVED].start()
    world.check_removal()
    # That release did not rotate the secret.
    assert "the cluster secret is replaced" in world.must("c2", "remove", REMOVED, "--yes")
    assert not world["c2"].ctl("remove", REMOVED)["changed"]

    world.must(REMOVED, "leave", "--force")
    world[REMOVED].stop()
    world.add_controller(REMOVED, world["c2"].invite("--controller"))
    world.wait("its name votes again", lambda: world["c3"].status()["voters"] == [REMOVED, *STAYING])
    world.wait_until_connected("w1", REMOVED)


def test_backup_is_restored_with_the_list(world, facts):
    for name in STAYING:
        shutil.rmtree(world[name].root)
    (world["w1"].state / "node-network.json").unlink()
    # `restore` waits for the worker to return.
    world["w1"].start()
    world.restore("c2", BACKUP)
    wait_for_enrolment(world["c2"], facts["enrolment"])
    world.check_nas("c2")
    assert world.node("w1") == facts["address"]
