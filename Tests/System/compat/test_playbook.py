"""The upgrade playbook of docs/tasks/automation.md, with real Ansible, apt and nginx, on six machines with the latest release."""

import re
from contextlib import contextmanager
from functools import partial

import pytest
from labkit.manual import code_block
from tunnelkit.commands import checked, run, wait_for
from tunnelkit.network import LOOPBACK
from tunnelkit.topology import INTERNET
from tunnelkit.traffic import Echo, Transfer

from packages.repository import new_keyring
from packages.upgrade import leads_there, show
from remote.fleet import AS_USER, HOME, installed_machines
from support import releases
from support.processes import supervised, version_of

pytestmark = [pytest.mark.root, pytest.mark.needs("ansible-playbook", "apt-ftparchive", "gpg", "nft", "nginx", "sshd", "sudo")]

OLD = releases.LATEST
CONTROLLERS = {"c1": "203.0.113.11", "c2": "203.0.113.12", "c3": "203.0.113.13"}
WORKERS = {"w1": "203.0.113.21", "w2": "203.0.113.22", "w3": "203.0.113.23"}
ALL = [*CONTROLLERS, *WORKERS]
WEB_SERVER = "203.0.113.1"
ECHO_PORT, FORWARD_PORT = 7001, 7002
MAPPED_PORTS = {"w1": 20001, "w2": 20002, "w3": 20003}


@pytest.fixture(scope="module")
def old_debs():
    with releases.debs_of(OLD) as directory:
        yield directory


@pytest.fixture
def keyring():
    with new_keyring() as keyring:
        yield keyring


@pytest.fixture
def repository(keyring, old_debs, debs, directory):
    keyring.add_key("operator")
    for packages in old_debs, debs:
        checked(keyring.make_repository(directory / "www", packages, REPOSITORY_URL=f"http://{WEB_SERVER}/"))
    return directory / "www"


@pytest.fixture(scope="module")
def new(debs):
    """The version of the present packages."""
    [package] = debs.glob("gotunnel-common_*.deb")
    return run("dpkg-deb", "--field", package, "Version").strip()


class Cluster:
    """Ansible runs on c1, as the user ops. It has no address of a worker, so it reaches them only through the tunnel."""

    def __init__(self, machines):
        self.machines = machines

    def set_up(self, sources):
        c1 = self.machines["c1"]
        for name, address in CONTROLLERS.items():
            command = ["init"] if name == "c1" else ["join", c1.ctl("invite", "--controller")["invitation"]]
            self.machines[name].ctl(*command, "--advertise", address)
        for name in WORKERS:
            self.machines[name].ctl("join", c1.ctl("invite", name)["invitation"], "--expose", 22)
        for machine in self.machines.values():
            # A sandbox starts with the sources and the proxy of the real machine, and without /var/cache.
            machine.run("sh", "-ec", """
                cd /etc/apt; rm -rf sources.list sources.list.d/* apt.conf apt.conf.d/* /var/lib/apt/lists/*
                mkdir -p /var/cache/apt/archives/partial /var/log/apt; echo force-unsafe-io > /etc/dpkg/dpkg.cfg.d/unsafe-io""")
        c1.path(f"{HOME}/hosts").write_text(code_block("docs/tasks/automation.md", "inventory"))
        c1.path(f"{HOME}/upgrade.yaml").write_text(code_block("docs/tasks/automation.md", "upgrade playbook"))
        c1.path(f"{HOME}/gotunnel.sources").write_text(sources.read_text())

    def play(self, version, *options):
        command = ["ansible-playbook", "-i", "hosts", "upgrade.yaml", "-e", f"version={version} sources=gotunnel.sources"]
        return self.machines["c1"].attempt(*AS_USER, *command, *options, timeout=1200)

    def changed_by(self, version, *options):
        """The machines that a successful run changes."""
        return re.findall(r"(\w+) +: ok=\d+ +changed=[1-9]", checked(self.play(version, *options)))

    def assert_stops(self, name, text, version, *options):
        """`text` is in the name or the output of the first task that fails."""
        result = self.play(version, *options)
        assert result.returncode != 0, result.stdout
        task = next((task for task in result.stdout.split("\nTASK [") if "\nfatal: " in task), "")
        assert re.findall(r"(?m)^fatal: \[(\w+)", task) == [name] and text in task, result.stdout + result.stderr

    def with_package(self, version):
        return [name for name, machine in self.machines.items()
                if machine.run("dpkg-query", "--show", "--showformat=${Version}", "gotunnel-common") == version]

    def running(self, version):
        return [name for name, machine in self.machines.items() if machine.ctl("status")["version"] == version]

    def processes(self):
        return {name: show(machine, "MainPID", ["gotunnel-server" if name in CONTROLLERS else "gotunnel-client"])
                for name, machine in self.machines.items()}

    def traffic(self):
        """From every controller to every worker, and from every worker to the controllers."""
        def dial(source, echo, port):
            with self.machines[source].network():
                return echo.dial(LOOPBACK, port)

        echoes, dials = {}, []
        for name, machine in self.machines.items():
            with machine.network():
                echoes[name] = Echo(name if name in WORKERS else "controller", port=ECHO_PORT)
        self.machines["c1"].ctl("service", "add", "echo", ECHO_PORT)
        for name, port in MAPPED_PORTS.items():
            worker = self.machines[name]
            wait_for(f"{name} is offered the service", lambda worker=worker: "echo" in worker.ctl("status")["services"])
            worker.ctl("expose", ECHO_PORT, "--port", port)
            worker.ctl("forward", FORWARD_PORT, "echo")
            dials += [partial(dial, controller, echoes[name], port) for controller in CONTROLLERS]
            dials.append(partial(dial, name, echoes["c1"], FORWARD_PORT))
        for each in dials:
            wait_for("the tunnel leads to the echo", partial(leads_there, each))
        return Transfer(dials, 2 * len(dials), (1, 100, 2_000, 20_000), interval=0.25, new_every=0.1)

    @contextmanager
    def misconfigured(self, name, daemon):
        """The running daemon does not notice, but a new program would not start."""
        path = self.machines[name].path(f"/etc/gotunnel/{daemon}.d/mistake.yaml")
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"{daemon}: {{no_such_key: 1}}\n")
        yield
        path.unlink()


