"""Sets the machines up with a release, and records them."""

import base64
import json
import shutil
from hashlib import sha256
from pathlib import Path

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import run
from tunnelkit.network import LOOPBACK, make_certificate

from clusters.office import INTERNAL, NAS, PUBLIC, allow, set_up
from support import GOLDEN, ROOT
from support.processes import version_of

from . import cloud, office, restored
from .dual_stack import ALLOWED_PORT, BACKUP, LATE, MEMBERS, DualStack
from .recording import (
    API_PORT,
    CHECKED_AT,
    DYNAMIC,
    ETCD_PORT,
    FIXED,
    FORWARD_PORT,
    MACHINES,
    NODE,
    NODE_LAN,
    PATHS,
    PROXY_PORT,
    RECORDED_AT,
    SSH_PORT,
    UDP,
    dynamic_port,
    enrolment,
    etcd,
    listening_at,
    node_address,
    text_of,
    to_base64,
    transfer_enrolment,
    wait_for_enrolment,
)
from .worker_kinds import CONTROLLERS, EPHEMERAL, LATE_DIALLED, NEIGHBOUR, NODES, WORKERS, WorkerKinds

pytestmark = [pytest.mark.recorder, pytest.mark.root]


def write_kubeconfig(server):
    kubeconfig = server.root / "etc/gotunnel/secrets/kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(kubeapi.kubeconfig(API_PORT, MACHINES / "api.crt", {"token": "token"}))


def record_cluster(site):
    c1 = site.c1
    site.set_up(c1, "init", *listening_at(17001))
    site.set_up(site.proxied, "join", c1.invite("proxied"), "--proxy", f"socks5://user:password@{LOOPBACK}:{PROXY_PORT}")
    for worker in site.exposer, site.revoked:
        site.set_up(worker, "join", c1.invite(worker.name))
    site.revoked.stop()
    c1.ctl("revoke", "revoked")

    # Machines that join a server with a kubeconfig are set up for Kubernetes.
    make_certificate(MACHINES, "api")
    # A new worker is refused the name of an existing Node.
    api = site.start_apiserver(nodes=())
    write_kubeconfig(c1)
    c1.configuration.write_text(c1.configuration.read_text().replace("bind: 127.0.0.1", "bind: 127.0.0.2"))
    c1.configure("kubernetes: {kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig}")
    c1.wait("c1 leads again", lambda: c1.ctl("status")["leader"])
    site.set_up(site.c2, "join", c1.invite("--controller"), *listening_at(17002))
    site.set_up(site.node, "join", c1.invite("node"))
    api.put(kubeapi.NODES, NODE)
    site.exposer.configure(f"exposures: [{DYNAMIC}, {FIXED}, {UDP}]")
    facts = {
        "dynamic_port": dynamic_port(c1, site.exposer),
        "worker_invitation": c1.invite("edge-*", "--uses", "2"),
        "controller_invitation": c1.invite("--controller"),
        "enrolment": enrolment(c1),
    }
    transfer_enrolment(c1, "export")
    for server in c1, site.c2:
        for file in "port-reservations.json", "tunnelled-nodes.json":
            server.wait(f"{server.name} has written {file}", (server.state / file).exists)
    return facts


def record_etcd(site):
    site.start_etcd()
    site.set_up(site.e1, "init", *listening_at(17003), "--engine", "etcd", "--etcd-endpoints", f"http://{LOOPBACK}:{ETCD_PORT}")
    site.set_up(site.e1_worker, "join", site.e1.invite("e1-worker"))
    site.e1_worker.configure(f"exposures: [{DYNAMIC}]")
    facts = {
        "dynamic_port": dynamic_port(site.e1, site.e1_worker),
        "worker_invitation": site.e1.invite("edge-*"),
        "enrolment": enrolment(site.e1),
    }
    # Without the leader's key, which ends with its lease.
    rows = etcd("range", {"key": to_base64("/gotunnel/"), "range_end": to_base64("/gotunnel0")})["kvs"]
    return facts | {"keys": {base64.b64decode(row["key"]).decode(): row["value"] for row in rows if "lease" not in row}}


