"""The workers link only to c1. Every command runs on c2, so c1 relays."""

import json
import os
import subprocess
from contextlib import ExitStack

import pytest

from support.processes import run, run_script, temporary_directory, wait_for
from support.sandbox import systemd_sandbox
from support.ssh import install_key, make_key, start_sshd
from support.traffic import assert_same_bytes

pytestmark = [pytest.mark.root, pytest.mark.needs("ssh", "sshd", "scp", "rsync", "nft")]

ADDRESSES = {"c1": "203.0.113.11", "c2": "203.0.113.12", "w1": "203.0.113.21", "w2": "203.0.113.22"}
WORKERS = ("w1", "w2")
SIZE = 8 << 20


def ctl(machine, *arguments):
    return json.loads(machine.run("gotunnelctl", *arguments, "--json", timeout=90))


def wire(machines):
    """A bridge in the network of c1, with a cable to each of the others."""
    with machines["c1"].network():
        run("ip", "link", "add", "eth0", "type", "bridge")
        for name in ("c2", *WORKERS):
            run("ip", "link", "add", name, "up", "master", "eth0", "type", "veth", "peer", "eth0", "netns", machines[name].init)
    for name, machine in machines.items():
        machine.run("ip", "address", "add", f"{ADDRESSES[name]}/24", "dev", "eth0")
        machine.run("ip", "link", "set", "eth0", "up")


@pytest.fixture(scope="module")
def machines(programs):
    with temporary_directory() as directory, ExitStack() as stack:
        run_script("scripts/make-deb", "server", "client", env={"COMPRESSION": "none", "DIST": directory})
        key, machines = make_key(directory), {}
        for name in ADDRESSES:
            machine = machines[name] = stack.enter_context(systemd_sandbox("--writable", "--bind", directory))
            machine.run("hostname", name)
            machine.path("/var/lib/man-db/auto-update").unlink(missing_ok=True)
            packages = ("common", "client" if name in WORKERS else "server")
            machine.run("dpkg", "--install", *(next(directory.glob(f"gotunnel-{part}_*.deb")) for part in packages), timeout=300)
            install_key(machine, key)
        wire(machines)
        c1, c2 = machines["c1"], machines["c2"]
        ctl(c1, "init", "--advertise", ADDRESSES["c1"])
        for name in WORKERS:
            start_sshd(machines[name])
            machines[name].path("/etc/gotunnel/client.d").mkdir()
            machines[name].path("/etc/gotunnel/client.d/links.yaml").write_text("client: {links: 1}\n")
        ctl(machines["w1"], "join", ctl(c1, "invite", "w1")["invitation"], "--expose", 22)
        ctl(machines["w2"], "join", ctl(c1, "invite", "w2")["invitation"])
        machines["w2"].run("gotunnelctl", "expose", 22)
        ctl(c2, "join", ctl(c1, "invite", "--controller")["invitation"], "--advertise", ADDRESSES["c2"])
        with c2.path("/etc/ssh/ssh_config").open("a") as file:
            file.write("ProxyCommand gotunnelctl connect %h ssh\n")
        c2.path("/run/data").write_bytes(os.urandom(SIZE))
        wait_for("c2 knows both workers", lambda: ctl(c2, "status")["workers"]["online"] == len(WORKERS))
        yield machines


@pytest.fixture(autouse=True)
def relayed(machines):
    yield
    assert [[link["server"] for link in row["links"]] for row in ctl(machines["c2"], "workers")] == [["c1"], ["c1"]]


def reset_link(worker):
    """Answers the next packet of the link with RST, and waits until the session has resumed."""
    resumes = ctl(worker, "status")["sessions"]["resumes"]
    port = worker.run("ss", "-Htn", "state", "established", "dport = 17000").split()[2].rpartition(":")[2]
    worker.run("nft", f"""add table ip test; add chain ip test out {{ type filter hook output priority 0; }}
        add rule ip test out tcp sport {port} tcp dport 17000 reject with tcp reset""")
    wait_for("the session has resumed", lambda: ctl(worker, "status")["sessions"]["resumes"] > resumes)


@pytest.mark.parametrize("name", WORKERS)
def test_a_login_survives_a_link_reset(machines, name):
    command = machines["c2"].command("ssh", name, "sh")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, bufsize=1) as shell:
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
    with subprocess.Popen(machines["c2"].command(*tool, "/run/data", f"{name}:{path}"), stdin=subprocess.DEVNULL) as process:
        wait_for("the copy has begun", lambda: copy.exists() and copy.stat().st_size > 0)
        # Paused, the writer keeps the copy unfinished for as long as the reset takes, with data in flight.
        machines[name].run("systemctl", "kill", "--signal=STOP", "test-sshd")
        assert copy.stat().st_size < SIZE
        reset_link(machines[name])
        machines[name].run("systemctl", "kill", "--signal=CONT", "test-sshd")
        assert process.wait(60) == 0
    assert_same_bytes(copy.read_bytes(), machines["c2"].path("/run/data").read_bytes())
