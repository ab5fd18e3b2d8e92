"""kill_after.py COUNT COMMAND...: kills the command when it reports its step number COUNT. Prints `killed` or `finished`."""

import os
import subprocess
import sys
import time
from contextlib import suppress
from pathlib import Path


def is_blocked(process):
    with suppress(OSError):
        return any("pipe_write" in task.read_text() for task in Path(f"/proc/{process.pid}/task").glob("*/wchan"))
    return False


# In packet mode, each write takes one of the pipe's slots. The command then stops at an exact line, and cannot run ahead.
reader, writer = os.pipe2(os.O_DIRECT | os.O_NONBLOCK)
with suppress(BlockingIOError):
    while True:
        os.write(writer, b"-")
os.set_blocking(writer, True)
for _ in range(int(sys.argv[1]) - 1):
    os.read(reader, 1)
with subprocess.Popen(sys.argv[2:], stdout=writer) as command:
    while command.poll() is None and not is_blocked(command):
        time.sleep(0.02)
    command.kill()
print({0: "finished", -9: "killed"}[command.returncode])
