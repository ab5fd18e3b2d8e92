"""The README's quick start for a plain tunnel."""

import re

from labkit.manual import code_block


def readme_commands():
    """Each with the host of its prompt."""
    commands = re.findall(r"(?m)^([a-z0-9]+)# (.*)$", code_block("README.md", "quick start: tunnel"))
    assert commands, "the README's quick start has no commands"
    return commands


class Terminal:
    def __init__(self, run):
        """`run` takes a host and a command line, and returns the output."""
        self._run = run
        self._invitation = ""

    def enter(self, host, line):
        """Runs a line as the operator would type it. STRING stands for the last invitation that was printed."""
        output = self._run(host, line.replace("STRING", self._invitation))
        if invitation := re.search(r"gtj1_[\w-]+", output):
            self._invitation = invitation[0]
        return output
