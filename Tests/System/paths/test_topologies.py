"""The commands of docs/tasks/topologies.md."""

import re
import shlex

import pytest
from labkit.manual import code_block
from tunnelkit import commands
from tunnelkit.hosts import run, transfer_from

from support.readme import Terminal

pytestmark = pytest.mark.root


def follow_manual(world, marker):
    def enter(host, line):
        program, *words = shlex.split(line.replace("--kubernetes", f"--kubeconfig {world.directory}/admin.yaml"))
        if program != "gotunnelctl":
            return commands.run("sh", "-c", line.replace("/etc/", f"{world.directory}/{host}/etc/"))
        role = "server" if words[0] in ("init", "invite") else "client"
        machine = world.machine(f"{host}-client" if (host, role) == ("c1", "client") else host, role, host)
        if words[0] in ("init", "join"):
            words += ["--name", host]
            machine.ctl(*words, "--yes")
            machine.start()
        return world.must(machine.name, *words)

    terminal = Terminal(enter)
    for host, line in re.findall(r"(?m)^(\w+)# (.*)$", code_block("docs/tasks/topologies.md", marker)):
        terminal.enter(host, line)


def test_workers_behind_nat(world):
    world.host("c1", "203.0.113.11")
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
    world.start_kubernetes("c1")
    follow_manual(world, "workers behind NAT")
    world.wait_until_direct("w1", "w2")
    with world.cut("router"):
        world.wait_for_links("w1", 0)
        # A power cut, after which w2 gets another address.
        for name in "w1", "w2":
            world.children.kill(name)
        run("w2", "ip address flush dev eth0", "ip address add 192.168.1.99/24 dev eth0", "ip route add default via 192.168.1.1")
        for name in "w1", "w2":
            world[name].start()
        world.wait_until_direct("w1", "w2")
        world.wait_until_connected("w1", "w2")


def test_controller_at_home(world):
    world.site("router", "203.0.113.5", c1="192.168.1.11", w1="192.168.1.21")
    run("router", "nft add rule ip nat in iif eth0 tcp dport 4443 dnat to 192.168.1.11:17000")
    world.host("w2", "198.51.100.7")
    world.set_names({"home.example.org": "203.0.113.5"})
    world.start_kubernetes("c1")
    follow_manual(world, "controller at home")
    assert 'advertise: "192.168.1.11:17000"' in world["c1"].configuration.read_text()
    for name in "w1", "w2":
        world.wait_until_connected("c1", name)
    with transfer_from("c1", world.node("w2")) as transfer:
        run("router", "ip address flush dev eth0", "ip address add 203.0.113.6/24 dev eth0",
            "ip route add default via 203.0.113.1")
        world.set_names({"home.example.org": "203.0.113.6"})
        transfer.progress()


def test_controllers_that_dial(world):
    world.site("router", "203.0.113.5", c1="192.168.1.11")
    world.host("w1", "198.51.100.7")
    world.host("w2", "192.0.2.7")
    world.start_kubernetes("c1")
    follow_manual(world, "controllers that dial")
    world.wait_until_connected("c1", "w1")
    world.wait_until_direct("w1", "w2")
    with world.cut("router"):
        world.wait_until_connected("w1", "w2")


def test_everyone_behind_nat(world):
    world.host("p1", "203.0.113.9")
    world.site("home", "198.51.100.11", c1="192.168.1.11")
    world.site("office", "192.0.2.11", w1="192.168.7.11")
    world.start_kubernetes("c1")
    follow_manual(world, "everyone behind NAT")
    world.wait_until_connected("c1", "w1")
