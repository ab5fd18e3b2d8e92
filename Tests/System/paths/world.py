"""An internet of namespaces, with sites behind NAT and machines that `init` and `join` set up."""

import os
import re
import shlex
import shutil
from contextlib import contextmanager
from pathlib import Path

from labkit.manual import code_block
from tunnelkit import kubeapi
from tunnelkit.admin import output_of
from tunnelkit.processes import Children

from node_network.network import TRANSFER_PORT, configure
from support import ROOT, distribution, processes
from support.hosts import ask, run, serve
from support.machines import Machine
from support.namespaces import network_namespace, private_namespaces
from support.processes import attempt, supervised, wait_for
from support.readme import Terminal

PORT = 17100
INTERNET = "internet"


@contextmanager
def new_world(programs):
    directory = Path("/run/world")
    # The lines outlast the daemons, which would otherwise wait in vain for answers to their farewells.
    with private_namespaces(), Children(directory) as lines, supervised(directory) as children:
        directory.mkdir(mode=0o700)
        yield World(programs, directory, children, lines)


class World:
    def __init__(self, programs, directory, children, lines=None):
        self.programs, self.directory, self.children = programs, directory, children
        self.addresses, self.machines, self.apis = {}, {}, []
        self.lines, self.line_count = lines or children, 0
        self._add_namespace(INTERNET)
        self.set_names({})
        processes.run("mount", "--bind", directory / "hosts", "/etc/hosts")

    def __getitem__(self, name):
        return self.machines[name]

    # The network

    def set_names(self, names):
        (self.directory / "hosts").write_text("".join(f"{address} {name}\n" for name, address in names.items()))

    @staticmethod
    def _add_namespace(name):
        output_of(["ip", "netns", "add", name])
        run(name, "ip link set lo up", "sysctl -w net.ipv4.ip_forward=1 net.ipv4.conf.all.rp_filter=1",
            "sysctl -ew net.bridge.bridge-nf-call-iptables=0")

    def host(self, name, address, router=INTERNET):
        """In a /24, in which the router has .1. Its port there has its name."""
        subnet = address.rpartition(".")[0]
        self.addresses[name] = address
        self._add_namespace(name)
        if f"n{subnet}:" not in run(router, "ip link"):
            run(router, f"ip link add n{subnet} up address 02:00:00:00:00:01 type bridge",
                f"ip address add {subnet}.1/24 dev n{subnet}")
        run(router, f"ip link add name {name} up master n{subnet} type veth peer name eth0 netns {name}")
        configure(name, "eth0", address, f"{subnet}.1")
        serve(name, TRANSFER_PORT)

    def long_line(self, router, network, round_trip_ms=40, mbit=10, loss_percent=0):
        """A router for the hosts in `network`. bench/link.c is its line to the internet, because not every kernel has netem."""
        program = self.directory / "link"
        if not program.exists():
            processes.run("cc", "-O2", "-o", program, ROOT / "bench/link.c")
        self.line_count += 1
        subnet = f"100.64.{self.line_count}"
        self._add_namespace(router)
        ends = f"/run/netns/{router}:{subnet}.2", f"/run/netns/{INTERNET}:{subnet}.1"
        queue_bytes = 2 * mbit * 125 * round_trip_ms
        self.lines.start(router, [program, *ends, mbit, round_trip_ms / 2, queue_bytes, loss_percent, 1])
        wait_for("the line is up", lambda: "ready" in self.lines.log_tail(router))
        run(router, "ip route add default dev cable")
        # The next line's device would have the same name.
        run(INTERNET, "ip link set cable down", f"ip link set cable name {router} up", f"ip route add {network} dev {router}")

    def site(self, router, outside, uplink=INTERNET, **hosts):
        self.host(router, outside, uplink)
        run(router, """nft table ip nat { chain out { type nat hook postrouting priority 100 ; oif eth0 masquerade ; } ;
            chain in { type nat hook prerouting priority -100 ; } ; }""")
        for name, address in hosts.items():
            self.host(name, address, router)

    @contextmanager
    def cut(self, host, other="0.0.0.0/0", port=None):
        """Drops silently what the host exchanges with `other` by its cable: all, or only at this TCP port of its own."""
        inward, outward = (f"tcp dport {port}", f"tcp sport {port}") if port else ("", "")
        run(host, f"""nft table ip cut {{
            chain in {{ type filter hook prerouting priority -400 ; iif eth0 ip saddr {other} {inward} drop ; }} ;
            chain out {{ type filter hook postrouting priority 400 ; oif eth0 ip daddr {other} {outward} drop ; }} ; }}""")
        try:
            yield
        finally:
            run(host, "nft delete table ip cut")

    # The cluster

    def machine(self, name, role, host=None):
        launcher = ["nsenter", f"--net=/run/netns/{host or name}", "env", f"PATH={self.directory}:{os.environ['PATH']}"]
        return self.machines.setdefault(name, Machine(self.directory / name, role, self.programs, self.children, launcher))

    def start_kubernetes(self, *controllers):
        nodes = [distribution.controller_node(name, self.addresses[name]) for name in controllers]
        for name in controllers:
            with network_namespace(name):
                self.apis.append(distribution.start_apiserver(self.directory, [self.addresses[c] for c in controllers], nodes))
        (self.directory / "admin.yaml").touch()
        (self.directory / "kubectl").write_text(distribution.kubectl_script(self.directory, {}))
        (self.directory / "kubectl").chmod(0o755)

    def init(self, *controllers):
        self.start_kubernetes(*controllers)
        for name in controllers:
            first = ["init", "--kubeconfig", self.directory / "admin.yaml"]
            command = first if name == "c1" else ["join", self["c1"].invite("--controller")]
            self.machine(name, "server").set_up(*command, "--advertise", self.addresses[name], "--yes")

    def join(self, name, *options):
        self.machine(name, "client").set_up("join", self["c1"].invite(name, *options))

    def lose_disk(self, name):
        self.children.kill(name)
        shutil.rmtree(self[name].root)

    def restore(self, name, file):
        """Returns the JSON of the run that finds the server started."""
        self[name].setup_command("restore", file, "--yes")
        self[name].start()
        return self[name].setup_command("restore", file, "--yes")

    def put_node(self, name, address):
        for api in self.apis:
            api.put(kubeapi.NODES, kubeapi.node(name, address))

    def set_settings(self, text):
        (self.directory / "settings.yaml").write_text(text)
        assert self.type("c1", "settings", "apply", self.directory / "settings.yaml", "--yes").returncode == 0

    def type(self, name, *arguments):
        """A command that may fail."""
        machine = self[name]
        is_setup = arguments[0] in ("init", "join", "leave", "readdress", "restore")
        place = ["--root", machine.root, "--yes"] if is_setup else ["--socket", machine.admin.path]
        if arguments[0] == "backup":
            place = ["--root", machine.root]
        return attempt(*machine.launcher, machine.programs / "gotunnelctl", *arguments, *place, timeout=120)

    def must(self, name, *arguments):
        """For a command without --json."""
        result = self.type(name, *arguments)
        assert result.returncode == 0, result

    def follow_manual(self, marker):
        terminal = Terminal(self._enter)
        for host, line in re.findall(r"(?m)^(\w+)# (.*)$", code_block("docs/topologies.md", marker)):
            terminal.enter(host, line)

    def _enter(self, host, line):
        program, *words = shlex.split(line.replace("--kubernetes", f"--kubeconfig {self.directory}/admin.yaml"))
        if program != "gotunnelctl":
            return processes.run("sh", "-c", line.replace("/etc/", f"{self.directory}/{host}/etc/"))
        role = "server" if words[0] in ("init", "invite") else "client"
        machine = self.machine(f"{host}-client" if (host, role) == ("c1", "client") else host, role, host)
        if words[0] in ("init", "join"):
            words += ["--name", host]
            machine.setup_command(*words, "--yes")
            machine.start()
        result = self.type(machine.name, *words)
        assert result.returncode == 0, result
        return result.stdout

    # What it does

    def node(self, name):
        """Its InternalIP."""
        if self[name].role == "server":
            return self.addresses[name]
        own = [row["destination"] for row in self[name].admin.get_json("/v1/routes") or [] if row.get("via") == "local"]
        assert own, f"{name} has no node address"
        return own[0]

    def paths(self, name):
        return {row["destination"]: row for row in self[name].admin.get_json("/v1/routes") or [] if row["kind"] == "path"}

    def is_direct(self, name, other):
        return self.paths(name).get(other, {}).get("via") == "direct"

    def wait_until_direct(self, one, other):
        wait_for(f"{one} and {other} have a direct link", lambda: self.is_direct(one, other) and self.is_direct(other, one))

    def reaches(self, source, target):
        return ask(source, self.node(target), TRANSFER_PORT, timeout=1) == f"{target} {self.node(source)}"

    def wait_until_connected(self, one, other):
        wait_for(f"{one} and {other} reach each other", lambda: self.reaches(one, other) and self.reaches(other, one))

    def wait_for_links(self, name, count):
        def links():
            return sum(link["state"] in ("active", "standby") for link in self[name].admin.get_json("/v1/status")["links"])

        wait_for(f"{name} has {count} links", lambda: links() == count)

    def upgrade(self, name):
        self.must(name, "upgrade")

    @staticmethod
    def listens(name):
        return f":{PORT}" in run(name, "ss -Hltn")
