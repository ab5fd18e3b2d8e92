import platform
import re

import pytest

from support import ROOT
from support.processes import attempt, run_script, temporary_directory
from support.sandbox import systemd_sandbox


class Terminal:
    """The controller and the worker share the sandbox, which takes the host name of each command's prompt."""

    def __init__(self, sandbox, directory):
        self._sandbox = sandbox
        self._directory = directory
        self._invitation = ""

    def enter(self, host, line):
        """Runs a line as the operator would type it. STRING stands for the last invitation that was printed."""
        self._sandbox.run("hostname", host)
        command = line.replace("STRING", self._invitation)
        output = self._sandbox.run("env", "--chdir", self._directory, "bash", "-c", command, timeout=300)
        if invitation := re.search(r"gtj1_[\w-]+", output):
            self._invitation = invitation[0]


def unpack_systemd_247():
    """That of Debian 11. Like 249, it cannot load a directory of credentials."""
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 machine")
    overlay, packages = ROOT / ".build-platforms/systemd", ["systemd", "libsystemd0"]
    unpacked = attempt(ROOT / "scripts/unpack-debs", "--no-dependencies", overlay, "bullseye", "amd64", *packages, timeout=None)
    if unpacked.returncode != 0:
        pytest.skip(f"cannot download the systemd of Debian 11: {unpacked.stderr}")
    return overlay


@pytest.fixture(scope="package")
def debs(programs):
    with temporary_directory() as directory:
        directory.chmod(0o755)  # for apt's own user
        run_script("scripts/make-deb", "server", "client", env={"COMPRESSION": "none", "DIST": directory})
        yield directory


@pytest.fixture(scope="module", params=["own-systemd", pytest.param("systemd-247", marks=pytest.mark.platforms)])
def sandbox(request, debs):
    root = ["--overlay", unpack_systemd_247()] if request.param == "systemd-247" else ["--writable"]
    with systemd_sandbox(*root, "--bind", debs) as sandbox:
        sandbox.run("ip", "address", "add", "203.0.113.11/32", "dev", "lo")
        sandbox.run("mkdir", "-p", "/var/cache/apt/archives/partial", "/var/log/apt")
        # Indexing the manual pages takes longer than the tests.
        sandbox.path("/var/lib/man-db/auto-update").unlink(missing_ok=True)
        yield sandbox


@pytest.fixture(scope="module")
def terminal(sandbox, debs):
    return Terminal(sandbox, debs)
