"""Upgrades to the packages and the tarball, most of them under traffic in a real systemd."""

import os
from pathlib import Path

import pytest
from tunnelkit.admin import make_token
from tunnelkit.commands import TIMEOUT, run
from tunnelkit.namespaces import private_namespaces
from tunnelkit.processes import wait_until

from support.processes import run_script

from .upgrade import rehearse_upgrade

pytestmark = [pytest.mark.root, pytest.mark.release_build]

EARLIER, LATER = "0.0.0~rehearsal.1", "9999~rehearsal.2"


def make_packages(directory, version):
    """Of the present programs. Returns one of the packages."""
    environment = {"VERSION": version, "COMPRESSION": "none", "DIST": directory / "dist"}
    return Path(run_script("scripts/make-deb", "server", "client", env=environment).split()[0])


def test_chosen_releases_upgrade(request, programs, directory, report):
    """`make deb-upgrade`. By default, two sets of packages that are made of the present programs and differ in their version."""
    def release(option, version):
        given = request.config.getoption(option)
        return given.resolve(strict=True) if given else make_packages(directory, version)

    old, new = release("from", EARLIER), release("to", LATER)
    report(rehearse_upgrade(directory, old, new, *map(request.config.getoption, ("streams", "activated", "apt"))))


def test_daemon_that_was_found_in_path_upgrades(unpacked, directory, children, monkeypatch):
    """Without an absolute argv[0], the daemon knows only that its file is gotunnelctl."""
    monkeypatch.setenv("PATH", str(unpacked / "bin"), prepend=os.pathsep)
    make_token(unpacked / "bin", directory / "token")
    admin = directory / "client.sock"
    (directory / "client.yaml").write_text(
        f'client: {{name: w, token_file: token, server_addrs: ["127.0.0.1:1"], state_dir: state, admin: {{socket: {admin}}}}}\n')
    with private_namespaces():
        children.start("client", ["gotunnel-client", "--config", "client.yaml"], cwd=directory)
    wait_until("the client has its admin socket", admin.is_socket, children, TIMEOUT)
    run("gotunnelctl", "upgrade", "--socket", admin)


def test_tarball_upgrades(tarball, directory):
    rehearse_upgrade(directory, tarball, tarball)


@pytest.mark.parametrize("option", ["is_activated", "with_apt"], ids=["dpkg", "apt"])
def test_packages_upgrade(common_deb, directory, option):
    rehearse_upgrade(directory, make_packages(directory, EARLIER), common_deb, **{option: True})
