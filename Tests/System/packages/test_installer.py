"""The tarball's installer."""

import os
from functools import partial

import pytest
from tunnelkit.commands import attempt, run


@pytest.mark.parametrize(("arguments", "code", "message"), [
    ("worker", 64, "unknown argument 'worker'"),
    ("--prefix", 64, "--prefix needs a directory"),
    ("--prefix opt", 64, "must be an absolute path"),
    ("--uninstall client", 64, "do not name any"),
    ("--uninstall", 66, "has installed nothing"),
])
def test_bad_input_is_refused_in_one_line(unpacked, directory, arguments, code, message):
    result = attempt(unpacked / "install", "--destdir", directory / "root", *arguments.split())
    assert result.returncode == code
    [line] = (result.stdout + result.stderr).splitlines()
    assert message in line
    assert not (directory / "root").exists()


@pytest.fixture
def install(unpacked, directory):
    return partial(run, unpacked / "install", "--destdir", directory, "--prefix=/opt/tunnel")


def test_client_is_installed_below_the_prefix(install, directory):
    install("client")
    assert "ExecStart=/opt/tunnel/bin/gotunnel-client" in (directory / "etc/systemd/system/gotunnel-client.service").read_text()
    generator = directory / "etc/systemd/system-generators/gotunnel-generator"
    assert os.access(generator, os.X_OK)
    assert "/opt/tunnel/lib/gotunnel/copy-secrets" in generator.read_text()
    assert not (directory / "opt/tunnel/bin/gotunnel-server").exists()


def test_obsolete_file_is_removed_and_uninstalling_leaves_nothing(install, directory):
    install("client")
    # As if an earlier version had installed a file that this one no longer has.
    (directory / "opt/tunnel/bin/obsolete").touch()
    with (directory / "opt/tunnel/lib/gotunnel/installed-files").open("a") as installed:
        installed.write("common /opt/tunnel/bin/obsolete\n")
    install("server")
    assert sorted(os.listdir(directory / "opt/tunnel/bin")) == ["gotunnel-client", "gotunnel-server", "gotunnelctl"]
    install("--uninstall")
    assert run("find", directory, "!", "-type", "d", "-o", "-name", "*gotunnel*") == ""
