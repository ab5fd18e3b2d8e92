"""The tests share one installation, which the last one removes."""

import json
from pathlib import Path

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.network import LOOPBACK

from support.processes import temporary_directory
from support.readme import readme_commands
from support.ssh import install_key, make_key, start_sshd

pytestmark = [pytest.mark.root, pytest.mark.needs("ssh", "sshd")]

UNITS = ("gotunnel-server", "gotunnel-client")
FORWARD_PORT = 8080


@pytest.fixture(scope="module", autouse=True)
def tunnel(sandbox, terminal):
    """Follows the README, and enables the examples in the generated files, with a web server as the target of each."""
    with temporary_directory() as directory:
        install_key(sandbox, make_key(directory))
    start_sshd(sandbox)
    for host, line in readme_commands():
        terminal.enter(host, line)
    for port, text in ((80, "controller"), (3000, "worker")):
        sandbox.path(f"/tmp/{port}").mkdir()
        sandbox.path(f"/tmp/{port}/index.html").write_text(text)
        sandbox.run("systemd-run", "python3", "-m", "http.server", "--bind", LOOPBACK, "--directory", f"/tmp/{port}", port)
    sandbox.run("sed", "-i", "-E", r"s/^  # ([a-z]+:$|  )/  \1/", "/etc/gotunnel/server.yaml", "/etc/gotunnel/client.yaml")
    sandbox.run("systemctl", "reload", *UNITS)


def wait_for_page(sandbox, port, text):
    curl = ["curl", "--silent", "--max-time", "2", f"http://{LOOPBACK}:{port}/"]
    wait_for(f"port {port} leads to the {text}", lambda: sandbox.run(*curl) == text)


def main_pid(sandbox, unit):
    return int(sandbox.run("systemctl", "show", "--property=MainPID", "--value", unit))


def test_services_are_enabled(sandbox):
    assert sandbox.run("systemctl", "is-enabled", *UNITS).split() == ["enabled", "enabled"]


def test_examples_carry_traffic_both_ways(sandbox):
    wait_for_page(sandbox, FORWARD_PORT, "controller")
    exposures = ["gotunnelctl", "exposures", "--json", "--filter", "app"]
    ports = wait_for("app has a port", lambda: [row["port"] for row in json.loads(sandbox.run(*exposures)) if row["port"]])
    wait_for_page(sandbox, ports[0], "worker")


def test_readme_ends_with_a_login(sandbox):
    assert readme_commands()[-1][1].startswith("gotunnelctl ssh ")
    assert "Accepted publickey for root" in sandbox.journal("--unit=test-sshd")


def test_connect_logs_a_user_that_the_unit_cannot_see(sandbox):
    """PrivateUsers= maps only root and the service's own user."""
    user = ["env", "--unset=SUDO_UID", "setpriv", "--reuid=4242", "--regid=gotunnel", "--clear-groups"]
    assert sandbox.run(*user, "gotunnelctl", "connect", "w1", "ssh").startswith("SSH-2.0")
    fields = json.loads(sandbox.run("gotunnelctl", "events", "--json", "--filter", "user connected"))[0]["fields"]
    assert "4242" in (fields["uid"], fields.get("reported_uid"))


def test_restart_loads_the_secrets_and_keeps_them_private(sandbox):
    """As with LoadCredential= for a directory, also where the generator stands in for it: without a daemon-reload."""
    secret = sandbox.path("/etc/gotunnel/secrets/added")
    secret.touch(0o600)
    secret.write_text("new secret")
    sandbox.run("systemctl", "restart", "gotunnel-client")
    process = f"/proc/{main_pid(sandbox, 'gotunnel-client')}"
    environment = dict(entry.split("=", 1) for entry in sandbox.path(f"{process}/environ").read_text().split("\0") if entry)
    credentials = Path(environment["CREDENTIALS_DIRECTORY"])
    assert sandbox.run("cat", f"{process}/root{credentials}/secret_added") == "new secret"
    assert sandbox.run("ls", f"{process}/root{credentials.parent}").split() == [credentials.name], "it sees the server's copies"
    assert sandbox.attempt("runuser", "-u", "nobody", "--", "cat", credentials / "secret_added").returncode != 0

    secret.unlink()
    sandbox.run("systemctl", "restart", "gotunnel-client")
    assert not sandbox.path(credentials / "secret_added").exists()
    wait_for_page(sandbox, FORWARD_PORT, "controller")


