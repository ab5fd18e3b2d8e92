"""The walk-throughs, as they are written. gotunnel, apt, systemd and ssh are real; Kubernetes is `stand_in.py`."""

import json
import shutil
from contextlib import ExitStack
from itertools import takewhile
from pathlib import Path

import pytest
from tunnelkit import distribution, kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import kernel_state
from tunnelkit.namespaces import private_namespaces
from tunnelkit.network import LOOPBACK
from tunnelkit.topology import INTERNET, Topology, lan_of

from support import ROOT
from support.sandbox import systemd_sandbox
from support.ssh import install_key, make_key, start_sshd

from . import stand_in
from .walk_through import Reader, matches, steps_of, type_at

pytestmark = pytest.mark.root
INTERNAL = {"c1": "10.0.0.11", "c2": "10.0.0.12", "c3": "10.0.0.13"}


@pytest.fixture
def boot(debs, directory):
    """Starts machines without gotunnel. A controller has a private and a public address, and w1 is behind NAT."""
    def machine(name):
        sandbox = stack.enter_context(systemd_sandbox("--writable", "--bind", debs, "--bind", directory))
        sandbox.run("sh", "-ec", f"""
            hostname {name}; echo 127.0.0.1 localhost {name} > /etc/hosts
            mkdir -p /var/cache/apt/archives/partial /var/log/apt
            test -e /dev/net/tun || {{ mkdir -p /dev/net; mknod -m 666 /dev/net/tun c 10 200; }}""")
        topology.adopt(name, sandbox.init)
        if name in INTERNAL:
            public = f"203.0.113.1{name[1]}"
            topology.host(name, INTERNAL[name], "office")
            topology.ip(INTERNET, f"link add name {name} up master {lan_of(public)} type veth peer name wan netns {sandbox.init}")
            topology.ip(name, f"address add {public}/24 dev wan", "link set wan up")
        else:
            topology.host(name, "192.168.1.10", "router")
        return sandbox

    with private_namespaces(), ExitStack() as stack:
        topology = Topology()
        topology.site("router", "203.0.113.101")
        yield lambda *names: {name: machine(name) for name in names}


def install_stand_ins(machines, directory, installed):
    shutil.copy(Path(stand_in.__file__), directory)
    (directory / "stand_in.py").chmod(0o755)
    for name in stand_in.PROGRAMS:
        (directory / name).symlink_to("stand_in.py")
    for machine in machines.values():
        machine.run("ln", "-sf", *(directory / name for name in installed), "/usr/local/bin/")


def start_apiserver(machine, directory):
    with machine.network():
        api = distribution.start_apiserver(directory, [INTERNAL["c1"]], [], host="0.0.0.0")
    api.token = stand_in.TOKEN
    api.health_checks.add("/readyz")
    return api


def publish_nodes(apis, directory):
    """Tells the apiservers what the stand-ins have registered and deleted."""
    nodes = {file.name: json.loads(file.read_text()) for file in directory.glob("nodes/*")}
    endpoints = [address for name, address in INTERNAL.items() if name in nodes]
    for api in apis:
        for name in api.names(kubeapi.NODES) - set(nodes):
            api.delete(kubeapi.NODES, name)
        for node in nodes.values():
            api.put(kubeapi.NODES, node)
        api.put(kubeapi.SLICES, kubeapi.endpoint_slice("kubernetes", endpoints, 6443))


def assert_w1_is_gone(machines):
    assert machines["c1"].ctl("enrolment", "list")["workers"] == []
    assert machines["w1"].attempt("systemctl", "is-active", "gotunnel-client").returncode != 0
    assert "gotunnel" not in kernel_state(f"/proc/{machines['w1'].init}/ns/net")


@pytest.mark.needs("nft", "openssl")
@pytest.mark.parametrize(("page", "installed"), [("k3s", ["curl"]), ("kubeadm", ["kubeadm", "kubectl"])], ids=["k3s", "kubeadm"])
def test_a_cluster(boot, debs, directory, page, installed):
    machines = boot(*INTERNAL, "w1")
    install_stand_ins(machines, directory, installed)
    apis = [start_apiserver(machines[name], directory) for name in INTERNAL]
    reader = Reader(machines, debs, TOKEN=stand_in.TOKEN, SECRET=stand_in.SERVER_TOKEN, HASH=stand_in.HASH, KEY=stand_in.KEY)
    for step in steps_of(f"docs/start/{page}.md"):
        reader.follow(step)
        publish_nodes(apis, directory)
    assert apis[0].names(kubeapi.NODES) == set(INTERNAL)
    assert_w1_is_gone(machines)


