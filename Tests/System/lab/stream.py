"""Output of a long-running kubectl, line by line."""

import contextlib
import subprocess
import threading
import time

from labkit.lab import KUBELAB, TIMEOUT, spawn


class Lines:
    """Collects lines in the background, each with the monotonic time of its arrival."""

    def __init__(self, source):
        self.received = []
        self.ended = None
        """When the source was closed."""
        self._taken = 0
        self.reader = threading.Thread(target=self._read, args=(source,), daemon=True)
        self.reader.start()

    def _read(self, source):
        with contextlib.suppress(ValueError):  # the pipe is closed when the command is ended
            for line in source:
                self.received.append((time.monotonic(), line.strip()))
        self.ended = time.monotonic()

    def take(self):
        """Waits for the next line."""
        deadline = time.monotonic() + TIMEOUT
        while self.reader.is_alive() and self._taken == len(self.received) and time.monotonic() < deadline:
            time.sleep(0.02)
        last = [line for _, line in self.received[-3:]]
        assert self._taken < len(self.received), f"kubectl printed nothing more after {last}"
        self._taken += 1
        return self.received[self._taken - 1][1]


@contextlib.contextmanager
def follow(*arguments, via):
    command = [KUBELAB, "kubectl", f"@{via}", *arguments]
    with spawn(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        yield Lines(process.stdout or ())
