"""Installs a release under a real systemd, puts a newer one over it under traffic, and removes that."""

import shutil
import time
from functools import partial

from tunnelkit.commands import run, wait_for
from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo, mixed_transfer

from support.sandbox import systemd_sandbox

SERVICES = SERVER, CLIENT, _ = "gotunnel-server.service", "gotunnel-client.service", "gotunnel-client@second.service"
SOCKETS = "gotunnel-server.socket", "gotunnel-server-admin.socket"
PACKAGES = "gotunnel-server", "gotunnel-client", "gotunnel-chaos", "gotunnel-common"
ECHO_PORT, ENTRANCES = 7001, (7002, 7003, 20001)
TOKEN = "token_file: $CREDENTIALS_DIRECTORY/secret_token"
CONFIGURATIONS = {
    "server": f"""server:
  name: controller-1
  addr: "127.0.0.1:17000"
  {TOKEN}
  services: {{echo: {{targets: ["127.0.0.1:7001"]}}}}
  exposures: {{ports: ["20000-20099"]}}
""",
    "client": f"""client: {{name: worker-1, {TOKEN}, server_addrs: ["127.0.0.1:17000"],
  forwards: [{{listen: "127.0.0.1:7002", service: echo}}],
  exposures: [{{name: echo, target: "127.0.0.1:7001", remote_port: 20001}}]}}""",
    "client-second": f"""client: {{name: worker-2, {TOKEN}, server_addrs: ["127.0.0.1:17000"],
  forwards: [{{listen: "127.0.0.1:7003", service: echo}}]}}""",
}
SOCKET_DROP_INS = "/etc/systemd/system/gotunnel-server.socket.d"


class Release:
    """A tarball, or a package, which stands for all of its version in the same directory."""

    def __init__(self, file, directory):
        directory.mkdir()
        self.directory, self.version = directory, file.suffix == ".deb" and run("dpkg-deb", "-f", file, "Version")
        if not self.version:
            run("tar", "--extract", "--strip-components=1", "--file", file, "--directory", directory, timeout=300)
            return
        for package in file.parent.glob("gotunnel*.deb"):
            if run("dpkg-deb", "-f", package, "Version") == self.version:
                shutil.copy(package, directory)

    def install(self, sandbox, with_apt):
        packages = sorted(self.directory.glob("*.deb"))
        command = ["dpkg", "-i", *packages] if packages else [self.directory / "install"]
        if packages and with_apt:
            sandbox.run("mkdir", "-p", "/var/cache/apt/archives/partial", "/var/log/apt")
            command = ["apt-get", "install", "--yes", "--reinstall", "--no-install-recommends",
                       "-oDir::Etc::SourceList=/dev/null", "-oDir::Etc::SourceParts=/dev/null", *packages]
        sandbox.run(*command, timeout=300)


def show(sandbox, name, units=SERVICES):
    return sandbox.run("systemctl", "show", "--value", "--property", name, *units).split()


def outdated(sandbox):
    """The services whose process does not run the file that is installed now, under its own name."""
    def runs_installed(unit, pid):
        program = unit.removesuffix(".service").partition("@")[0]
        is_same_file = sandbox.attempt("sh", "-c", f"test /proc/{pid}/exe -ef $(command -v {program})").returncode == 0
        return is_same_file and sandbox.run("cat", f"/proc/{pid}/comm") == f"{program}\n"

    return [unit for unit, pid in zip(SERVICES, show(sandbox, "MainPID"), strict=True) if not runs_installed(unit, pid)]


def kept_files(sandbox):
    identity = (f"/var/lib/gotunnel/server/{name}" for name in ("installation-id", "server.key"))
    found = sandbox.run("find", "/etc/gotunnel", *identity, "-type", "f", "-printf", "%u %m ", "-exec", "sha256sum", "{}", ";")
    return sorted(found.splitlines())


def check_first_installation(sandbox):
    sandbox.run("getent", "passwd", "gotunnel")
    assert sandbox.run("stat", "-c", "%U %a", "/etc/gotunnel/secrets") == "root 700\n"
    sandbox.run("systemctl", "cat", "--no-pager", *SOCKETS, *SERVICES)
    assert show(sandbox, "ActiveState", [SERVER, CLIENT, *SOCKETS]) == ["inactive"] * 4
    assert show(sandbox, "UnitFileState", [SERVER, CLIENT, *SOCKETS]) == ["disabled"] * 4


