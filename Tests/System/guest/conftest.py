import platform
import shutil
from contextlib import ExitStack
from functools import partial

import pytest
from labkit.lab import CACHE
from tunnelkit.namespaces import private_namespaces

from support import ROOT, logs
from support.processes import run_script, supervised, temporary_directory
from support.readme import Terminal, readme_commands

from .machine import FILES, IMAGE, KERNELS, Guest, make_disk, start_network

PAIRS = {"backport": {"c1": "trixie-backports", "w1": "trixie-backports"}, "stable": {"c1": "bookworm", "w1": "trixie"}}
"""Each guest's kernel. Setting a pair up takes longer than its tests, so two kernels share one."""


def pytest_configure(config):
    config.addinivalue_line("markers", "pair(name): the only pair of guests on which the test runs")


def pytest_collection_modifyitems(config, items):
    def is_wanted(item):
        marker = item.get_closest_marker("pair")
        return not marker or item.callspec.params["guests"] in marker.args

    config.hook.pytest_deselected(items=[item for item in items if not is_wanted(item)])
    items[:] = filter(is_wanted, items)


def pack_files(directory, debs):
    """The packages, and the lab without its control plane, which is too slow under emulation."""
    files = directory / "files"
    shutil.copytree(debs, files)
    shutil.copytree(ROOT / "cluster/lab", files / "lab")
    run_script("cluster/lab/make-images", CACHE)
    unused = shutil.ignore_patterns("kube-*", "kubectl", "etcdctl", "coredns.tar", "files", "*.deb", "specs*", "flanneld.tar")
    shutil.copytree(CACHE, files / "lab-cache", symlinks=True, ignore=unused)
    image = make_disk(files, directory / "files.img")
    shutil.rmtree(files)
    return image


@pytest.fixture(scope="package")
def guest_image():
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 machine")
    if not all(path.exists() for path in (IMAGE / "recipe", IMAGE / "trixie.kernel", CACHE / "kubeadm/installed")):
        pytest.skip("the guest is not set up; run scripts/setup guest kubernetes")


@pytest.fixture
def power_on(guest_image, debs, world, directory):
    """Returns what starts a guest in the world's internet. The packages are on its disk."""
    def power_on(name, kernel):
        guest = Guest(name, kernel, disk, world.children, world)
        stack.callback(guest.hang_up)
        return guest

    disk = make_disk(debs, directory / "files.img")
    start_network(world.children, world)
    with ExitStack() as stack:
        yield power_on


@pytest.fixture(scope="package")
def files(guest_image, debs):
    with temporary_directory() as directory:
        yield pack_files(directory, debs)


@pytest.fixture(scope="package", params=PAIRS)
def guests(request, files):
    with temporary_directory() as directory, private_namespaces(), supervised(directory) as children, ExitStack() as stack:
        topology = start_network(children)
        guests = {name: Guest(name, kernel, files, children, topology) for name, kernel in PAIRS[request.param].items()}
        for guest in guests.values():
            stack.callback(guest.hang_up)
            guest.wait_for_boot()
            assert guest.run("uname -r").startswith(KERNELS[guest.kernel])
            stack.enter_context(logs.on_failure(partial(guest.run, "journalctl --lines=30 --unit='gotunnel-*'")))
        yield guests


@pytest.fixture(scope="package")
def terminal(guests):
    """The README's quick start has been typed at it."""
    terminal = Terminal(lambda host, line: guests[host].run(f"cd {FILES}; {line}"))
    guests["c1"].run("echo StrictHostKeyChecking accept-new >> /etc/ssh/ssh_config")
    for host, line in readme_commands():
        terminal.enter(host, line)
    return terminal
