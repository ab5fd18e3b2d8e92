"""The faults of workers, of what they carry, and of machines that are not set up."""

import re
import shutil
import socket
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest
from tunnelkit.commands import TIMEOUT, attempt, run, wait_for
from tunnelkit.network import LOOPBACK, free_ports
from tunnelkit.traffic import Echo

pytestmark = pytest.mark.root


def reload_with(clinic, machine, keys):
    machine.drop_in(keys, "carried")
    clinic.attempt(machine, "reload")


def exposure(port, remote_port):
    return f'exposures: [{{name: ssh, target: "{LOOPBACK}:{port}", remote_port: {remote_port}}}]'


def test_worker_that_is_off(clinic):
    clinic.children.kill("w1")
    clinic.finding(clinic.c2, "warning workers", "offline: w1", "start each")
    clinic.start_as_told(clinic.w1)
    clinic.assert_healthy()


def test_worker_that_is_gone_for_good(clinic):
    clinic.w1.stop()
    clinic.machines.remove(clinic.w1)
    clinic.finding(clinic.c2, "warning workers", "offline: w1", "gotunnelctl remove NAME")
    clinic.run(clinic.c2, "remove", "w1", "--yes")
    clinic.assert_healthy()


def test_revoked_worker(clinic):
    clinic.run(clinic.c1, "revoke", "w1")
    clinic.finding(clinic.w1, "fault identity", "invit")
    clinic.w1.stop()
    clinic.w1.set_up("join", clinic.c1.invite("w1"))
    clinic.assert_healthy()


def test_worker_that_the_policy_does_not_name(clinic):
    settings = clinic.directory / "settings.yaml"
    settings.write_text("clients: {other: {}}\n")
    clinic.run(clinic.c1, "settings", "apply", settings)
    clinic.finding(clinic.w1, "fault", "clients in the cluster settings", "add one for it")
    settings.write_text("clients: {other: {}, w1: {}}\n")
    clinic.run(clinic.c1, "settings", "apply", settings)
    clinic.assert_healthy()


def test_two_installations_with_one_name(clinic):
    twin = clinic.machine("twin", "client")
    shutil.copytree(clinic.w1.configuration.parent, twin.configuration.parent)
    twin.configuration.write_text(twin.configuration.read_text().replace(str(clinic.w1.root), str(twin.root)))
    twin.start()
    clinic.finding(twin, "fault services", "is a backup", "its own")
    twin.stop()
    clinic.machines.append(clinic.worker("w2"))
    clinic.assert_healthy()


def test_two_copies_of_one_installation(clinic):
    clone = clinic.machine("clone", "client")
    shutil.copytree(clinic.w1.root, clone.root, ignore=shutil.ignore_patterns("run"))
    clone.configuration.write_text(clone.configuration.read_text().replace(str(clinic.w1.root), str(clone.root)))
    clone.start()
    clinic.finding(clinic.w1, "fault daemon", "join a cloned disk under its own name")
    clone.stop()
    clone.ctl("leave", "--keep-token", "--yes")
    clone.set_up("join", clinic.c1.invite("clone"))
    clinic.machines.append(clone)
    clinic.assert_healthy()


@pytest.fixture
def forward(clinic):
    """Takes keys for the controllers and for the worker, and returns the port of a forward to an echo server."""
    def configure(server="", client=""):
        clinic.w1.stop()
        for machine in clinic.controllers:
            reload_with(clinic, machine, server)
        clinic.w1.drop_in(f'forwards: [{{listen: "{LOOPBACK}:{port}", service: web}}], {client}', "carried")
        clinic.w1.start()
        wait_for("w1 is ready", clinic.w1.admin.is_ready)
        return port

    port = free_ports(1)[0]
    clinic.run(clinic.c1, "service", "add", "web", Echo("web").port)
    return configure


def is_served(port, connections):
    """The connection stays open."""
    with suppress(ConnectionError):
        return connections.enter_context(socket.create_connection((LOOPBACK, port), TIMEOUT)).recv(3) == b"web"
    return False


@pytest.mark.parametrize(("fault", "remedy", "code"), [
    ("clients: {w1: {services: []}}", "clients: {w1: {services: [web]}}", "forbidden"),
    ("limits: {streams_per_client: 1}", "limits: {streams_per_client: 10}", "busy"),
], ids=["policy", "limit"])
def test_refused_streams(clinic, forward, fault, remedy, code):
    with ExitStack() as connections:
        port = forward(server=fault)
        assert not all(is_served(port, connections) for _ in range(4))
        log = clinic.children.log_path("w1")
        wait_for("w1 logs the refusal", lambda: re.search(f"stream refused.*code=.?{code}", log.read_text()))
        forward(server=remedy)
        assert all(is_served(port, connections) for _ in range(4))
    clinic.assert_healthy()


@pytest.mark.parametrize("remedy", ["end-the-readers", "raise-the-budget"])
def test_memory_budget(clinic, forward, remedy):
    port = forward(client="replay_buffer: 1MiB, limits: {memory_budget: 1MiB}")
    with ExitStack() as readers:
        def add_stalled_reader():
            with suppress(ConnectionError, TimeoutError):
                reader = readers.enter_context(socket.create_connection((LOOPBACK, port), 0.5))
                reader.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4_096)
                reader.sendall(bytes(32 << 20))
            return [line for line in clinic.doctor(clinic.w1) if line.startswith("fault limits")]

        (finding,) = wait_for("stalled readers use up the budget", add_stalled_reader, 90)
        assert "stalled readers with gotunnelctl streams, or raise limits.memory_budget" in finding
        assert clinic.w1.ctl("streams")
        if remedy == "end-the-readers":
            readers.close()
        else:
            reload_with(clinic, clinic.w1, f'forwards: [{{listen: "{LOOPBACK}:{port}", service: web}}], replay_buffer: 1MiB')
        clinic.assert_healthy()
        assert is_served(port, readers)


