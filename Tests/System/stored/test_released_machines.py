"""Starts the daemons and repeats the setup commands on each recording."""

import json
import shutil

import pytest
from tunnelkit.network import LOOPBACK, is_listening

from support import GOLDEN
from support.processes import attempt

from .site import (
    FIXED,
    FIXED_PORT,
    MACHINES,
    RECORDED_AT,
    dynamic_port,
    enrolment,
    etcd,
    listening_at,
    to_base64,
    transfer_enrolment,
)

pytestmark = pytest.mark.root


@pytest.fixture(params=sorted(GOLDEN.glob("*/machines")), ids=lambda path: path.parent.name)
def recording(request, site, set_clock):
    """Restores the machines' files, and returns the facts that were recorded with them."""
    facts = json.loads((request.param / "facts.json").read_text())
    for name, mode in facts["modes"].items():
        if name.endswith("/"):
            (MACHINES / name).mkdir()
        else:
            shutil.copyfile(request.param / name, MACHINES / name)
        (MACHINES / name).chmod(int(mode, 8))
    site.commands = facts["commands"]
    set_clock(RECORDED_AT + 600)
    return facts


def is_offline_node(server):
    """A server that had forgotten that the Node is tunnelled would dial it directly."""
    return any(row["destination"] == "node" and row["state"] == "offline" for row in server.ctl("routes"))


def wait_for_enrolment(server, released):
    """Later versions may add keys."""
    def is_kept():
        present = enrolment(server)
        return all(
            len(present[kind]) == len(released[kind])
            and all(any(row.items() <= other.items() for other in present[kind]) for row in released[kind])
            for kind in ("workers", "invitations"))

    server.wait(f"{server.name} lists {released}", is_kept)


def repeat_setup(site, machine):
    """The command recognises the files as its own, and keeps the credential."""
    secrets = {file: file.read_bytes() for file in (machine.root / "etc/gotunnel/secrets").iterdir()}
    answer = machine.setup_command(*site.commands[machine.name], "--name", machine.name)
    assert answer["running"], f"{machine.name} does not run: {answer}"
    assert all(file.read_bytes() == content for file, content in secrets.items()), f"{machine.name} has other secrets"


def leave(worker, keeping):
    """The checksum in the setup record tells whether the configuration was edited, and so has to be kept."""
    worker.setup_command("leave")
    files = [path.name for path in (worker.root / "etc").rglob("*") if path.is_file()]
    assert files == keeping, worker.name


def test_cluster_continues(site, recording):
    c1, c2, facts = site.c1, site.c2, recording["embedded"]
    site.start_apiserver()
    # Alone, so that it cannot have learned anything from its peer.
    c1.start()
    wait_for_enrolment(c1, facts["enrolment"])
    c1.wait("the Node is still tunnelled", lambda: is_offline_node(c1))
    c1.wait("the dynamic port is open", lambda: is_listening(facts["dynamic_port"], "127.0.0.2"))
    c2.start()
    wait_for_enrolment(c2, facts["enrolment"])
    c1.wait("the voters elect a leader", lambda: c1.ctl("status")["leader"] and c2.ctl("status")["leader"])

    edge = site.machine("edge-1")
    edge.setup_command("join", facts["worker_invitation"], "--name", edge.name)
    # One interception for each network namespace.
    edge.configuration.write_text(edge.configuration.read_text().replace("kubernetes: {}", f"exposures: [{FIXED}]"))
    edge.start()
    edge.wait("the fixed port is reserved", lambda: "reserved for client exposer" in site.children.log_tail(edge.name, 100))
    edge.stop()

    for worker in site.proxied, site.exposer, site.node:
        worker.start()
        worker.wait(f"{worker.name} is admitted", worker.admin.is_ready)
    assert dynamic_port(c2, site.exposer) == facts["dynamic_port"]
    for port in FIXED_PORT, facts["dynamic_port"]:
        site.ssh.connect_through(LOOPBACK, port).close()
    refused = attempt(site.programs / "gotunnel-client", "--config", site.revoked.configuration, timeout=60)
    assert refused.returncode == 77, refused.stderr
    leave(site.revoked, keeping=[])

    for machine in c1, c2, site.proxied, site.exposer, site.node:
        repeat_setup(site, machine)
    site.machine("c3", "server").setup_command("join", facts["controller_invitation"], "--name", "c3", *listening_at(17004))
    leave(site.exposer, keeping=["client.yaml.saved"])
    site.exposer.stop()


def test_export_is_imported(site, recording):
    """A new cluster at the address of c1 admits its workers."""
    fresh = site.machine("fresh", "server")
    fresh.set_up("init", *listening_at(17001))
    transfer_enrolment(fresh, "import")
    names = [worker["name"] for worker in enrolment(fresh)["workers"]]
    assert names == [worker["name"] for worker in recording["embedded"]["enrolment"]["workers"]]
    site.exposer.start()
    site.exposer.wait("an imported worker is admitted", site.exposer.admin.is_ready)


@pytest.mark.parametrize("has_state_directory", [True, False], ids=["with-state", "only-etcd"])
def test_etcd_cluster_continues(site, recording, has_state_directory):
    facts = recording["etcd"]
    if not has_state_directory:
        shutil.rmtree(site.e1.state)
    site.start_etcd()
    for key, value in facts["keys"].items():
        etcd("put", {"key": to_base64(key), "value": value})
    site.e1.start()
    wait_for_enrolment(site.e1, facts["enrolment"])
    site.e1.wait("e1 leads", lambda: site.e1.ctl("status")["leader"])
    site.e1.wait("the dynamic port is open", lambda: is_listening(facts["dynamic_port"]))
    site.e1_worker.start()
    assert dynamic_port(site.e1, site.e1_worker) == facts["dynamic_port"]
    site.ssh.connect_through(LOOPBACK, facts["dynamic_port"]).close()
    site.machine("edge-1").set_up("join", facts["worker_invitation"])
    repeat_setup(site, site.e1)
