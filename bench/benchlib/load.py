"""Running the load program (bench/load.c) and other generators, and reading what they say."""

import json
import subprocess
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Iterator

PATIENCE_SECONDS = 900
"""After this a generator is given up. (The load program itself notices sooner that nothing moves.)"""


class Void(Exception):
    """A measurement that says nothing: the generator failed, or requests did."""


@contextmanager
def started(words: list) -> Iterator[subprocess.Popen]:
    """A generator that runs beside what is in the `with` block, and does not outlive it."""
    with subprocess.Popen([str(word) for word in words], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            if process.poll() is None:
                process.kill()


def output_of(process: subprocess.Popen) -> str:
    """Waits for a generator to end, and returns what it printed."""
    try:
        output, complaint = process.communicate(timeout=PATIENCE_SECONDS)
    except subprocess.TimeoutExpired:
        raise Void(f"'{' '.join(process.args)}' did not end") from None
    if process.returncode != 0:
        raise Void(f"'{' '.join(process.args)}' ended with code {process.returncode}: {complaint.strip()}")
    return output


@dataclass(frozen=True)
class Load:
    """The load program, and the words of a command to run it elsewhere, such as `ip netns exec NAME`."""
    program: Path
    within: tuple[str, ...] = ()

    def command(self, *arguments) -> list:
        """The words that run it."""
        return [*self.within, self.program, *arguments]

    def started(self, *arguments) -> AbstractContextManager[subprocess.Popen]:
        """The program beside what is in the `with` block; see `result_of`."""
        return started(self.command(*arguments))

    def run(self, *arguments) -> dict:
        """Runs it to its end. Returns what it measured."""
        with self.started(*arguments) as process:
            return self.result_of(process)

    @staticmethod
    def result_of(process: subprocess.Popen) -> dict:
        """Waits for a started one. Returns what it measured."""
        return json.loads(output_of(process))
