"""Machines that `gotunnelctl init` and `join` set up with --root, so without systemd."""

import json
import os
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from .admin import AdminSocket, output_of
from .mixed import TIMEOUT
from .processes import Children, wait_until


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
    def name(self) -> str:
        return self.root.name

    @property
    def configuration(self) -> Path:
        return self.root / f"etc/gotunnel/{self.role}.yaml"

    @property
    def state(self) -> Path:
        return self.root / f"var/lib/gotunnel/{self.role}"

    @property
    def admin(self) -> AdminSocket:
        return AdminSocket(self.root / f"run/gotunnel/{self.role}.sock")

    def ctl(self, *arguments: str) -> Any:
        """The JSON output of a command for the daemon."""
        return self._run(*arguments, "--socket", self.admin.path)

    def setup_command(self, *arguments: str) -> Any:
        """The JSON output of init, join or leave."""
        return self._run(*arguments, "--root", self.root)

    def set_up(self, *arguments: str) -> None:
        """Repeats init or join once the daemon runs, because it then waits until the daemon works."""
        self.setup_command(*arguments, "--name", self.name)
        self.start()
        self.setup_command(*arguments, "--name", self.name)

    def invite(self, *arguments: str) -> str:
        return str(self.ctl("invite", *arguments)["invitation"])

    def start(self) -> None:
        command = [*self.launcher, self.programs / f"gotunnel-{self.role}", "--config", self.configuration]
        self.children.start(self.name, command)
        self.wait(f"{self.name} answers", lambda: self.admin.get_json("/v1/status"))

    def stop(self) -> None:
        self.children.stop(self.name)

    def configure(self, *lines: str) -> None:
        """Adds keys to the configuration, as an operator would, and restarts the daemon."""
        self.stop()
        with self.configuration.open("a") as file:
            file.writelines(f"  {line}\n" for line in lines)
        self.start()

    def wait(self, what: str, condition: Callable[[], object]) -> None:
        wait_until(what, condition, self.children, TIMEOUT, pause=0.1)

    def _run(self, *arguments: str | Path) -> Any:
        return json.loads(output_of([*self.launcher, self.programs / "gotunnelctl", *arguments, "--json"]))


def forget_proxies() -> None:
    """`join` would dial through this machine's proxy, and write it into the configuration."""
    for variable in [name for name in os.environ if name.lower().endswith("_proxy")]:
        del os.environ[variable]