def test_exposure_whose_target_is_down(clinic):
    port = free_ports(1)[0]
    clinic.run(clinic.w1, "expose", port)
    clinic.finding(clinic.c1, "warning workers", "run gotunnelctl doctor on w1")
    clinic.finding(clinic.w1, "fault services", f"start {LOOPBACK}:{port}")
    Echo("target", port=port)
    clinic.assert_healthy()


@pytest.fixture
def one_listener(clinic):
    """The controllers share a network, in which only one can listen on each address."""
    for number, machine in enumerate(clinic.controllers, 1):
        machine.stop()
        machine.drop_in(f"exposures: {{bind: 127.0.0.{number}}}")
        machine.start()
    return clinic


def test_port_of_another_worker(one_listener):
    clinic, echo = one_listener, Echo("target")
    clinic.run(clinic.w1, "expose", echo.port, "--port", 20022)
    w2 = clinic.worker("w2")
    clinic.machines.append(w2)
    reload_with(clinic, w2, exposure(echo.port, 20022))
    assert "start " not in clinic.finding(w2, "fault services", "remote_port", "or to 0")
    reload_with(clinic, w2, exposure(echo.port, 0))
    clinic.assert_healthy()


def test_port_that_is_reserved(one_listener):
    clinic, echo = one_listener, Echo("target")
    w2 = clinic.worker("w2")
    clinic.run(w2, "expose", echo.port, "--port", 20022)
    w2.stop()
    clinic.run(clinic.c1, "revoke", "w2")
    reload_with(clinic, clinic.w1, exposure(echo.port, 20022))
    clinic.follow(clinic.c1, clinic.finding(clinic.w1, "fault services", "gotunnelctl release 20022"))
    clinic.assert_healthy()


def test_port_outside_the_range(one_listener):
    clinic, echo = one_listener, Echo("target")
    reload_with(clinic, clinic.w1, exposure(echo.port, 21000))
    assert "start " not in clinic.finding(clinic.w1, "fault services", "add it to server.exposures.ports")
    for machine in clinic.controllers:
        reload_with(clinic, machine, 'exposures: {ports: ["20000-21000"]}')
    clinic.assert_healthy()


def test_forward_to_a_service_that_is_missing_and_then_down(clinic):
    listen, target = free_ports(2)
    reload_with(clinic, clinic.w1, f'forwards: [{{listen: "{LOOPBACK}:{listen}", service: web}}]')
    clinic.follow(clinic.c1, clinic.finding(clinic.w1, "fault services", "service add web").replace("TARGET", str(target)))
    clinic.finding(clinic.c1, "fault services", f"{LOOPBACK}:{target} is down", "start it")
    Echo("target", port=target)
    clinic.assert_healthy()


def test_forward_whose_port_is_taken(clinic):
    clinic.run(clinic.c1, "service", "add", "web", Echo("target").port)
    with socket.create_server((LOOPBACK, 0)) as other:
        reload_with(clinic, clinic.w1, f'forwards: [{{listen: "{LOOPBACK}:{other.getsockname()[1]}", service: web}}]')
        clinic.finding(clinic.w1, "fault services", "free the address")
    clinic.assert_healthy()


@pytest.mark.usefixtures("network")
@pytest.mark.parametrize("foreign", [None, "server:\n  port: 8080\n", "- just: a list\n"])
def test_machine_that_is_not_set_up(programs, directory, foreign):
    if Path("/etc/gotunnel").is_dir():
        run("mount", "-t", "tmpfs", "tmpfs", "/etc/gotunnel")
    if foreign:
        (directory / "config.yaml").write_text(foreign)
    result = attempt(programs / "gotunnelctl", "doctor", cwd=directory)
    assert result.returncode == 1
    assert [line.split()[0] for line in result.stdout.splitlines() if "gotunnelctl init or gotunnelctl join" in line] == ["FAULT"]
    assert "1 fault" in result.stdout


def test_own_file_with_a_mistake_is_still_examined(programs, directory):
    (directory / "config.yaml").write_text("client:\n  server_addr: [\n")
    lines = attempt(programs / "gotunnelctl", "doctor", cwd=directory).stdout.splitlines()
    assert [line for line in lines if line.split()[:2] == ["FAULT", "configuration"] and "config.yaml:" in line]


def test_config_check_without_root_asks_for_root(programs, directory):
    directory.chmod(0o755)
    shutil.copy(programs / "gotunnelctl", directory)
    run(programs / "gotunnelctl", "init", "--root", directory, "--name", "c1", "--advertise", f"{LOOPBACK}:{free_ports(1)[0]}")
    check = [directory / "gotunnelctl", "config", "check", directory / "etc/gotunnel/server.yaml"]
    result = attempt(*check, user=65534)
    assert result.returncode == 78
    assert "as root" in result.stderr
    assert "chown" not in result.stderr
    run(*check)
