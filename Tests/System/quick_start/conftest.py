import platform

import pytest
from tunnelkit.commands import attempt

from support import ROOT
from support.readme import Terminal
from support.sandbox import systemd_sandbox


def unpack_systemd_247():
    """That of Debian 11. Like 249, it cannot load a directory of credentials."""
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 machine")
    overlay, packages = ROOT / ".build-platforms/systemd", ["systemd", "libsystemd0"]
    unpacked = attempt(ROOT / "scripts/unpack-debs", "--no-dependencies", overlay, "bullseye", "amd64", *packages, timeout=None)
    if unpacked.returncode != 0:
        pytest.skip(f"cannot download the systemd of Debian 11: {unpacked.stderr}")
    return overlay


@pytest.fixture(scope="module", params=["own-systemd", pytest.param("systemd-247", marks=pytest.mark.platforms)])
def sandbox(request, debs):
    root = ["--overlay", unpack_systemd_247()] if request.param == "systemd-247" else ["--writable"]
    with systemd_sandbox(*root, "--bind", debs) as sandbox:
        sandbox.run("ip", "address", "add", "203.0.113.11/32", "dev", "lo")
        sandbox.run("mkdir", "-p", "/var/cache/apt/archives/partial", "/var/log/apt")
        yield sandbox


@pytest.fixture(scope="module")
def terminal(sandbox, debs):
    """The controller and the worker share the sandbox, which takes the host name of each command's prompt."""
    def run(host, line):
        sandbox.run("hostname", host)
        return sandbox.run("env", "--chdir", debs, "bash", "-c", line, timeout=300)

    return Terminal(run)