def test_check_and_reload_fail_on_a_file_that_only_root_can_read(sandbox):
    check, drop_in = ["gotunnelctl", "config", "check"], "/etc/gotunnel/client.d/debug.yaml"
    sandbox.run("sh", "-c", f"mkdir -p /etc/gotunnel/client.d; umask 077; echo 'client: {{log_level: debug}}' >{drop_in}")
    refused = sandbox.attempt(*check)
    assert refused.returncode == 78 and drop_in in refused.stderr and "the service runs as gotunnel" in refused.stderr
    assert sandbox.attempt("systemctl", "reload", "gotunnel-client").returncode != 0
    wait_for_page(sandbox, FORWARD_PORT, "controller")

    sandbox.run("sh", "-c", f"chgrp daemon {drop_in}; chmod g+r {drop_in}")
    assert sandbox.attempt(*check).returncode == 78
    groups = sandbox.path("/etc/systemd/system/gotunnel-client.service.d/groups.conf")
    groups.parent.mkdir(exist_ok=True)
    groups.write_text("[Service]\nSupplementaryGroups=daemon\n")
    sandbox.run("systemctl", "daemon-reload")
    sandbox.run(*check)
    sandbox.run("systemctl", "restart", "gotunnel-client")
    groups.unlink()
    sandbox.run("sh", "-c", "rm -r /etc/gotunnel/client.d/debug.yaml; systemctl daemon-reload; systemctl reload gotunnel-client")


def test_repeated_commands_restart_nothing(sandbox, terminal):
    before = [main_pid(sandbox, unit) for unit in UNITS]
    terminal.enter("w1", "gotunnelctl join STRING")
    terminal.enter("c1", "gotunnelctl init")
    assert [main_pid(sandbox, unit) for unit in UNITS] == before


def test_revoked_worker_joins_again(sandbox, terminal):
    terminal.enter("c1", "gotunnelctl revoke w1")
    wait_for("the server has no clients", lambda: json.loads(sandbox.run("gotunnelctl", "clients", "--json")) == [])
    terminal.enter("c1", "gotunnelctl invite w1")
    terminal.enter("w1", "echo STRING | gotunnelctl join")
    wait_for_page(sandbox, FORWARD_PORT, "controller")


def test_leave_and_purge(sandbox, terminal):
    terminal.enter("w1", "gotunnelctl leave --worker")
    assert json.loads(sandbox.run("gotunnelctl", "enrolment", "list", "--json"))["workers"] == []
    terminal.enter("c1", "gotunnelctl leave --yes")
    assert sandbox.attempt("systemctl", "is-active", *UNITS).returncode != 0, "a service is still running"
    assert sandbox.run("find", "/etc/gotunnel", "/var/lib/gotunnel", "-type", "f", "!", "-name", "*.yaml.saved") == ""
    assert [line for line in sandbox.journal().splitlines() if "thread priority" in line] == [], "libdispatch logs"

    sandbox.path("/etc/gotunnel/secrets/kept").touch(0o600)
    sandbox.path("/etc/gotunnel/kubelet.setup").write_text(r'{"path":"\/etc\/default\/kubelet"}')
    hook = sandbox.path("/etc/systemd/system/k3s-agent.service.d/90-gotunnel.conf")
    hook.parent.mkdir()
    hook.touch()
    output = sandbox.run("dpkg", "--purge", *UNITS, "gotunnel-common", timeout=300)
    assert not hook.exists(), "the next agent would get a node address that no longer exists"
    assert "/etc/gotunnel/secrets/kept" in output.partition("secrets stay")[2]
    assert "/etc/default/kubelet still gives the kubelet a node-ip" in output
