"""The faults of the chaos harness, and the rows of the troubleshooting tables, that concern servers."""

import os
import re
import resource
import shutil
import signal
import subprocess

import pytest
from tunnelkit.admin import make_token
from tunnelkit.commands import attempt, run, wait_for
from tunnelkit.network import LOOPBACK, free_ports

from support import ROOT

from .clinic import Clinic

pytestmark = pytest.mark.root


def test_killed_server(clinic):
    clinic.children.kill("c3")
    clinic.finding(clinic.c1, "warning quorum", "2 of 3", "bring back c3")
    clinic.finding(clinic.w1, "port", "start gotunnel-server there")
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


def test_lost_quorum(clinic):
    clinic.children.kill("c2")
    clinic.children.kill("c3")
    clinic.finding(clinic.c1, "fault quorum", "bring back c2, c3")
    clinic.start_as_told(clinic.c2)
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


@pytest.mark.parametrize("asked", ["c1", "c3"])
def test_lost_disk(clinic, asked):
    clinic.children.kill("c3")
    shutil.rmtree(clinic.c3.state)
    clinic.c3.start()
    machine = getattr(clinic, asked)
    clinic.finding(machine, "warning quorum", "2 of 3")
    clinic.follow(machine, clinic.finding(machine, "warning quorum", "cluster add c3"))
    clinic.assert_healthy()


def test_server_that_is_gone_for_good(clinic):
    """The first one, which the others' files list. Nobody asks for it afterwards, also after a restart."""
    clinic.children.kill("c1")
    clinic.follow(clinic.c2, clinic.finding(clinic.c2, "warning quorum", "gotunnelctl remove c1"), "--yes")
    clinic.controllers.remove(clinic.c1)
    clinic.machines.remove(clinic.c1)
    clinic.finding(clinic.c2, "warning quorum", "add a third server")
    clinic.machines.append(clinic.controller("c4"))
    clinic.assert_healthy()
    clinic.c2.stop()
    assert [line.split()[1] for line in clinic.doctor(clinic.c2)] == ["daemon"]
    clinic.start_as_told(clinic.c2)
    clinic.assert_healthy()


def test_server_that_has_moved(clinic):
    clinic.c1.stop()
    clinic.c1.ctl("readdress", "--advertise", f"{LOOPBACK}:{free_ports(1)[0]}")
    clinic.c1.start()
    clinic.assert_healthy()


def test_hung_server(clinic):
    clinic.children.process("c3").send_signal(signal.SIGSTOP)
    clinic.finding(clinic.c1, "fault port", "hung")
    clinic.finding(clinic.c3, "fault daemon", "restart it")
    clinic.children.kill("c3")
    clinic.c3.start()
    clinic.assert_healthy()


@pytest.mark.parametrize("part", ["loop", "control"])
def test_hung_thread(clinic, part):
    run("curl", "--silent", "--fail", "--request", "POST", "--unix-socket", clinic.c3.admin.path,
        f"http://localhost/v1/faults/block-{part}")
    clinic.finding(clinic.c3, "fault daemon", "restart it")
    clinic.children.kill("c3")
    clinic.c3.start()
    clinic.assert_healthy()


@pytest.mark.needs("cc")
@pytest.mark.parametrize(("rate", "direction"), [(1.2, "ahead of"), (0.8, "behind")])
def test_clock_rate(clinic, rate, direction):
    source, library = clinic.directory / "clock.c", clinic.directory / "clock.so"
    source.write_text(re.findall(r'(?s)#"""(.*)"""#', (ROOT / "chaos/Sources/TestKit/Faults/ClockLibrary.swift").read_text())[0])
    run("cc", "-O1", "-shared", "-fPIC", "-o", library, source)
    clinic.c3.stop()
    clinic.c3.launcher = ["env", f"LD_PRELOAD={library}", f"GOTUNNEL_CHAOS_CLOCK_RATE={rate}"]
    clinic.c3.start()
    clinic.c3.launcher = []
    for machine in (clinic.c1, clinic.w1):
        clinic.finding(machine, f"clock {LOOPBACK}:{clinic.ports['c3']}", direction, "enable NTP")
    clinic.assert_only("enable NTP", "no leader, although")
    clinic.c3.stop()
    clinic.c3.start()
    clinic.assert_healthy()


def test_maintenance_leaves_nothing_to_report(clinic):
    for command in (["upgrade"], ["evict", "w1"], ["cluster", "transfer"], ["cluster", "rotate-secret"]):
        wait_for("w1 has its links", lambda: clinic.w1.ctl("status")["sessions"]["linked"] == 3)
        clinic.run(clinic.c2, *command)
        clinic.assert_healthy()


def test_drained_server(clinic):
    clinic.run(clinic.c2, "drain")
    clinic.follow(clinic.c2, clinic.finding(clinic.c2, "warning daemon", "draining"))
    clinic.assert_healthy()


