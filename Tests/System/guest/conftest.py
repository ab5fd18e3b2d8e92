import platform
import shutil
from contextlib import ExitStack
from functools import partial

import pytest
from labkit.lab import CACHE

from support import ROOT, logs
from support.namespaces import private_namespaces
from support.processes import run, run_script, supervised, temporary_directory
from support.readme import Terminal, readme_commands

from .machine import ADDRESSES, FILES, IMAGE, Guest, start_network


def pack_files(directory, debs):
    """The packages, and the lab without its control plane, which is too slow under emulation."""
    files = directory / "files"
    shutil.copytree(debs, files)
    shutil.copytree(ROOT / "cluster/lab", files / "lab")
    run_script("cluster/lab/make-images", CACHE)
    unused = shutil.ignore_patterns("kube-*", "kubectl", "etcdctl", "coredns.tar", "files", "*.deb")
    shutil.copytree(CACHE, files / "lab-cache", symlinks=True, ignore=unused)
    run("mke2fs", "-q", "-t", "ext4", "-d", files, directory / "files.img", "2G", timeout=300)
    shutil.rmtree(files)
    return directory / "files.img"


@pytest.fixture(scope="package")
def guests(debs):
    if platform.machine() != "x86_64":
        pytest.skip("needs an x86-64 machine")
    if not (IMAGE / "recipe").exists() or not (CACHE / "kubeadm/installed").exists():
        pytest.skip("the guest is not set up; run scripts/setup guest kubernetes")
    with temporary_directory() as directory, private_namespaces(), supervised(directory) as children, ExitStack() as stack:
        files = pack_files(directory, debs)
        start_network(children)
        guests = {name: Guest(name, files, children) for name in ADDRESSES}
        for guest in guests.values():
            stack.callback(guest.hang_up)
            guest.wait_for_boot()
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
