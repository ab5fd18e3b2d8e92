"""The playbooks and the user data of docs/tasks/automation.md in a Kubernetes cluster whose apiserver, a stand-in, restarts.

They are the released ones, which operators have copied. If one changes, keep its released text here.
"""

import hashlib
import re
import shlex
import subprocess
from contextlib import contextmanager

import pytest
import yaml
from labkit.manual import code_block
from tunnelkit import distribution
from tunnelkit.commands import wait_for

from .fleet import ADDRESSES, AS_USER, HOME

pytestmark = [pytest.mark.root, pytest.mark.long, pytest.mark.needs("ssh", "sshd", "sudo", "ansible-playbook", "curl")]
RELEASED = {
    "playbook": "370ba9de7be9",
    "upgrade playbook": "e71706825c34",
    "pool invitation": "10d0a9859c39",
    "cloud-init": "e9cf62bd1f8f",
}
DOWNTIME = 35
"""Longer than the 20 s for which a trial is repeated."""
FAILS_WITHOUT_APISERVER = """#!/bin/sh
case "$*" in *"config view"*) ;; *) curl -ksS -o /dev/null --noproxy '*' https://127.0.0.1:6443 || exit 1 ;; esac
"""


def released(name):
    text = code_block("docs/tasks/automation.md", name)
    assert hashlib.sha256(text.encode()).hexdigest().startswith(RELEASED[name]), f"the {name} is no longer the released one"
    return text


@pytest.fixture(scope="module")
def api(fleet, tmp_path_factory):
    c1, directory = fleet.c1, tmp_path_factory.mktemp("api")
    with c1.network():
        node = distribution.controller_node("c1", ADDRESSES["c1"])
        api = distribution.start_apiserver(directory, [ADDRESSES["c1"]], [node], "0.0.0.0")
    c1.path("/usr/local/bin/kubectl").write_text(FAILS_WITHOUT_APISERVER + distribution.kubectl_script(directory, {}))
    c1.run("sh", "-ec", "chmod +x /usr/local/bin/kubectl; touch /etc/admin.yaml")
    c1.ctl("init", "--kubeconfig", "/etc/admin.yaml", "--advertise", ADDRESSES["c1"], "--yes")
    c1.path(f"{HOME}/hosts").write_text(
        f"[controllers]\nc1 ansible_host={ADDRESSES['c1']}\n[workers]\nw1 ansible_host={ADDRESSES['w1']}\n")
    return api


@contextmanager
def stopped(fleet, api):
    api.stop()
    try:
        yield
    finally:
        with fleet.c1.network():
            api.start()


def outlast_restart(fleet, api, command, machine, waiting):
    """The apiserver is down from before the command until long after the process `waiting` has begun. Returns the output."""
    with stopped(fleet, api):
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        wait_for("it runs", lambda: process.poll() is not None or machine.run("pgrep", "--full", f"^{waiting}"), 180)
        with pytest.raises(subprocess.TimeoutExpired):
            print(process.communicate(timeout=DOWNTIME)[0])
    output, _ = process.communicate(timeout=180)
    assert process.returncode == 0, output
    return output


def play(fleet, name, *options):
    fleet.c1.path(f"{HOME}/play.yaml").write_text(released(name))
    return [*AS_USER, "ansible-playbook", "-i", "hosts", "play.yaml", *options]


def test_the_user_data(fleet, api):
    """Only its commands; the suite `guest` runs the real cloud-init."""
    invitation = re.search(r"gtj1_[\w-]+", fleet.c1.run(*shlex.split(released("pool invitation"))))[0]
    script = "\n".join(yaml.safe_load(released("cloud-init").replace("gtj1_...", invitation))["runcmd"])
    fleet.w1.run("hostname", "pool-1")
    said = outlast_restart(fleet, api, fleet.w1.command("sh", "-c", script), fleet.w1, "gotunnelctl join")
    assert "done       try the apiserver" in said
    fleet.w1.ctl("leave", "--yes")
    fleet.w1.run("hostname", "w1")


@pytest.mark.parametrize(("host", "command"), [("c1", "init"), ("w1", "join")])
def test_the_playbook(fleet, api, host, command):
    playbook = fleet.c1.command(*play(fleet, "playbook", "--limit", host))
    outlast_restart(fleet, api, playbook, getattr(fleet, host), f"gotunnelctl {command}")


def test_the_upgrade_playbook(fleet, api):
    """The packages stay, but their program is a new file, so each daemon is upgraded. The suite `compat` changes the version."""
    fleet.c1.run(*play(fleet, "playbook"), timeout=300)
    for machine in fleet.c1, fleet.w1:
        # A sandbox starts with the sources and the proxy of the real machine, and without /var/cache.
        machine.run("sh", "-ec", """
            cd /etc/apt; rm -rf sources.list sources.list.d/* apt.conf apt.conf.d/* /var/lib/apt/lists/*
            mkdir -p /var/cache/apt/archives/partial /var/log/apt
            cd /usr/bin; cp gotunnelctl new; mv new gotunnelctl""")
    fleet.c1.path(f"{HOME}/empty.sources").touch()
    version = fleet.c1.run("dpkg-query", "--show", "--showformat=${Version}", "gotunnel-common")
    with stopped(fleet, api):
        said = fleet.c1.run(*play(fleet, "upgrade playbook", "-e", f"version={version} sources=empty.sources"), timeout=600)
    assert re.findall(r"runs the installed program\] \*+\nchanged: \[(\w+)", said) == ["c1", "w1"]
    assert "done       try the apiserver" in fleet.w1.run("gotunnelctl", "join", timeout=90)
