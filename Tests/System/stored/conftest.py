import ctypes
import json
import shutil
import socket
import time
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit.commands import run
from tunnelkit.namespaces import private_namespaces

from support.processes import supervised

from .recording import CHECKED_AT, HOST_NAME, MACHINES, RECORDINGS, WORK, Recording

CLONE_NEWUTS = 0x4000000


@contextmanager
def private_host_name(name):
    libc = ctypes.CDLL(None)
    with open("/proc/thread-self/ns/uts") as own:
        if libc.unshare(CLONE_NEWUTS) != 0:
            pytest.skip("needs permission to make namespaces")
        try:
            socket.sethostname(name)
            yield
        finally:
            libc.setns(own.fileno(), CLONE_NEWUTS)


@pytest.fixture
def site(programs):
    with private_namespaces(), private_host_name(HOST_NAME), supervised(WORK) as children:
        MACHINES.mkdir(parents=True)
        yield Recording(programs, children)


@pytest.fixture
def set_clock(directory, monkeypatch):
    """Takes a Unix time, for the programs that are started from then on."""
    def shift_to(seconds):
        library, source = directory / "shifted-clock.so", Path(__file__).with_name("shifted-clock.c")
        run("cc", "-shared", "-fPIC", f"-DSHIFT=({int(seconds - time.time())}L)", "-o", library, source)
        monkeypatch.setenv("LD_PRELOAD", str(library))

    return shift_to


@pytest.fixture(params=RECORDINGS, ids=lambda path: path.parent.name)
def recording(request, site, set_clock):
    """Restores the machines' files, and returns the facts that were recorded with them."""
    facts = json.loads((request.param / "facts.json").read_text())
    for name, mode in facts["modes"].items():
        if name.endswith("/"):
            (MACHINES / name).mkdir()
        else:
            shutil.copyfile(request.param / name, MACHINES / name)
        (MACHINES / name).chmod(int(mode, 8))
    site.commands = facts["commands"]
    set_clock(CHECKED_AT)
    return facts
