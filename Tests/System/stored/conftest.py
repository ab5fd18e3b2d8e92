import time
from pathlib import Path

import pytest

from support.namespaces import private_namespaces
from support.processes import run, supervised

from .site import MACHINES, WORK, Site


@pytest.fixture
def site(programs):
    with private_namespaces(), supervised(WORK) as children:
        MACHINES.mkdir(parents=True)
        yield Site(programs, children)


@pytest.fixture
def set_clock(directory, monkeypatch):
    """Takes a Unix time, for the programs that are started from then on."""
    def shift_to(seconds):
        library, source = directory / "shifted-clock.so", Path(__file__).with_name("shifted-clock.c")
        run("cc", "-shared", "-fPIC", f"-DSHIFT=({int(seconds - time.time())}L)", "-o", library, source)
        monkeypatch.setenv("LD_PRELOAD", str(library))

    return shift_to