def record_node_network(site):
    """Also cluster settings, drop-ins, a rotated secret, the workers' history, and on n2 a journal."""
    n1, n2, worker = site.n1, site.n2, site.n_worker
    site.connect_nodes()
    site.set_up(n1, "init", "--advertise", NODE_LAN["n1"])
    write_kubeconfig(n1)
    n1.configure("kubernetes: {kubeconfig: $CREDENTIALS_DIRECTORY/secret_kubeconfig, node_network: true}")
    node_address(n1)
    site.set_up(n2, "join", n1.invite("--controller"), "--advertise", NODE_LAN["n2"])
    # Enough for a journal, which then holds the worker's enrolment and address.
    unused = [f"unused-{n:050}" for n in range(190)]
    services = [f'  {name}: {{targets: ["{LOOPBACK}:{SSH_PORT}"]}}\n' for name in ["ssh", *unused]]
    policies = [f"  {name}: {{services: [ssh]}}\n" for name in unused]
    policies.append('  n-worker: {services: ["*"], exposures: ["*"]}\n')
    settings = MACHINES.with_name("settings.yaml")
    settings.write_text("".join(["services:\n", *services, "clients:\n", *policies]))
    text_of(n1, "settings", "apply", settings)
    site.set_up(worker, "join", n1.invite(worker.name))
    text_of(worker, "forward", str(FORWARD_PORT), "ssh")
    text_of(n1, "cluster", "rotate-secret")
    facts = {
        "addresses": {machine.name: node_address(machine) for machine in (n1, n2, worker)},
        "settings_digest": sha256(text_of(n1, "settings", "show").encode()).hexdigest(),
        "enrolment": enrolment(n1),
    }
    transfer_enrolment(n1, "export", "node-export.json")
    worker.stop()
    # A server that stops replaces its journal with a snapshot.
    site.children.kill(n2.name)
    n1.stop()
    assert (n2.state / "cluster.state").read_bytes().startswith(b"gotunnel cluster state 3\n")
    for file in "workers.history", "peers.json", "peer.key", "cluster-secrets.json", "node-network.json":
        assert (n1.state / file).exists()
    return facts


def record_worker_kinds(site):
    world = WorkerKinds(site.programs, PATHS, site.children)
    commands = world.set_up()
    world.check_workers()
    c1 = world["c1"]
    facts = {
        "commands": commands,
        "addresses": {name: world.node(name) for name in NODES},
        "dial_invitation": c1.invite(LATE_DIALLED, "--dial", world.addresses[LATE_DIALLED]),
        "enrolment": enrolment(c1),
    }
    wait_for_enrolment(world["c2"], facts["enrolment"])
    transfer_enrolment(c1, "export", "paths/export.json")
    # The servers first, or they would revoke the ephemeral worker.
    site.children.stop_together(list(CONTROLLERS))
    site.children.stop_together(list(WORKERS))
    for name in NEIGHBOUR, EPHEMERAL:
        assert (world[name].state / "direct-links.json").exists()
    remove_stand_ins(world)
    return facts


def record_dual_stack(site):
    """The backup has `pod_ports` on, as `init` leaves it. The settings turn it off afterwards, so both forms are stored."""
    world = DualStack(site.programs, site.children)
    world.set_up()
    c1 = world["c1"]
    world.check_paths()
    world.start_pod()
    world.wait_until_host_port_is_open()
    facts = {
        "cluster": c1.ctl("status")["cluster"],
        "addresses": world.node_addresses(),
        "listeners": world.listeners(),
        "worker_invitation": c1.invite(LATE),
        "enrolment": enrolment(c1),
    }
    world.must("c1", "backup", BACKUP)
    world.set_settings(f"kubernetes: {{allow_ports: [{ALLOWED_PORT}], pod_ports: false}}")
    world.wait("the hostPort is closed", world.is_host_port_closed)
    site.children.stop_together(list(MEMBERS))
    remove_stand_ins(world)
    return facts


def record_office(site):
    world = office.Office(site.programs, site.children)
    set_up(world, *INTERNAL, peers=PUBLIC)
    allow(world)
    world.must("c2", "remove", office.REMOVED, "--yes")
    world.check_removal()
    world.check_nas(*office.STAYING)
    world.wait("w1 has a gateway that stays", lambda: world.gateway() in office.STAYING)
    facts = {"address": world.node("w1"), "enrolment": enrolment(world["c2"])}
    world.must("c2", "backup", office.BACKUP)
    site.children.stop_together(["w1", *INTERNAL])
    stored = json.loads((world["w1"].state / "node-network.json").read_text())
    assert [host["range"] for host in stored["lanHosts"]] == [f"{NAS}/32"]
    assert stored["gateway"] in office.STAYING
    remove_stand_ins(world)
    return facts


