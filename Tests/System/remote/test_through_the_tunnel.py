"""The manual's procedures for a worker. The last test makes it leave."""

import itertools
import json
import shutil

import pytest
from tunnelkit.commands import wait_for

from support import ROOT

from .fleet import ADDRESSES, AS_USER, HOME

pytestmark = [pytest.mark.root, pytest.mark.needs("ssh", "sshd", "sudo")]


@pytest.fixture(scope="module", autouse=True)
def joined(fleet):
    fleet.c1.ctl("init", "--advertise", ADDRESSES["c1"])
    fleet.c1.ctl("service", "add", "web", 22)
    fleet.w1.ctl("join", fleet.invite(), "--expose", 22)


def stored_token(fleet):
    return fleet.w1.path("/etc/gotunnel/secrets/worker-token").read_text().split("_")[1]


def valid_tokens(fleet):
    return [worker[key] for worker in fleet.enrolled() for key in ("token", "next_token") if key in worker]


@pytest.mark.parametrize("way", [[], ["sudo"], ["sudo", "setpriv", "--reuid=ops", "--regid=ops", "--groups=gotunnel"]],
                         ids=["plain", "sudo", "in the group"])
def test_ssh_runs_as_the_user(fleet, way):
    result = fleet.c1.attempt(*AS_USER, *way, "gotunnelctl", "ssh", "w1", "-o", "BatchMode=yes", "id -un; exit 3")
    assert result.stdout == "ops\n", result
    assert result.returncode == 3
    assert ("join the group gotunnel" in result.stderr) == (way == [])


@pytest.mark.needs("rsync")
@pytest.mark.parametrize("shell", ["gotunnelctl ssh", "sudo gotunnelctl ssh -4 -o BatchMode=yes"])
def test_rsync_takes_it_for_ssh(fleet, shell):
    fleet.c1.path("/run/letter").write_text(shell)
    fleet.c1.run(*AS_USER, "rsync", "-e", shell, "/run/letter", "ops@w1:")
    assert fleet.type("cat letter") == shell


def test_ssh_takes_the_user_from_before_the_host(fleet):
    assert fleet.c1.run("gotunnelctl", "ssh", "-G", "-l", "ops", "--", "w1").count("user ops\n") == 1


def test_ssh_under_sudo_finds_the_agent(fleet):
    script = "ssh-add -q; mv .ssh/id_ed25519 hidden; sudo gotunnelctl ssh ops@w1 -o BatchMode=yes hostname"
    try:
        assert fleet.c1.run(*AS_USER, "ssh-agent", "sh", "-c", script) == "w1\n"
    finally:
        fleet.c1.run("mv", f"{HOME}/hidden", f"{HOME}/.ssh/id_ed25519")


@pytest.mark.parametrize(("line", "expected"), [
    ("gotunnelctl status", "w1: client"),
    ("gotunnelctl doctor", "daemon"),
    ("gotunnelctl ping", "c1"),
    ("gotunnelctl config check", "client.yaml"),
    ("gotunnelctl expose 22 --port 20022", "It listens on 127.0.0.1:20022 of c1."),
    ("gotunnelctl expose unix:/tmp/x --name x", "its sandbox hides /tmp"),
    ("gotunnelctl expose x --remove", "no longer exposed"),
    ("gotunnelctl forward 8080 web", "leads to the service web"),
    ("gotunnelctl forward 80 web || echo refused", "CAP_NET_BIND_SERVICE"),
    ("gotunnelctl forward 8080 --remove", "no longer forwarded"),
    ("gotunnelctl reload", "nothing changed"),
    ("gotunnelctl upgrade", "0 reset"),
    ("gotunnelctl firewall-sync", "ufw"),
    (f"gotunnelctl readdress --server {ADDRESSES['c1']} --server localhost --force", "done       start"),
    (f"gotunnelctl readdress --server {ADDRESSES['c1']}", "is ready"),
    ("gotunnelctl join --expose 22 --json", '"changed":false'),
    ("systemctl restart gotunnel-client && echo back", "back"),
])
def test_the_login_outlasts(fleet, line, expected):
    assert expected in fleet.type(f"sudo {line}")


