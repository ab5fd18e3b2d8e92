"""A cluster that two restores have split, with the timelines and journals that 0.6.0 has added."""

from tunnelkit.world import World

from .recording import RESTORED

BACKUP = RESTORED / "c1.backup"
ON_EMPTY_MACHINE, IN_PLACE, SWITCHED_OFF = CONTROLLERS = ("c1", "c2", "c3")
LATER = "w2"
"""It has joined the restored c1, so no other controller knows it."""


class Restored(World):
    """Each controller is on a timeline of its own, and none has met another since."""

    def __init__(self, programs, children):
        RESTORED.mkdir(mode=0o700, exist_ok=True)
        super().__init__(programs, RESTORED, children)
        for number, name in enumerate(CONTROLLERS, start=11):
            self.host(name, f"203.0.113.{number}")
            self.machine(name, "server")
        self.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
        for name in "w1", LATER:
            self.machine(name, "client")

    def journal(self, name):
        return self[name].configuration.with_suffix(".restored")

    def split_from(self, name):
        """The controllers on other timelines that this one reports, with their states."""
        return {other["name"]: other["state"] for other in self[name].status().get("split", {}).get("others", [])}