@pytest.mark.needs("nft")
def test_firewall(clinic):
    port = clinic.ports["c3"]
    run("nft", f"""add table ip test; add chain ip test in {{ type filter hook input priority 0; }}
        add rule ip test in tcp dport {port} drop""")
    for machine in (clinic.c1, clinic.w1):
        clinic.finding(machine, "port", f'the rule "tcp dport {port} drop" in the chain in of the nftables table ip test')
    run("nft", f"insert rule ip test in tcp dport {port} accept")
    clinic.assert_healthy()


def test_few_file_descriptors(clinic):
    pid = clinic.children.process("c2").pid
    limits = resource.prlimit(pid, resource.RLIMIT_NOFILE)
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (len(os.listdir(f"/proc/{pid}/fd")) + 24, limits[1]))
    clinic.finding(clinic.c2, "fault limits", "raise LimitNOFILE")
    resource.prlimit(pid, resource.RLIMIT_NOFILE, limits)
    clinic.assert_healthy()


def test_full_disk(clinic):
    state, saved = clinic.c2.state, clinic.directory / "saved"
    clinic.c2.stop()
    shutil.copytree(state, saved)
    run("mount", "-t", "tmpfs", "-o", "size=4m,mode=700", "tmpfs", state)
    try:
        shutil.copytree(saved, state, dirs_exist_ok=True)
        clinic.c2.start()
        with pytest.raises(OSError, match="No space left"):
            (state / "filler").write_bytes(bytes(8 << 20))
        clinic.finding(clinic.c2, "fault limits", "free some space")
        (state / "filler").unlink()
        clinic.assert_healthy()
    finally:
        run("umount", "--lazy", state)


def test_other_cluster_secret(clinic):
    secret = clinic.c3.configuration.parent / "secrets/cluster-secret"
    original = secret.read_text()
    clinic.c3.stop()
    secret.write_text(run(clinic.programs / "gotunnelctl", "token", "new"))
    clinic.c3.start()
    clinic.finding(clinic.c3, "identity", "secret")
    secret.write_text(original)
    clinic.run(clinic.c3, "reload")
    clinic.assert_healthy()


def test_damaged_state_file(clinic):
    clinic.c3.stop()
    state = clinic.c3.state / "cluster.state"
    state.write_bytes(state.read_bytes()[:20])
    clinic.finding(clinic.c3, "fault configuration", str(state), "away")
    state.rename(clinic.directory / "damaged")
    clinic.start_as_told(clinic.c3)
    clinic.follow(clinic.c3, clinic.finding(clinic.c3, "warning quorum", "cluster add c3"))
    clinic.assert_healthy()


def test_state_file_that_others_can_read(clinic):
    clinic.c3.stop()
    state = clinic.c3.state / "cluster.state"
    state.chmod(0o644)
    clinic.finding(clinic.c3, "fault configuration", str(state), "chmod 600")
    state.chmod(0o600)
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


def failed_start(machine):
    result = attempt(machine.programs / "gotunnel-server", "--config", machine.configuration)
    return result.returncode, result.stdout + result.stderr


def test_state_file_of_another_version(clinic):
    clinic.c3.stop()
    state = clinic.c3.state / "cluster.state"
    original = state.read_bytes()
    state.write_bytes(re.sub(rb"\d\n", b"9\n", original, count=1))
    clinic.finding(clinic.c3, "fault configuration", "written by another version", "start the version that wrote it")
    assert failed_start(clinic.c3)[0] == 78
    # In place of that version, a file that this one can read.
    state.write_bytes(original)
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


@pytest.mark.parametrize("keeps_the_new_name", [False, True])
def test_renamed_server(clinic, keeps_the_new_name):
    clinic.c3.stop()
    renaming = clinic.c3.drop_in("name: c4")
    finding = clinic.finding(clinic.c3, "fault configuration", "set server.name to c3 again", "move this file away")
    assert failed_start(clinic.c3)[0] == 78
    (clinic.c3.state / "cluster.state" if keeps_the_new_name else renaming).unlink()
    clinic.start_as_told(clinic.c3)
    if keeps_the_new_name:
        wait_for("c1 sees c4", lambda: "c4" in clinic.run(clinic.c1, "peers"))
        remove, add = re.findall(r"gotunnelctl (cluster \w+ \w+)", finding)
        for command in (remove, remove, add):
            clinic.run(clinic.c1, *command.split())
    clinic.assert_healthy()


def test_state_that_cannot_be_written(clinic):
    clinic.c3.stop()
    run("mount", "--bind", "--read-only", clinic.c3.state, clinic.c3.state)
    try:
        clinic.finding(clinic.c3, "fault configuration", str(clinic.c3.state), "ead-only")
        assert failed_start(clinic.c3)[0] == 69
    finally:
        run("umount", clinic.c3.state)
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


