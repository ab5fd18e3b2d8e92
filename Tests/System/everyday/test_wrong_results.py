"""Under default settings, nothing looks complete or healthy that is not, and nothing that works is closed."""

import os
import shutil
import signal
import socket
import time
from pathlib import Path

import pytest
from tunnelkit.commands import TIMEOUT, attempt, run, wait_for
from tunnelkit.network import LOOPBACK, free_ports

from support.enrolled import LoopbackCluster


@pytest.fixture
def pair(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    site.controller("c1")
    return site


def accept_caller(listener):
    """A health check sends nothing."""
    listener.settimeout(TIMEOUT)
    while not (connection := listener.accept()[0]).recv(1):
        connection.close()
    connection.settimeout(TIMEOUT)
    return connection


@pytest.mark.parametrize("killed", ["w1", "c1"])
def test_a_killed_daemon_resets_both_ends_of_a_stream(pair, killed):
    worker, (port,) = pair.worker("w1"), free_ports(1)
    with socket.create_server((LOOPBACK, 0)) as listener:
        pair.run(pair.controllers[0], "service", "add", "dump", listener.getsockname()[1])
        wait_for("the service is offered", lambda: "dump" in worker.status()["services"])
        pair.run(worker, "forward", port, "dump")
        with socket.create_connection((LOOPBACK, port), TIMEOUT) as caller:
            caller.sendall(b"?")
            with accept_caller(listener) as target:
                target.sendall(b"half")
                assert caller.recv(4) == b"half"
                pair.children.kill(killed)
                with pytest.raises(ConnectionResetError):
                    (caller if killed == "w1" else target).recv(1)


def test_the_default_check_reports_a_target_that_listens_on_demand_and_keeps_its_port(pair):
    c1, (target,) = pair.controllers[0], free_ports(1)
    worker = pair.worker("w1")
    pair.run(worker, "expose", target, "--port", 0)
    (row,) = wait_for("it is reported", lambda: [row for row in c1.ctl("exposures") if not row["healthy"]], 60)
    c1.ctl("upgrade")
    with socket.create_server((LOOPBACK, target)) as listener, socket.create_connection((LOOPBACK, row["port"])) as caller:
        caller.sendall(b"?")
        accept_caller(listener).close()

    worker.drop_in("health_check_interval: 100ms", "checked")
    pair.run(worker, "reload")
    wait_for("a written check closes it", lambda: not run("ss", "-Hltn", "sport", "=", row["port"]))


def signal_while_the_new_program_starts(site, number):
    process = site.children.process("c1")
    site.children.start("upgrade", site.controllers[0].command("upgrade"), may_end=True)
    deadline = time.monotonic() + TIMEOUT
    while b"GOTUNNEL_HANDOFF" not in Path(f"/proc/{process.pid}/environ").read_bytes():
        assert time.monotonic() < deadline, "the new program has not started"
    os.kill(process.pid, number)


def test_a_stop_signal_during_an_upgrade(pair):
    pair.children.may_end("c1")
    signal_while_the_new_program_starts(pair, signal.SIGTERM)
    assert pair.children.process("c1").wait(TIMEOUT) == 0


def test_a_reload_signal_during_an_upgrade(pair):
    signal_while_the_new_program_starts(pair, signal.SIGHUP)
    pair.controllers[0].wait("it reloads", lambda: "configuration reloaded" in pair.children.log_path("c1").read_text())


@pytest.mark.root
@pytest.mark.needs("mkfs.ext4", "findmnt")
def test_a_client_starts_on_a_disk_that_has_stopped_writing(pair):
    worker, card = pair.machine("w1", "client"), pair.directory / "card"
    disk = worker.state.parent
    disk.mkdir(parents=True)
    run("mkfs.ext4", "-q", card, "32M")
    if attempt("mount", "-o", "loop,errors=remount-ro", card, disk).returncode != 0:
        pytest.skip("this machine has no loop device")
    try:
        pair.worker("w1")
        device = Path(run("findmnt", "-no", "SOURCE", disk).strip()).name
        Path(f"/sys/fs/ext4/{device}/trigger_fs_error").write_text("worn out")
        assert "read-only" in " ".join(pair.doctor(worker))
        worker.stop()
        worker.start()
        wait_for("it is linked", worker.linked)
    finally:
        pair.children.kill("w1")
        run("umount", disk)


def test_a_service_leads_to_one_workers_mapped_port_which_no_other_may_take(pair):
    c1, (mapped, forwarded) = pair.controllers[0], free_ports(2)
    c1.drop_in(f"exposures: {{ports: ['{mapped - 1}-{mapped}']}}")
    pair.run(c1, "reload")
    home, laptop = pair.worker("home"), pair.worker("laptop")
    with socket.create_server((LOOPBACK, 0)) as listener:
        target = listener.getsockname()[1]
        pair.run(home, "expose", target, "--port", mapped, "--name", "ssh")
        assert "the mapped port of ssh on home" in pair.run(c1, "service", "add", "home", mapped)
        wait_for("the service is offered", lambda: "home" in laptop.status()["services"])
        pair.run(laptop, "forward", forwarded, "home")
        with socket.create_connection((LOOPBACK, forwarded), TIMEOUT) as caller:
            caller.sendall(b"?")
            accept_caller(listener).close()
        pair.run(home, "expose", "--remove", "ssh")
        assert "is a port of service home" in pair.refusal(laptop, 69, "expose", target, "--port", mapped)


@pytest.mark.parametrize("has_server_run", [False, True])
def test_doctor_misses_the_other_sections_daemon_only_if_that_has_run(pair, has_server_run):
    worker, (port,), state = pair.worker("w1"), free_ports(1), pair.directory / "unused"
    state.mkdir(mode=0o700)
    if has_server_run:
        shutil.copy(pair.controllers[0].state / "installation-id", state)
    with worker.configuration.open("a") as file:
        file.write(f"server: {{addr: '{LOOPBACK}:{port}', token: '{os.urandom(32).hex()}', state_dir: {state}, "
                   f"admin: {{socket: {state}/admin.sock}}}}\n")
    assert any("not running" in line for line in pair.doctor(worker)) == has_server_run


@pytest.mark.long
@pytest.mark.parametrize("delay_ms", range(0, 12))
def test_a_stop_signal_in_the_last_moments_of_the_old_program(pair, delay_ms):
    pair.children.may_end("c1")
    process, log = pair.children.process("c1"), pair.children.log_path("c1")
    pair.children.start("upgrade", pair.controllers[0].command("upgrade"), may_end=True)
    deadline = time.monotonic() + TIMEOUT
    while "executing the new program" not in log.read_text():
        assert time.monotonic() < deadline, "the upgrade has not begun"
    time.sleep(delay_ms / 4000)
    os.kill(process.pid, signal.SIGTERM)
    assert process.wait(TIMEOUT) == 0


def test_a_service_is_not_tied_to_a_worker_that_has_only_asked_for_its_port(pair):
    c1, worker = pair.controllers[0], pair.worker("w1")
    with socket.create_server((LOOPBACK, 0)) as database:
        port = database.getsockname()[1]
        c1.drop_in(f"exposures: {{ports: ['{port - 1}-{port}']}}")
        pair.run(c1, "reload")
        worker.drop_in(f"exposures: [{{name: x, target: '{LOOPBACK}:{port}', remote_port: {port}}}]", "greedy")
        pair.run(worker, "reload")
        wait_for("it is refused", lambda: [row["healthy"] for row in c1.ctl("exposures")] == [False])
        added = pair.attempt(c1, "service", "add", "db", port)
        assert "mapped port" not in added.stdout and "mapped_by: w1" in added.stderr, added


def test_a_service_is_not_tied_to_a_worker_that_has_its_port_at_another_address(pair):
    c1, worker = pair.controllers[0], pair.worker("w1")
    with socket.create_server(("127.0.0.2", 0)) as database, socket.create_server((LOOPBACK, 0)) as own:
        port = database.getsockname()[1]
        c1.drop_in(f"exposures: {{ports: ['{port - 1}-{port}']}}")
        pair.run(c1, "reload")
        pair.run(worker, "expose", own.getsockname()[1], "--port", port)
        assert "mapped port" not in pair.run(c1, "service", "add", "db", f"127.0.0.2:{port}")


def test_a_redial_does_not_hide_why_a_worker_is_refused(pair):
    worker, server = pair.worker("w1"), pair.children.process("c1")
    pair.run(pair.controllers[0], "revoke", "w1", "--yes")
    wait_for("it is refused", lambda: "does not know this token" in (worker.status().get("reason") or ""))
    server.send_signal(signal.SIGSTOP)
    try:
        wait_for("it dials again", lambda: run("ss", "-Htn", "state", "established", "dport", "=", pair.ports["c1"]), 90)
        assert "does not know this token" in worker.status()["reason"]
    finally:
        server.send_signal(signal.SIGCONT)


def test_a_service_without_a_check_follows_its_target_and_takes_none_of_its_connections(pair):
    c1, (port,) = pair.controllers[0], free_ports(1)
    pair.run(c1, "service", "add", "web", port)

    def wait_until_healthy(wanted):
        wait_for(f"healthy is {wanted}", lambda: [row["healthy"] for row in c1.status()["services"]] == [wanted])

    wait_until_healthy(False)
    with socket.create_server((LOOPBACK, port)) as listener:
        wait_until_healthy(True)
        listener.setblocking(False)
        with pytest.raises(BlockingIOError):
            listener.accept()
    wait_until_healthy(False)
