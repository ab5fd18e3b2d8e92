"""The workers can reach only c1. Every command runs on c2, so c1 relays."""

import os
import subprocess
import time
from contextlib import ExitStack, contextmanager

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.namespaces import private_namespaces
from tunnelkit.topology import Topology
from tunnelkit.traffic import assert_same_bytes

from support.processes import temporary_directory
from support.sandbox import installed_machine
from support.ssh import install_key, make_key, start_sshd

pytestmark = [pytest.mark.root, pytest.mark.needs("ssh", "sshd", "scp", "rsync", "nft")]

ADDRESSES = {"c1": "203.0.113.11", "c2": "203.0.113.12", "w1": "203.0.113.21", "w2": "203.0.113.22"}
WORKERS = ("w1", "w2")
SIZE = 8 << 20


@pytest.fixture(scope="module")
def machines(debs):
    with temporary_directory() as directory, private_namespaces(), ExitStack() as stack:
        topology, key, machines = Topology(), make_key(directory), {}
        for name, address in ADDRESSES.items():
            role = "client" if name in WORKERS else "server"
            machines[name] = stack.enter_context(installed_machine(topology, debs, name, address, role))
            install_key(machines[name], key)
        c1, c2 = machines["c1"], machines["c2"]
        c1.ctl("init", "--advertise", ADDRESSES["c1"])
        for name in WORKERS:
            start_sshd(machines[name])
            # Without a link, a client dials every server that it knows, so `links: 1` alone does not keep it on c1.
            stack.enter_context(topology.cut(name, ADDRESSES["c2"]))
            machines[name].path("/etc/gotunnel/client.d").mkdir()
            machines[name].path("/etc/gotunnel/client.d/links.yaml").write_text("client: {links: 1}\n")
        machines["w1"].ctl("join", c1.ctl("invite", "w1")["invitation"], "--expose", 22)
        machines["w2"].ctl("join", c1.ctl("invite", "w2")["invitation"])
        machines["w2"].run("gotunnelctl", "expose", 22)
        c2.ctl("join", c1.ctl("invite", "--controller")["invitation"], "--advertise", ADDRESSES["c2"])
        with c2.path("/etc/ssh/ssh_config").open("a") as file:
            file.write("ProxyCommand gotunnelctl connect %h ssh\n")
        c2.path("/run/data").write_bytes(os.urandom(SIZE))
        wait_for("c2 knows both workers", lambda: c2.ctl("status")["workers"]["online"] == len(WORKERS))
        yield machines


@pytest.fixture(autouse=True)
def relayed(machines):
    yield
    assert [[link["server"] for link in row["links"]] for row in machines["c2"].ctl("workers")] == [["c1"], ["c1"]]


@contextmanager
def started(command, **options):
    """By itself, Popen would wait for ever after a failure, and hide it."""
    with subprocess.Popen(command, **options) as process:
        try:
            yield process
        finally:
            process.kill()


@contextmanager
def paused_sshd(worker):
    worker.run("systemctl", "kill", "--signal=STOP", "test-sshd")
    try:
        yield
    finally:
        worker.run("systemctl", "kill", "--signal=CONT", "test-sshd")


def reset_link(worker):
    """Answers the link with RST, and waits until the session has resumed.

    The first redials get no answer, because two refusals tell a client that its server is gone.
    """
    resumes = worker.ctl("status")["sessions"]["resumes"]
    worker.run("nft", f"""add table ip test; add chain ip test out {{ type filter hook output priority 0; }}
        add rule ip test out ip daddr {ADDRESSES["c1"]} tcp dport 17000 tcp flags syn drop
        add rule ip test out ip daddr {ADDRESSES["c1"]} tcp dport 17000 reject with tcp reset""")
    wait_for("the link is down", lambda: not worker.run("ss", "-Htn", "state", "established", "dst", ADDRESSES["c1"]))
    # That is long enough for the client to try c2, which it would otherwise do only on a busy machine.
    time.sleep(0.5)
    worker.run("nft", "delete table ip test")
    wait_for("the session has resumed", lambda: worker.ctl("status")["sessions"]["resumes"] > resumes)


@pytest.mark.parametrize("name", WORKERS)
def test_a_login_survives_a_link_reset(machines, name):
    command = machines["c2"].command("ssh", name, "sh")
    with started(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as shell:
        shell.stdin.write("kept=yes; hostname\n")
        assert shell.stdout.readline() == f"{name}\n"
        reset_link(machines[name])
        assert shell.communicate("echo $kept\n", timeout=60)[0] == "yes\n"
    assert shell.returncode == 0


@pytest.mark.parametrize("name", WORKERS)
@pytest.mark.parametrize("tool", [["scp", "-l", "16384"], ["rsync", "--inplace", "--bwlimit=2048"]], ids=lambda tool: tool[0])
def test_a_copy_survives_a_link_reset(machines, name, tool):
    path = f"/run/{tool[0]}"
    copy = machines[name].path(path)
    with started(machines["c2"].command(*tool, "/run/data", f"{name}:{path}"), stdin=subprocess.DEVNULL) as process:
        wait_for("the copy has begun", lambda: copy.exists() and copy.stat().st_size > 0)
        # Paused, the writer keeps the copy unfinished for as long as the reset takes, with data in flight.
        with paused_sshd(machines[name]):
            assert copy.stat().st_size < SIZE
            reset_link(machines[name])
        assert process.wait(60) == 0
    assert_same_bytes(copy.read_bytes(), machines["c2"].path("/run/data").read_bytes())