def record_restored(site):
    """Only one controller runs at a time after the backup, so no restore sees another controller."""
    world = restored.Restored(site.programs, site.children)
    world.init(*restored.CONTROLLERS)
    world.join("w1")
    world.wait_for_links("w1", len(restored.CONTROLLERS))
    first = world[restored.ON_EMPTY_MACHINE]
    facts = {"cluster": first.ctl("status")["cluster"], "enrolment_before": enrolment(first)}
    for name in restored.CONTROLLERS:
        wait_for_enrolment(world[name], facts["enrolment_before"])
    world.must(first.name, "backup", restored.BACKUP)
    site.children.stop_together(list(restored.CONTROLLERS))

    world.restore(restored.IN_PLACE, restored.BACKUP)
    world[restored.IN_PLACE].stop()
    shutil.rmtree(first.root)
    world.restore(first.name, restored.BACKUP)
    world.join(restored.LATER)
    world.wait_until_connected(first.name, restored.LATER)
    facts |= {"term": first.ctl("status")["term"], "enrolment_after": enrolment(first)}
    site.children.stop_together([first.name, "w1", restored.LATER])
    for name, start in (first.name, "nothing"), (restored.IN_PLACE, "state"):
        assert json.loads(world.journal(name).read_text())["start"] == start
    remove_stand_ins(world)
    return facts


def record_cloud(site):
    world = cloud.Cloud(site.programs, site.children)
    world.set_up()
    world.wait_until_listed_host_answers()
    world.wait("w1 has stored its pods' range", lambda: world.stored("w1")["podCIDRs"] == [cloud.POD_RANGE])

    world.put_node(cloud.STRAY_NODE, cloud.HOME_ADDRESS)
    learned = {"neighbours": [cloud.INTERNAL["c2"]], "strayNodes": {cloud.HOME_ADDRESS: "w1"}}
    world.wait(f"c1 has stored {learned}", lambda: learned.items() <= world.stored("c1").items())
    site.children.stop_together(["w1", *cloud.INTERNAL])
    assert world.agent_drop_in.exists()
    world.installed_program.unlink()
    remove_stand_ins(world)


def remove_stand_ins(world):
    """Each test makes them again. The next world needs the names of the namespaces."""
    for file in "hosts", "kubectl", "admin.yaml", "settings.yaml":
        (world.directory / file).unlink(missing_ok=True)
    world.remove()


def test_record(site, set_clock):
    set_clock(RECORDED_AT)
    facts = {"embedded": record_cluster(site)}
    site.children.stop_together(["proxied", "exposer", "node", "c1", "c2"])
    facts["etcd"] = record_etcd(site)
    facts["nodes"] = record_node_network(site)
    facts["paths"] = record_worker_kinds(site)
    facts["dual_stack"] = record_dual_stack(site)
    facts["office"] = record_office(site)
    facts["restored"] = record_restored(site)
    record_cloud(site)
    site.children.stop_all()
    assert int(run("date", "+%s")) < CHECKED_AT, "the tests would start before the recording has ended"
    # git keeps neither modes nor empty directories.
    paths = sorted(path for path in MACHINES.rglob("*") if not path.is_socket())
    modes = {f"{path.relative_to(MACHINES)}{'/' * path.is_dir()}": f"{path.stat().st_mode & 0o777:o}" for path in paths}
    facts |= {"commands": site.commands, "modes": modes}
    target = GOLDEN / version_of(site.programs) / "machines"
    shutil.rmtree(target, ignore_errors=True)
    for path in filter(Path.is_file, paths):
        copy = target / path.relative_to(MACHINES)
        copy.parent.mkdir(parents=True, exist_ok=True)
        content = path.read_bytes()
        assert not any(bytes(own) in content for own in (site.programs, ROOT)), f"{path} names a directory of this machine"
        copy.write_bytes(content)
    (target / "facts.json").write_text(json.dumps(facts, indent=1) + "\n")
