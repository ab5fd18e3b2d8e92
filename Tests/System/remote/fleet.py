"""Controllers and workers, each with a systemd, an sshd and the sudo user `ops`."""

import subprocess
from contextlib import ExitStack, contextmanager

from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.namespaces import private_namespaces
from tunnelkit.topology import Topology

from support.processes import temporary_directory
from support.sandbox import installed_machine
from support.ssh import make_key

ADDRESSES = {"c1": "203.0.113.11", "w1": "203.0.113.21"}
HOME = "/var/lib/ops"
AS_USER = ["setpriv", "--reuid=ops", "--regid=ops", "--init-groups", "--reset-env", "env", f"--chdir={HOME}", "LC_ALL=C.UTF-8"]
LOGIN = [*AS_USER, "sudo", "gotunnelctl", "ssh", "w1"]


class Fleet:
    def __init__(self, c1, w1):
        self.c1 = c1
        self.w1 = w1

    def invite(self, *arguments):
        return self.c1.ctl("invite", "w1", *arguments)["invitation"]

    def enrolled(self):
        return self.c1.ctl("enrolment", "list")["workers"]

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


def _add_user(machine, key):
    machine.path("/run/key").write_text(key[0])
    machine.run("sh", "-ec", f"""
        useradd --user-group --home-dir {HOME} --password '*' ops; echo 'ops ALL=(ALL) NOPASSWD: ALL' > /etc/sudoers.d/ops
        mkdir -p {HOME}/.ssh /run/sshd; cd {HOME}/.ssh; chmod 600 /run/key; cp /run/key id_ed25519
        echo '{key[1]}' > authorized_keys; echo '* {key[1]}' > known_hosts; chown -R ops: {HOME}
        systemd-run /usr/sbin/sshd -D -f /dev/null -h /run/key -o 'Subsystem sftp internal-sftp'""", timeout=300)
    wait_for("sshd listens", lambda: machine.run("ss", "-Hltn", "sport = 22"))


@contextmanager
def installed_machines(debs, addresses):
    """Yields the topology, and the machines by name. Those of controllers begin with c."""
    with temporary_directory() as directory, private_namespaces(), ExitStack() as stack:
        topology, key, machines = Topology(), make_key(directory), {}
        for name, address in addresses.items():
            role = "server" if name.startswith("c") else "client"
            machines[name] = stack.enter_context(installed_machine(topology, debs, name, address, role))
            _add_user(machines[name], key)
        yield topology, machines


@contextmanager
def installed_fleet(debs):
    with installed_machines(debs, ADDRESSES) as (_, machines):
        yield Fleet(**machines)