def test_state_that_another_process_uses(clinic):
    """doctor knows only that the server does not run. The start that it asks for names the cause."""
    clinic.c3.stop()
    other = clinic.c3.configuration.with_name("other.yaml")
    other.write_text(clinic.c3.configuration.read_text().replace("server.sock", "other.sock"))
    clinic.children.start("other", [clinic.programs / "gotunnel-server", "--config", other])
    wait_for("the other process runs", clinic.c3.admin.path.with_name("other.sock").exists)
    clinic.finding(clinic.c3, "fault daemon", "not running")
    code, output = failed_start(clinic.c3)
    assert (code, "another process uses" in output) == (75, True), output
    clinic.children.stop("other")
    clinic.start_as_told(clinic.c3)
    clinic.assert_healthy()


@pytest.mark.usefixtures("network")
@pytest.mark.parametrize("mistake", ["absent", "lists-differ", "spelling"])
def test_cluster_that_has_not_formed(directory, programs, children, mistake):
    clinic = Clinic(directory, programs, children)
    clinic.machines = c1, _, c3 = [clinic.machine(name, "server") for name in ("c1", "c2", "c3")]
    addresses = dict(zip(("c1", "c2", "c3"), (f"{LOOPBACK}:{port}" for port in free_ports(3)), strict=True))
    secret, peers = make_token(programs, directory / "secret"), list(addresses.values())

    def configure(machine, peers=peers, host=LOOPBACK):
        machine.configuration.parent.mkdir(parents=True, exist_ok=True)
        address = addresses[machine.name]
        machine.configuration.write_text(f"""server: {{name: {machine.name}, addr: "{address}", tokens: [],
            state_dir: {machine.state}, admin: {{socket: {machine.admin.path}}},
            cluster: {{peers: {peers}, advertise: "{address.replace(LOOPBACK, host)}", secret_file: {secret}}}}}""")

    for machine in clinic.machines:
        configure(machine)
    configure(c3, **{"lists-differ": {"peers": peers[1:]}, "spelling": {"host": "localhost"}}.get(mistake, {}))
    for machine in clinic.machines[:2 if mistake == "absent" else 3]:
        machine.start()
    if mistake == "absent":
        clinic.finding(c1, "fault quorum", "has not formed", f"it waits for {addresses['c3']}")
    else:
        clinic.finding(c1, "fault quorum", "has not formed", "the same cluster.peers, and spell each cluster.advertise")
        c3.stop()
        configure(c3)
    clinic.start_as_told(c3)
    clinic.assert_healthy()


def test_copy_of_another_servers_state(clinic):
    clinic.c3.stop()
    shutil.rmtree(clinic.c3.state)
    shutil.copytree(clinic.c2.state, clinic.c3.state)
    clinic.finding(clinic.c3, "fault configuration", "cluster.state", "away")
    clinic.c3.state.rename(clinic.directory / "copy")
    clinic.start_as_told(clinic.c3)
    clinic.follow(clinic.c3, clinic.finding(clinic.c3, "warning quorum", "cluster add c3"))
    clinic.assert_healthy()


def test_two_servers_with_one_name(clinic):
    clinic.c3.stop()
    shutil.rmtree(clinic.c3.state)
    wrong = clinic.c3.drop_in("name: c2")
    clinic.c3.start()
    clinic.finding(clinic.c1, "fault identity", "also called c2", "its own name")
    clinic.c3.stop()
    wrong.unlink()
    clinic.finding(clinic.c3, "fault configuration", "cluster.state", "away")
    (clinic.c3.state / "cluster.state").unlink()
    clinic.start_as_told(clinic.c3)
    clinic.follow(clinic.c3, clinic.finding(clinic.c3, "warning quorum", "cluster add c3"))
    clinic.assert_healthy()


def test_server_of_another_cluster(clinic):
    clinic.children.stop_together(["c1", "c2", "c3"])
    shutil.rmtree(clinic.c3.state)
    clinic.c3.start()
    clinic.run(clinic.c3, "cluster", "init")
    clinic.c1.start()
    clinic.c2.start()
    clinic.finding(clinic.c1, "fault identity", "c3 belongs to cluster", "empty state directory")
    clinic.c3.stop()
    shutil.rmtree(clinic.c3.state)
    clinic.c3.start()
    clinic.follow(clinic.c1, clinic.finding(clinic.c1, "warning quorum", "cluster add c3"))
    clinic.assert_healthy()


def test_policies_that_differ(clinic):
    keys = 'clients: {"w*": {}}'
    clinic.c2.drop_in(keys)
    clinic.run(clinic.c2, "reload")
    clinic.finding(clinic.c1, "warning policy", "make the files agree and reload")
    for machine in (clinic.c1, clinic.c3):
        machine.drop_in(keys)
        clinic.run(machine, "reload")
    clinic.assert_healthy()


def test_concurrent_commands_name_the_missing_leader(clinic):
    clinic.children.stop_together(["c2", "c3"])
    clinic.finding(clinic.c1, "fault quorum")
    commands = [subprocess.Popen(clinic.command(clinic.c1, "invite", name), stderr=subprocess.PIPE, text=True) for name in "abc"]
    for command in commands:
        assert "no leader" in command.communicate(timeout=60)[1]
        assert command.returncode == 75
