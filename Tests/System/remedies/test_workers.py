"""The faults of workers, of what they carry, and of machines that are not set up."""

import shutil
import socket
from pathlib import Path

import pytest
from tunnelkit.network import LOOPBACK, free_ports

from support.processes import attempt, run
from support.traffic import Echo

pytestmark = pytest.mark.root


def reload_with(clinic, machine, keys):
    clinic.drop_in(machine, keys, "carried")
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
    clinic.finding(clinic.c2, "warning workers", "offline: w1", "revoke")
    clinic.run(clinic.c2, "revoke", "w1")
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
        clinic.drop_in(machine, f"exposures: {{bind: 127.0.0.{number}}}")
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
    assert "config.yaml:" in attempt(programs / "gotunnelctl", "doctor", cwd=directory).stdout.splitlines()[1]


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