@pytest.mark.needs("nft", "openssl")
def test_the_firewalls_service_leaves_the_node_network_closed(boot, debs, directory):
    machines = boot("c1", "w1")
    install_stand_ins(machines, directory, ["curl"])
    apis = [start_apiserver(machines["c1"], directory)]
    reader = Reader(machines, debs, TOKEN=stand_in.TOKEN, SECRET=stand_in.SERVER_TOKEN)
    for step in takewhile(lambda step: step.command != "gotunnelctl nodes", steps_of("docs/start/k3s.md")):
        if step.machine in machines:
            reader.follow(step)
            publish_nodes(apis, directory)
    for name, role in ("w1", "client"), ("c1", "server"):
        machine = machines[name]
        assert "nftables" not in machine.run("systemctl", "show", "--property=After", f"gotunnel-{role}-protect"), "a boot cycle"
        override = machine.path("/etc/systemd/system/nftables.service.d/override.conf")
        override.parent.mkdir(exist_ok=True)
        override.write_text("[Service]\nExecReload=\nExecReload=/usr/sbin/nft flush ruleset\n")
        machine.run("systemctl", "daemon-reload")
        changes = [f"systemctl {verb} nftables" for verb in ("start", "reload", "restart", "stop")]
        for change in *changes, f"systemctl stop gotunnel-{role}", *changes:
            machine.run("sh", "-ec", f"systemctl reset-failed; {change}")
            wait_for(f"{name} has its table", lambda machine=machine: "gotunnel_nodes" in machine.run("nft", "list", "tables"))
            wait_for("no job is left", lambda machine=machine: not machine.run("systemctl", "list-jobs", "--no-legend"))
            assert machine.run("systemctl", "is-active", f"gotunnel-{role}-protect") == "active\n"


@pytest.mark.needs("nft", "ssh", "sshd", "curl")
def test_a_plain_tunnel(boot, debs, directory):
    machines, key = boot("c1", "w1"), make_key(directory)
    for name, port in ("c1", 80), ("w1", 3000):
        machine = machines[name]
        install_key(machine, key)
        machine.path("/tmp/web").mkdir()
        machine.path("/tmp/web/index.html").write_text(f"hello from {name}\n")
        machine.run("systemd-run", "python3", "-m", "http.server", "--bind", LOOPBACK, "--directory", "/tmp/web", port)
        wait_for("the web server listens", lambda machine=machine, port=port: machine.run("ss", "-Hltn", f"sport = {port}"))
    start_sshd(machines["w1"])
    reader = Reader(machines, debs)
    for step in steps_of("docs/start/plain-tunnel.md"):
        reader.follow(step)
    assert_w1_is_gone(machines)


@pytest.mark.needs("nft")
def test_the_example_cluster_runs_under_the_units(boot, debs, directory):
    machines = boot(*INTERNAL, "w1")
    for name, machine in machines.items():
        role = "server" if name in INTERNAL else "client"
        machine.run("bash", "-c", f"dpkg --force-unsafe-io --install {debs}/gotunnel-{{common,{role}}}_*.deb", timeout=300)
    for file in [*ROOT.glob("cluster/*.yaml"), ROOT / "cluster/make-secrets"]:
        shutil.copy(file, directory)
    secrets, *steps = steps_of("cluster/README.md")
    steps += [step.repeated(1, number) for number in (2, 3) for step in steps if step.machine == "c1"]
    reader = Reader(machines, directory)
    for step in secrets, *steps:
        reader.follow(step)
    # Only a leader assigns the dynamic port.
    wait_for("both exposures have a port", lambda: sum(bool(row["port"]) for row in machines["c3"].ctl("exposures")) == 2)


@pytest.mark.parametrize(("shown", "is_match"), [
    ("", True), ("one  two\nthree\n", True), ("…\ntwo th…\n", True), ("one two\n", False), ("…\nfour\n", False)])
def test_a_page_may_shorten_output_only_where_it_says_so(shown, is_match):
    assert bool(matches(shown, "one two three\n")) == is_match


def test_config_check_reads_as_the_service_before_its_first_start(boot, debs):
    machine = boot("c1")["c1"]
    type_at(machine, debs, "apt install -y ./gotunnel-{common,server}_*.deb")
    machine.run("sh", "-ec", 'umask 077; echo "server: {token: $(gotunnelctl token new)}" >/etc/gotunnel/server.yaml')
    # As `init` does.
    machine.run("mkdir", "-p", "/var/lib/gotunnel/server")
    refused = machine.attempt("gotunnelctl", "config", "check")
    assert refused.returncode == 78 and "the service runs as gotunnel" in refused.stderr
