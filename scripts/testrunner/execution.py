"""Runs one job: with a timeout, as the right user, and in a network namespace if others run beside it."""

import itertools
import os
import subprocess
import tempfile
import threading
import time
from types import TracebackType
from typing import Self

from .model import CANNOT_RUN_HERE, ROOT, Job, Load, Result, Root, Suite

AS_ROOT = str(ROOT / "scripts/as-root")
# Otherwise one job could take the port of a server that another has just killed.
OWN_NETWORK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
TIMED_OUT = (124, 137)
# SWIFT_ROOT is where a program with a static runtime finds swift-backtrace, to explain a crash.
PROLOGUE = """source scripts/environment.sh
export SWIFT_ROOT=$(swiftc -print-target-info | sed -n 's|.*"runtimeResourcePath": "\\(.*\\)/lib/swift".*|\\1|p')
"""
# A test program and the servers that it starts have process groups of their own, so they are found by their environment.
END_MARKED = 'grep -lsxz "$0" /proc/[0-9]*/environ | cut -d / -f 3 | xargs -r kill'
WRITTEN_BY_TESTS = ("reports", ".git/index", ".build-compat", ".build-platforms")


def _succeeds(*command: str) -> bool:
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


class Executor:
    def __init__(self, suites: list[Suite]) -> None:
        wants_root = any(job.root != Root.UNUSED for suite in suites for job in suite.jobs)
        authorise = [AS_ROOT, "--authorise", "make the namespaces of tests"]
        self._has_root = os.geteuid() == 0 or (wants_root and subprocess.call(authorise) == 0)
        self.can_isolate = self._has_root and _succeeds(AS_ROOT, *OWN_NETWORK, "true")
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        self._running: dict[str, subprocess.Popen[bytes]] = {}
        self._is_stopped = False

    def __enter__(self) -> Self:
        (ROOT / "reports").mkdir(exist_ok=True)
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.stop()
        self._return_files()

    def stop(self) -> None:
        """Ends the jobs that run, after they have torn their fixtures down. No other starts."""
        with self._lock:
            self._is_stopped = True
            running, self._running = self._running, {}
        for process in running.values():
            self._privileged("kill", str(process.pid))
        for mark, process in running.items():
            process.wait()
            self._privileged("sh", "-c", END_MARKED, mark)

    def run(self, job: Job, timeout: int, programs: str = "", shows_output: bool = True) -> Result:
        if job.root == Root.REQUIRED and not self._has_root:
            return Result(CANNOT_RUN_HERE, "needs root")
        # A build gets no mark: SwiftPM plans anew whenever the environment differs.
        mark = f"GOTUNNEL_TEST_JOB={os.getpid()}.{next(self._numbers)}"
        variables = [mark, f"GOTUNNEL_PROGRAMS={ROOT / programs}"] if programs else []
        command = [*self._launcher(job), "env", *variables, "timeout", "--kill-after=60", str(timeout)]
        command += ["bash", "-c", PROLOGUE + job.command]
        began = time.monotonic()
        code, output = self._capture(command, mark, shows_output)
        if code in TIMED_OUT:
            output += f"test: timed out after {timeout} s: {job.command}\n"
            self._privileged("sh", "-c", END_MARKED, mark)
        if job.root != Root.UNUSED:
            self._return_files()
        return Result(code, output, time.monotonic() - began)

    def _capture(self, command: list[str], mark: str, shows_output: bool) -> tuple[int, str]:
        # Not a pipe, which a process that the job has left behind would hold open.
        with tempfile.NamedTemporaryFile("ab") as log, open(log.name, errors="replace") as reader:
            with self._lock:
                if self._is_stopped:
                    return 130, ""
                process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
                self._running[mark] = process
            code, output = None, ""
            while code is None:
                time.sleep(0.2)
                code = process.poll()
                output += (text := reader.read())
                if shows_output:
                    print(text, end="", flush=True)
        with self._lock:
            self._running.pop(mark, None)
        return code, output

    def _launcher(self, job: Job) -> list[str]:
        if job.load == Load.COMPUTING:
            return ["nice", "-n", "19"]
        if job.load == Load.WAITING and self.can_isolate:
            user = ["setpriv", f"--reuid={os.getuid()}", f"--regid={os.getgid()}", "--init-groups", "env"]
            user += [f"{name}={os.environ.get(name, '')}" for name in ("HOME", "USER", "LOGNAME")]
            return [AS_ROOT, *OWN_NETWORK, *(user if job.root == Root.UNUSED and os.geteuid() != 0 else [])]
        return [AS_ROOT] if job.root != Root.UNUSED and self._has_root else []

    def _privileged(self, *command: str) -> None:
        launcher = [AS_ROOT] if self._has_root else []
        # In the background, or sudo would put the terminal into raw mode.
        subprocess.run([*launcher, *command], stdin=subprocess.DEVNULL, capture_output=True, process_group=0, check=False)

    def _return_files(self) -> None:
        if self._has_root and os.geteuid() != 0:
            self._privileged("chown", "--recursive", "--from=0", f"{os.getuid()}:{os.getgid()}", *WRITTEN_BY_TESTS)
