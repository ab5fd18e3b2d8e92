"""A disk whose fsync blocks for as long as a test wants."""

import time
from contextlib import contextmanager
from pathlib import Path

from tunnelkit.commands import run, wait_for


class Disk:
    """That of one machine, for the programs that it starts from now on. Its launcher has to end with env(1)."""

    def __init__(self, machine):
        self.directory = machine.root / "disk"
        self.directory.mkdir()
        library, source = self.directory / "stalled-disk.so", Path(__file__).with_name("stalled-disk.c")
        run("cc", "-shared", "-fPIC", f'-DDIRECTORY="{self.directory}"', "-o", library, source)
        machine.launcher.append(f"LD_PRELOAD={library}")

    @contextmanager
    def stalled(self):
        self._stall_programs_since(0)
        try:
            yield
        finally:
            (self.directory / "stalled").unlink()

    def release_running_programs(self):
        """Their successors stay stalled."""
        self._stall_programs_since(time.monotonic_ns())

    def wait_until_needed(self):
        wait_for("a program waits for the disk", (self.directory / "waiting").exists)

    def _stall_programs_since(self, nanoseconds):
        (self.directory / "waiting").unlink(missing_ok=True)
        (self.directory / "next").symlink_to(str(nanoseconds))
        (self.directory / "next").replace(self.directory / "stalled")
