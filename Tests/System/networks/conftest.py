import os
import shutil

import pytest
from tunnelkit.commands import run
from tunnelkit.namespaces import private_namespaces
from tunnelkit.network import LOOPBACK

from .fronts import FRONT, FRONT_INSIDE, FRONT_NAME, SERVERS, WEBSITE, WORKER, Fronts


@pytest.fixture
def network(monkeypatch):
    """All addresses on one loopback interface. Routes choose the source address by the destination."""
    for name in [name for name in os.environ if name.startswith("SSL_CERT_")]:
        monkeypatch.delenv(name)
    with private_namespaces():
        sources = {FRONT: WORKER} | dict.fromkeys([*SERVERS.values(), WEBSITE], FRONT_INSIDE)
        for address in [WORKER, FRONT_INSIDE, *sources]:
            run("ip", "address", "add", f"{address}/32", "dev", "lo")
        for destination, source in sources.items():
            run("ip", "route", "replace", "table", "local", "local", destination, "dev", "lo", "src", source)
        yield


@pytest.fixture
def site(network, directory, programs, children):
    """In the test's mount namespace, the front's name resolves, and its certificate is the system's only CA."""
    site = Fronts(directory, programs, children)
    names = f"{FRONT_NAME} other.example.org a.wild.example.org a.b.wild.example.org"
    (directory / "hosts").write_text(f"{LOOPBACK} localhost\n{FRONT} {names}\n")
    run("mount", "--bind", directory / "hosts", "/etc/hosts")
    run("mount", "--bind", shutil.copy(site.certificate, directory / "system-cas.crt"), "/etc/ssl/certs/ca-certificates.crt")
    return site