def test_package_upgrade_and_version(fleet, debs):
    assert "runs the new program" in fleet.type(f"sudo dpkg --install {debs}/gotunnel-c*.deb")
    versions = json.loads(fleet.type("sudo gotunnelctl version --json"))
    assert versions["package"] == fleet.type("dpkg-query --show gotunnel-client").split()[1]
    assert versions["client"] == versions["version"]


def test_token_replacement_keeps_the_login(fleet):
    old = stored_token(fleet)
    assert "done       revoke the old token" in fleet.type(f"echo {fleet.invite('--replace')} | sudo gotunnelctl join")
    assert stored_token(fleet) != old
    assert valid_tokens(fleet) == [stored_token(fleet)]


@pytest.mark.long
def test_token_replacement_killed_at_each_step(fleet):
    shutil.copy(ROOT / "Tests/System/support/kill_after.py", fleet.w1.path("/run"))
    for step in itertools.count(1):
        old, join = stored_token(fleet), f"gotunnelctl join {fleet.invite('--replace')}"
        if fleet.type(f"sudo python3 /run/kill_after.py {step} {join}") == "finished\n":
            break
        assert stored_token(fleet) in valid_tokens(fleet), f"after step {step}, a reboot would strand it"
        fleet.type(f"sudo {join}")
        assert stored_token(fleet) != old
        assert valid_tokens(fleet) == [stored_token(fleet)]
    assert step > 8


def test_a_second_cluster(fleet):
    init = ["init", "--root", "/run/b", "--advertise", f"{ADDRESSES['c1']}:17001"]
    socket = ["--socket", "/run/b/run/gotunnel/server.sock"]
    fleet.c1.run("systemd-run", *fleet.c1.ctl(*init)["start_command"].split())
    invitation = wait_for("it has a leader", lambda: fleet.c1.ctl("invite", "w1", *socket))["invitation"]
    assert "start gotunnel-client@b" in fleet.type(f"sudo gotunnelctl join {invitation} --instance b --expose 22")
    assert fleet.c1.run(*AS_USER, "sudo", "gotunnelctl", *socket, "ssh", "w1", "hostname") == "w1\n"
    assert ":17001" in fleet.type("sudo gotunnelctl status --instance b")
    assert ":17001" not in fleet.type("sudo gotunnelctl status")
    fleet.type("sudo gotunnelctl leave --instance b")
    assert fleet.c1.ctl("workers", *socket) == []
    assert fleet.type("sudo find /etc/gotunnel /var/lib/gotunnel -type f -path '*-b*'") == ""


@pytest.mark.parametrize("command", ["leave", "expose 22 --remove", "stop"])
def test_a_command_that_cuts_the_way_in_asks(fleet, command):
    assert "ends access to this machine through the exposure ssh" in fleet.answer(f"sudo gotunnelctl {command}", "n")
    assert fleet.type("hostname") == "w1\n"


def test_a_question_is_answered_in_a_pipeline(fleet):
    """There, sudo with `use_pty` starts the command in the background."""
    fleet.w1.run("sh", "-c", "echo 'Defaults use_pty' > /etc/sudoers.d/pty")
    fleet.answer("sudo gotunnelctl expose 22 --remove | cat", "y")
    wait_for("the exposure is removed", lambda: fleet.w1.ctl("status")["exposures"] == [])
    fleet.w1.ctl("expose", 22)
    fleet.wait_for_login()


def test_status_names_the_clients_unit(fleet):
    fleet.w1.run("systemctl", "stop", "gotunnel-client")
    assert "systemctl status gotunnel-client" in fleet.w1.attempt("gotunnelctl", "status").stderr
    assert "client.sock" in fleet.w1.attempt(*AS_USER, "gotunnelctl", "status").stderr
    fleet.w1.run("systemctl", "start", "gotunnel-client")
    fleet.wait_for_login()


def test_leave_finishes_after_it_has_cut_its_own_login(fleet):
    fleet.answer("sudo gotunnelctl leave", "y")
    wait_for("its files are gone", lambda: fleet.w1.run("find", "/etc/gotunnel", "-type", "f") == "")
    assert fleet.enrolled() == []
