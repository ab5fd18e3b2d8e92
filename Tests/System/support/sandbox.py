"""A real systemd in namespaces of its own (scripts/systemd-sandbox). Tests stay outside, and reach in."""

import json
import subprocess
from contextlib import contextmanager
from pathlib import Path

from tunnelkit import commands
from tunnelkit.namespaces import network_namespace

from . import ROOT, logs


class Sandbox:
    def __init__(self, init):
        self.init = init

    def path(self, path):
        """Where this process finds a file of the sandbox."""
        return Path(f"/proc/{self.init}/root{path}")

    def network(self, name=None):
        """Enters the sandbox's network namespace, or one that `ip netns` has made in it."""
        return network_namespace(self.path(f"/run/netns/{name}") if name else f"/proc/{self.init}/ns/net")

    def command(self, *words):
        """The command line that runs `words` inside."""
        namespaces = ["--mount", "--pid", "--ipc", "--uts", "--net", "--root", "--wd"]
        return ["nsenter", f"--target={self.init}", *namespaces, "--", *words]

    def run(self, *words, **options):
        return commands.run(*self.command(*words), **options)

    def attempt(self, *words, **options):
        return commands.attempt(*self.command(*words), **options)

    def ctl(self, *arguments):
        """The JSON output of the installed gotunnelctl."""
        return json.loads(self.run("gotunnelctl", *arguments, "--json", timeout=90))

    def journal(self, *options):
        self.run("journalctl", "--sync")
        return self.run("journalctl", "--no-pager", *options)


@contextmanager
def systemd_sandbox(*options):
    """`options` are those of scripts/systemd-sandbox. A failure shows the journal of gotunnel's units."""
    # The sandbox lasts until cat's input is closed, which also happens if this process is killed.
    command = [ROOT / "scripts/systemd-sandbox", "run", *options, "--", "sh", "-c", "echo $SANDBOX_INIT; exec cat"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        init = process.stdout.readline()
        assert init, f"scripts/systemd-sandbox ended with code {process.wait()}"
        sandbox = Sandbox(int(init))
        if "--writable" in options:
            # Or man-db indexes all of this machine's pages at every installation.
            sandbox.path("/var/lib/man-db/auto-update").unlink(missing_ok=True)
        with logs.on_failure(lambda: sandbox.journal("--output=short-precise", "--lines=40", "--unit=gotunnel-*")):
            yield sandbox


@contextmanager
def installed_machine(topology, debs, name, address, role, *options):
    """A sandbox that is a host of the topology, and has the packages for a server or a client."""
    with systemd_sandbox("--writable", "--bind", debs, *options) as machine:
        topology.adopt(name, machine.init)
        topology.host(name, address)
        machine.run("sh", "-ec", f"""
            hostname {name}; echo 127.0.0.1 localhost {name} > /etc/hosts
            test -e /dev/net/tun || {{ mkdir -p /dev/net; mknod -m 666 /dev/net/tun c 10 200; }}
            dpkg --force-unsafe-io --install {debs}/gotunnel-common_*.deb {debs}/gotunnel-{role}_*.deb""", timeout=300)
        yield machine
