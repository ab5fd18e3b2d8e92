"""Commands that a person types at a terminal."""

import os
import pty
import re
import subprocess
import termios
from contextlib import suppress

from tunnelkit.commands import TIMEOUT

PROMPT = b"[y/N] "
COLUMNS, LINES = 80, 24


def show(command):
    """Returns what the command prints on a terminal of the usual size, and its exit code."""
    own, other = pty.openpty()
    termios.tcsetwinsize(other, (LINES, COLUMNS))
    words = ["timeout", "--foreground", "120", *map(str, command)]
    with open(own, "rb", buffering=0) as terminal, subprocess.Popen(words, stdin=other, stdout=other, stderr=other) as process:
        os.close(other)
        shown = b""
        with suppress(OSError):
            while part := terminal.read(4096):
                shown += part
        # A progress line moves the cursor up, and replaces the one before it.
        return re.sub(r".*\n\x1b\[A", "", shown.decode().replace("\r\n", "\n")), process.wait(TIMEOUT)


def screen(command, code=0):
    """Returns the output of a command, which has to fit that terminal together with the next prompt."""
    text, actual = show(command)
    lines = text.splitlines()
    assert actual == code and len(lines) < LINES and max(map(len, lines)) <= COLUMNS, f"exit code {actual}:\n{text}"
    return text


def answer(command, reply):
    """Returns what the command has shown before its question, and its exit code. It fails if there is no question."""
    own, other = pty.openpty()
    words = ["timeout", "--foreground", "120", *map(str, command)]
    with open(own, "r+b", buffering=0) as terminal, subprocess.Popen(words, stdin=other, stdout=other, stderr=other) as process:
        os.close(other)
        shown = b""
        # A terminal that its last process has closed gives EIO.
        with suppress(OSError):
            while not shown.endswith(PROMPT):
                shown += terminal.read(1)
            terminal.write(f"{reply}\n".encode())
            while terminal.read(4096):
                pass
        assert shown.endswith(PROMPT), f"no question was asked: {shown}"
        return shown.decode(), process.wait(TIMEOUT)
