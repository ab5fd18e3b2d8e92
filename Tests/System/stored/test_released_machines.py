"""Starts the daemons and repeats the setup commands on each recording."""

import json
import shutil
from hashlib import sha256

import pytest
from tunnelkit import hosts
from tunnelkit.commands import attempt, wait_for
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import LOOPBACK, is_listening

from .recording import (
    FIXED,
    FIXED_PORT,
    FORWARD_PORT,
    dynamic_port,
    enrolment,
    etcd,
    listening_at,
    node_address,
    recordings_with,
    text_of,
    to_base64,
    transfer_enrolment,
    wait_for_enrolment,
)

pytestmark = pytest.mark.root

with_node_network = recordings_with("n1")


def is_offline_node(server):
    """A server that had forgotten that the Node is tunnelled would dial it directly."""
    return any(row["destination"] == "node" and row["state"] == "offline" for row in server.ctl("routes"))


def repeat_setup(site, machine):
    """The command recognises the files as its own, and keeps the credential."""
    secrets = {file: file.read_bytes() for file in (machine.root / "etc/gotunnel/secrets").iterdir()}
    answer = machine.ctl(*site.commands[machine.name], "--name", machine.name)
    assert answer["running"], f"{machine.name} does not run: {answer}"
    assert all(file.read_bytes() == content for file, content in secrets.items()), f"{machine.name} has other secrets"


def leave(worker, keeping):
    """The checksum in the setup record tells whether the configuration was edited, and so has to be kept."""
    worker.ctl("leave")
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
    edge.ctl("join", facts["worker_invitation"], "--name", edge.name)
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
    site.machine("c3", "server").ctl("join", facts["controller_invitation"], "--name", "c3", *listening_at(17004))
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


def assert_knows_nodes(server, facts):
    wait_for_enrolment(server, facts["enrolment"])
    route = (facts["addresses"]["n-worker"], "client n-worker")
    server.wait(f"{server.name} has {route}", lambda: route in [(row["destination"], row["via"]) for row in server.ctl("routes")])
    assert sha256(text_of(server, "settings", "show").encode()).hexdigest() == facts["settings_digest"]


@with_node_network
def test_node_network_continues(site, recording):
    n1, n2, worker, facts = site.n1, site.n2, site.n_worker, recording["nodes"]
    site.connect_nodes()
    # Each alone, so that it cannot have learned anything from the others. n2 has a journal, and n1 a snapshot.
    for machine in worker, n2, n1:
        machine.start()
        assert node_address(machine) == facts["addresses"][machine.name]
        if machine != worker:
            assert_knows_nodes(machine, facts)
        if machine != n1:
            machine.stop()
    (history,) = n1.admin.get_json("/v1/workers")
    assert history["last_seen"].startswith("2026-01-01T00:0")

    # With the rotated secret as its configured one, n2 links only if n1 has read that secret from its state.
    rotation = n2.state / "cluster-secrets.json"
    (n2.root / "etc/gotunnel/secrets/cluster-secret").write_text(json.loads(rotation.read_text())["current"]["secrets"][0])
    n2.start()
    n1.wait("the servers are linked", lambda: [peer["state"] for peer in n1.ctl("status")["peers"]] == ["alive"])
    worker.start()
    hosts.serve(worker.name, 10250)
    for server in n1, n2:
        answer = f"{worker.name} {facts['addresses'][server.name]}"
        wait_for(answer, lambda s=server, a=answer: hosts.ask(s.name, facts["addresses"][worker.name], 10250, timeout=1) == a)
    with network_namespace(worker.name):
        site.ssh.connect_through(LOOPBACK, FORWARD_PORT).close()
    repeat_setup(site, worker)
    assert ":17100" not in hosts.run(worker.name, "ss -Hltn"), "an upgrade opens no port"


@with_node_network
def test_export_with_addresses_and_settings_is_imported(site, recording):
    site.connect_nodes()
    shutil.rmtree(site.n1.state)
    site.n1.start()
    text_of(site.n1, "cluster", "init")
    node_address(site.n1)
    transfer_enrolment(site.n1, "import", "node-export.json")
    assert_knows_nodes(site.n1, recording["nodes"])
