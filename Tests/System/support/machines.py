"""Machines that `gotunnelctl init` and `join` set up with --root, so without systemd."""

import json
from dataclasses import dataclass, field
from pathlib import Path

from tunnelkit.admin import AdminSocket, output_of
from tunnelkit.processes import Children, wait_until

from . import TIMEOUT


@dataclass
class Machine:
    root: Path
    role: str
    """server or client."""
    programs: Path
    children: Children
    launcher: list[str] = field(default_factory=list)
    """What runs the programs, such as an emulator."""

    @property
    def name(self):
        return self.root.name

    @property
    def configuration(self):
        return self.root / f"etc/gotunnel/{self.role}.yaml"

    @property
    def state(self):
        return self.root / f"var/lib/gotunnel/{self.role}"

    @property
    def admin(self):
        return AdminSocket(self.root / f"run/gotunnel/{self.role}.sock")

    def ctl(self, *arguments):
        """The JSON output of a command for the daemon."""
        return self._run(*arguments, "--socket", self.admin.path)

    def setup_command(self, *arguments):
        """The JSON output of init, join or leave."""
        return self._run(*arguments, "--root", self.root)

    def set_up(self, *arguments):
        """Repeats init or join once the daemon runs, because it then waits until the daemon works."""
        self.setup_command(*arguments, "--name", self.name)
        self.start()
        self.setup_command(*arguments, "--name", self.name)

    def invite(self, *arguments):
        return str(self.ctl("invite", *arguments)["invitation"])

    def start(self):
        command = [*self.launcher, self.programs / f"gotunnel-{self.role}", "--config", self.configuration]
        self.children.start(self.name, command)
        self.wait(f"{self.name} answers", lambda: self.admin.get_json("/v1/status"))

    def stop(self):
        self.children.stop(self.name)

    def configure(self, *lines):
        """Adds keys to the configuration, as an operator would, and restarts the daemon."""
        self.stop()
        with self.configuration.open("a") as file:
            file.writelines(f"  {line}\n" for line in lines)
        self.start()

    def wait(self, what, condition):
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def _run(self, *arguments):
        return json.loads(output_of([*self.launcher, self.programs / "gotunnelctl", *arguments, "--json"]))
