"""Controllers and workers on loopback, set up as an operator would."""

import json

from tunnelkit.commands import attempt, wait_for
from tunnelkit.machines import Machine
from tunnelkit.network import LOOPBACK, free_ports


class LoopbackCluster:
    def __init__(self, directory, programs, children):
        self.directory = directory
        self.programs = programs
        self.children = children
        self.controllers = []
        self.ports = {}
        """Where each controller listens, by its name."""

    def machine(self, name, role):
        return Machine(self.directory / name, role, self.programs, self.children)

    def host(self, name):
        return LOOPBACK

    def controller(self, name, *options):
        machine, self.ports[name] = self.machine(name, "server"), free_ports(1)[0]
        command = ["join", self.controllers[0].invite("--controller")] if self.controllers else ["init"]
        machine.set_up(*command, "--advertise", f"{self.host(name)}:{self.ports[name]}", "--listen", self.host(name), *options)
        self.controllers.append(machine)
        return machine

    def worker(self, name, *options, keys="links: 1"):
        machine = self.machine(name, "client")
        machine.drop_in(keys)
        machine.set_up("join", self.controllers[0].invite(name), *options)
        return machine

    def command(self, machine, *arguments):
        return [str(word) for word in (self.programs / "gotunnelctl", *arguments, "--socket", machine.admin.path)]

    def attempt(self, machine, *arguments, **options):
        return attempt(*self.command(machine, *arguments), **options)

    def run(self, machine, *arguments):
        result = self.attempt(machine, *arguments)
        assert result.returncode == 0, result
        return result.stdout

    def refusal(self, machine, code, *arguments):
        """The one line with which a command fails."""
        result = self.attempt(machine, *arguments)
        assert (result.returncode, result.stdout, len(result.stderr.splitlines())) == (code, "", 1), result
        return result.stderr

    @staticmethod
    def workers(controller):
        return {row["name"]: row for row in controller.admin.get_json("/v1/workers")}

    def bystander(self, *workers):
        """A controller that has no session with any of the workers, once it knows that they are online."""
        def find():
            for controller in self.controllers:
                rows = [self.workers(controller)[worker.name] for worker in workers]
                servers = [link["server"] for row in rows for link in row["links"]]
                if all(row["state"] == "online" for row in rows) and controller.name not in servers:
                    return controller
            return None

        return wait_for("a controller has no session with the workers", find)

    def doctor(self, machine):
        """The warnings and faults as `STATUS CHECK SUBJECT: MESSAGE; REMEDY`, except about this kernel's congestion control."""
        options = ["--json", "--timeout", 3, "--config", machine.configuration]
        result = attempt(*machine.launcher, self.programs / "gotunnelctl", "doctor", *options, timeout=120)
        return [
            f"{line['status']} {line['check']} {line.get('subject', '')}: {line['message']}; {line.get('remedy', '')}"
            for daemon in json.loads(result.stdout)["daemons"] for line in daemon["checks"]
            if line["status"] in ("warning", "fault") and line["check"] != "congestion"]
