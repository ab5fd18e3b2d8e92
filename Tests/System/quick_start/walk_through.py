"""Types the commands of a page of the manual at terminals, and compares what they print with the page."""

import os
import pty
import re
import subprocess
import termios
from contextlib import suppress
from dataclasses import dataclass, replace

from tunnelkit.commands import wait_for

from support import ROOT
from support.terminal import PROMPT

COLUMNS = 120
VARYING = re.compile(r"(?<!\S)(\d+\.\d+\.\d+([+~]\S+)?|leader|voter)(?!\S)")
"""The version, and which controller has won the election."""


@dataclass(frozen=True)
class Step:
    machine: str
    command: str
    output: str
    """What the page shows of it. `…` stands for any text. If the page shows nothing, any output will do."""

    def repeated(self, given, wanted):
        """The step that a page gives for the controller with one number, for that with another."""
        def renamed(text):
            return re.sub(rf"\b(c|controller-|203\.0\.113\.1){given}\b", rf"\g<1>{wanted}", text)

        return replace(self, machine=renamed(self.machine), command=renamed(self.command), output=renamed(self.output))


def steps_of(page):
    """Those of every console block. A block with commands for c2 is repeated for c3."""
    steps = []
    for block in re.findall(r"(?s)```console\n(.*?)```", (ROOT / page).read_text()):
        found = [Step(*parts) for parts in re.findall(r"(?m)^(\w+)# (.*)\n((?:(?!\w+# ).*\n)*)", block)]
        assert found, f"{page} has a block without a prompt: {block}"
        steps += found
        if any(step.machine == "c2" for step in found):
            steps += [step.repeated(2, 3) for step in found]
    return steps


def matches(shown, printed):
    """Line breaks and the widths of columns do not count, nor does anything in `VARYING`."""
    shown, printed = (VARYING.sub("_", text) for text in (shown, printed))
    parts = [re.escape(" ".join(part.split())) for part in shown.split("…")]
    return not shown or re.fullmatch(".*".join(parts), " ".join(printed.split()))


def type_at(machine, directory, command):
    """Returns what a terminal shows of a command that has to succeed. Each question is answered with y."""
    own, other = pty.openpty()
    termios.tcsetwinsize(other, (24, COLUMNS))
    shell = ["setsid", "--ctty", "--wait", "bash", "-o", "pipefail", "-c", command]
    words = ["timeout", "300", *machine.command("env", "--chdir", str(directory), "HOME=/root", *shell)]
    with open(own, "r+b", buffering=0) as terminal, subprocess.Popen(words, stdin=other, stdout=other, stderr=other) as process:
        os.close(other)
        shown = b""
        # A terminal that its last process has closed gives EIO.
        with suppress(OSError):
            while part := terminal.read(4096):
                shown += part
                if shown.endswith(PROMPT):
                    terminal.write(b"y\n")
    # A progress line is overwritten after a carriage return, or after the cursor has moved up.
    text = re.sub(r".*\n\x1b\[A|.*\r|\x1b\[[\d;]*[mKJ]", "", shown.decode().replace("\r\n", "\n"))
    assert process.returncode == 0, f"'{command}' ended with code {process.returncode}:\n{text}"
    return text


class Reader:
    """Follows a page. `placeholders` has the values that the reader copies from earlier output; STRING is the last invitation."""

    def __init__(self, machines, directory, **placeholders):
        self._machines, self._directory, self._placeholders = machines, directory, placeholders

    def follow(self, step):
        command = re.sub(r"\b[A-Z]+\b", lambda word: self._placeholders.get(word[0], word[0]), step.command)
        if step.command == "gotunnelctl nodes":
            # A worker links to a new controller a moment after that has joined.
            wait_for("the machines are as on the page", lambda: self._type(step, command))
        else:
            self._type(step, command)

    def _type(self, step, command):
        printed = type_at(self._machines[step.machine], self._directory, command)
        # With pytest's -s, this is the transcript from which to update the page.
        print(f"{step.machine}# {step.command}\n{printed}", end="")
        if invitation := re.search(r"gtj1_[\w-]+", printed):
            self._placeholders["STRING"] = invitation[0]
        assert matches(step.output, printed), f"the page shows\n{step.output}but '{step.command}' printed\n{printed}"
        return True
