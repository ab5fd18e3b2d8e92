"""One controller and one worker, each with a systemd, an sshd and the sudo user `ops`."""

import json
import subprocess
from contextlib import ExitStack, contextmanager

from support import TIMEOUT
from support.processes import run, temporary_directory, wait_for
from support.sandbox import systemd_sandbox
from support.ssh import make_key

ADDRESSES = {"c1": "203.0.113.11", "w1": "203.0.113.21"}
HOME = "/var/lib/ops"
AS_USER = ["setpriv", "--reuid=ops", "--regid=ops", "--init-groups", "--reset-env", "env", f"--chdir={HOME}", "LC_ALL=C.UTF-8"]
LOGIN = [*AS_USER, "sudo", "gotunnelctl", "ssh", "w1"]


def ctl(machine, *arguments):
    return json.loads(machine.run("gotunnelctl", *arguments, "--json", timeout=90))


class Fleet:
    def __init__(self, c1, w1):
        self.c1 = c1
        self.w1 = w1

    def invite(self, *arguments):
        return ctl(self.c1, "invite", "w1", *arguments)["invitation"]

    def enrolled(self):
        return ctl(self.c1, "enrolment", "list")["workers"]

    def type(self, line):
        """What a line prints in a login through the tunnel, which must outlast it."""
        return self.c1.run(*LOGIN, f"exec 2>&1; {line}", timeout=120)

    def answer(self, line, answer):
        """Types it at a terminal, and answers its question. Returns what preceded the question."""
        command = self.c1.command("timeout", "120", *LOGIN, "-tt", line)
        with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as login:
            shown = b""
            while not shown.endswith(b"[y/N] "):
                byte = login.stdout.read(1)
                assert byte, f"no question was asked: {shown}"
                shown += byte
            login.communicate(f"{answer}\n".encode(), timeout=2 * TIMEOUT)
        return shown.decode()

    def wait_for_login(self):
        wait_for("the worker is reachable", lambda: self.type("hostname") == "w1\n")


def _prepare(machine, name, debs, key):
    machine.path("/var/lib/man-db/auto-update").unlink(missing_ok=True)
    machine.path("/run/key").write_text(key[0])
    machine.run("sh", "-ec", f"""
        hostname {name}; echo 127.0.0.1 localhost {name} > /etc/hosts
        ip address add {ADDRESSES[name]}/24 dev eth0; ip link set eth0 up
        dpkg --force-unsafe-io --install {debs}/gotunnel-common_*.deb \
            {debs}/gotunnel-{"server" if name == "c1" else "client"}_*.deb
        useradd --user-group --home-dir {HOME} --password '*' ops; echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops
        mkdir -p {HOME}/.ssh /run/sshd; cd {HOME}/.ssh; chmod 600 /run/key; cp /run/key id_ed25519
        echo '{key[1]}' > authorized_keys; echo '* {key[1]}' > known_hosts; chown -R ops: {HOME}
        systemd-run /usr/sbin/sshd -D -f /dev/null -h /run/key -o 'Subsystem sftp internal-sftp'""", timeout=300)
    wait_for("sshd listens", lambda: machine.run("ss", "-Hltn", "sport = 22"))


@contextmanager
def installed_fleet(debs):
    with temporary_directory() as directory, ExitStack() as stack:
        machines = {name: stack.enter_context(systemd_sandbox("--writable", "--bind", debs)) for name in ADDRESSES}
        with machines["c1"].network():
            run("ip", "link", "add", "eth0", "type", "veth", "peer", "eth0", "netns", machines["w1"].init)
        key = make_key(directory)
        for name, machine in machines.items():
            _prepare(machine, name, debs, key)
        yield Fleet(**machines)