def start(sandbox, is_activated):
    sandbox.run("gotunnelctl", "token", "new", "--output", "/etc/gotunnel/secrets/token")
    for name, text in CONFIGURATIONS.items():
        sandbox.path(f"/etc/gotunnel/{name}.yaml").write_text(text)
    if is_activated:
        sandbox.path(SOCKET_DROP_INS).mkdir()
        sandbox.path(f"{SOCKET_DROP_INS}/port.conf").write_text("[Socket]\nListenStream=\nListenStream=127.0.0.1:17000\n")
        sandbox.run("sh", "-ec", "systemctl daemon-reload; systemctl start gotunnel-server.socket")
    sandbox.run("systemctl", "enable", "--now", *SERVICES)


def check_upgrade(sandbox, install, version):
    processes, files = show(sandbox, "MainPID"), kept_files(sandbox)
    install()
    if version:
        assert sandbox.run("dpkg-query", "-W", "-f", "${Version}\n", "gotunnel-server") == version
    assert kept_files(sandbox) == files
    assert outdated(sandbox) == []
    assert show(sandbox, "MainPID") == processes
    for name, value in ("UnitFileState", "enabled"), ("NRestarts", "0"), ("ActiveState", "active"):
        assert show(sandbox, name) == [value] * 3


def check_upgrade_after_restart(sandbox, install):
    """What systemd handed to a process at its start must not mislead the program that takes this process over."""
    for unit in SERVICES:
        sandbox.run("systemctl", "restart", unit)
    processes = show(sandbox, "MainPID")
    install()
    assert outdated(sandbox) == []
    assert show(sandbox, "MainPID") == processes


def check_upgrade_with_bad_configuration(sandbox, install):
    """The new program would not start, so the old one has to go on, and the package has to be installed all the same."""
    configuration = sandbox.path("/etc/gotunnel/server.yaml")
    configuration.write_text(CONFIGURATIONS["server"] + "  drain_timout: 5s\n")
    install()
    assert outdated(sandbox) == [SERVER]
    assert show(sandbox, "ActiveState", [SERVER]) == ["active"]
    configuration.write_text(CONFIGURATIONS["server"])
    sandbox.run("gotunnelctl", "upgrade", "--socket", "/run/gotunnel/server.sock")
    assert outdated(sandbox) == []


def check_removal(sandbox, release):
    sandbox.run("rm", "-rf", SOCKET_DROP_INS)
    command = ["dpkg", "--remove", *PACKAGES] if release.version else [release.directory / "install", "--uninstall"]
    sandbox.run(*command, timeout=300)
    assert show(sandbox, "ActiveState") == ["inactive"] * 3
    sandbox.run("test", "-e", "/var/lib/gotunnel/server/installation-id")
    if release.version:
        sandbox.run("dpkg", "--purge", *PACKAGES)
        sandbox.run("test", "!", "-e", "/var/lib/gotunnel")
    assert sandbox.run("find", "/etc/systemd/system", "-name", "gotunnel-*") == ""
    sandbox.run("test", "-s", "/etc/gotunnel/secrets/token", "-a", "-s", "/etc/gotunnel/server.yaml")
    assert sandbox.run("find", "/usr", "-name", "*gotunnel*", "-not", "-path", "*/python3/*", timeout=300) == ""


def rehearse_upgrade(directory, old_file, new_file, streams=50, is_activated=False, with_apt=False):
    """Returns a line about the traffic. With `is_activated`, systemd holds the link port."""
    old, new = Release(old_file, directory / "old"), Release(new_file, directory / "new")
    assert bool(old.version) == bool(new.version), "both must be packages, or both tarballs"
    if new.version:
        run("dpkg", "--compare-versions", old.version.strip(), "lt", new.version.strip())
    with systemd_sandbox("--writable", "--bind", directory) as sandbox, sandbox.network():
        old.install(sandbox, with_apt)
        check_first_installation(sandbox)
        echo = Echo("echo", port=ECHO_PORT)
        start(sandbox, is_activated)
        dials = [partial(echo.dial, LOOPBACK, port) for port in ENTRANCES]
        for dial in dials:
            wait_for("the tunnel leads to the echo", partial(leads_there, dial))
        install, pauses = partial(new.install, sandbox, with_apt), []
        checks = partial(check_upgrade, version=new.version), check_upgrade_after_restart, check_upgrade_with_bad_configuration
        with mixed_transfer(dials, streams) as traffic:
            for check in checks:
                # New connections must also work between the steps.
                time.sleep(2)
                check(sandbox, install)
                pauses.append(traffic.progress())
        check_removal(sandbox, new)
    return f"{streams} lasting and {traffic.new_connections} new connections, longest pause {max(pauses) * 1e3:.0f} ms"


def leads_there(dial):
    try:
        dial().close()
    except OSError:
        return False
    return True