@pytest.fixture
def cluster(old_debs, repository, directory):
    (directory / "nginx.conf").write_text(f"""
        daemon off; master_process off; pid {directory}/nginx.pid; error_log stderr; events {{}}
        http {{ access_log /dev/stdout; server {{ listen {WEB_SERVER}:80; root {repository}; }} }}""")
    with installed_machines(old_debs, CONTROLLERS | WORKERS) as (topology, machines), supervised(directory) as children:
        children.start("nginx", [*topology.launcher(INTERNET), "nginx", "-e", "stderr", "-c", directory / "nginx.conf"])
        cluster = Cluster(machines)
        cluster.set_up(repository / "gotunnel.sources")
        assert cluster.running(OLD) == ALL
        yield cluster


def test_it_upgrades_and_rolls_back_without_a_reset(cluster, new, programs, report):
    processes = cluster.processes()
    with cluster.traffic() as traffic:
        assert cluster.changed_by(new) == ALL
        assert cluster.with_package(new) == cluster.running(version_of(programs)) == ALL
        pause = traffic.progress()
        assert cluster.changed_by(new) == []
        assert cluster.changed_by(OLD) == ALL
        assert cluster.with_package(OLD) == cluster.running(OLD) == ALL
    assert cluster.processes() == processes
    report(f"{len(traffic.rounds)} lasting and {traffic.new_connections} new connections, {traffic.echoed_bytes} bytes; "
           f"longest pause of the upgrade {pause * 1e3:.0f} ms")


def test_it_stops_at_a_wrong_signature_and_at_a_controller(cluster, new, programs, keyring, repository):
    keyring.sign_again(repository, other := keyring.add_key("other"))
    cluster.assert_stops("c1", other[-16:], new)
    assert cluster.with_package(OLD) == ALL
    keyring.sign_again(repository, "operator")

    cluster.machines["c3"].run("systemctl", "stop", "gotunnel-server", timeout=120)
    cluster.assert_stops("c1", "Require that the other controllers are alive", new)
    assert cluster.with_package(OLD) == ALL
    cluster.machines["c3"].run("systemctl", "start", "gotunnel-server")

    # The first task for c1 runs on c2.
    cluster.machines["c1"].path(f"{HOME}/closed").write_text("c2 ansible_port=1\n")
    cluster.assert_stops("c1", "UNREACHABLE", new, "-i", "closed")
    assert cluster.with_package(OLD) == ALL

    with cluster.misconfigured("c2", "server"):
        cluster.assert_stops("c2", "no_such_key", new)
    assert (cluster.with_package(new), cluster.running(version_of(programs))) == (["c1", "c2"], ["c1"])
    assert cluster.changed_by(new, "--limit", "controllers") == ["c2", "c3"]
    assert cluster.running(version_of(programs)) == list(CONTROLLERS)


def test_it_stops_at_a_worker_that_does_not_return(cluster, new, programs):
    w1 = cluster.machines["w1"]
    w1.path("/run/cut.nft").write_text(
        "table ip cut { chain out { type filter hook output priority 0; tcp dport 17000 drop; }; }")
    w1.path("/etc/apt/apt.conf.d/cut").write_text('DPkg::Pre-Invoke { "nft -f /run/cut.nft"; };')
    cluster.assert_stops("w1", "UNREACHABLE", new)
    assert cluster.with_package(OLD) == ["w2", "w3"]
    wait_for("w1 has upgraded itself", lambda: "w1" in cluster.running(version_of(programs)))
    # With a way in beside the tunnel, every task on the worker succeeds, and only the controller can tell.
    cluster.machines["c1"].path(f"{HOME}/direct").write_text(f"w1 ansible_host={WORKERS['w1']} ansible_ssh_common_args=''\n")
    cluster.assert_stops("w1", "Wait until a controller sees it", new, "--limit", "workers", "-i", "direct")
    assert cluster.with_package(OLD) == cluster.running(OLD) == ["w2", "w3"]

    w1.run("nft", "delete table ip cut")
    wait_for("w1 is back", lambda: cluster.machines["c1"].ctl("status")["workers"]["online"] == len(WORKERS), 120)
    assert cluster.changed_by(new, "--limit", "workers") == ["w2", "w3"]
    assert cluster.running(version_of(programs)) == ALL
