"""Machines whose faults doctor is asked about."""

import os
import re

from tunnelkit.commands import run, wait_for
from tunnelkit.topology import INTERNET, Topology, lan_of

from support.enrolled import LoopbackCluster


class Clinic(LoopbackCluster):
    def set_up(self, *options):
        """Three controllers and a worker. The options are for `init`."""
        self.c1, self.c2, self.c3 = self.controller("c1", *options), self.controller("c2"), self.controller("c3")
        self.w1 = self.worker("w1", keys="links: 3, health_check_interval: 1s")
        self.machines = [self.c1, self.c2, self.c3, self.w1]
        return self

    def finding(self, machine, *words):
        """The line of doctor that has all the words."""
        def find():
            lines = self.doctor(machine)
            found = [line for line in lines if all(word in line for word in words)]
            assert found, "\n".join(lines)
            return found[0]

        return wait_for(f"doctor on {machine.name} says {words}", find)

    def assert_only(self, *patterns):
        """Whatever doctor says on any machine matches one of the patterns, so it names no other cause."""
        for machine in self.machines:
            wrong = [line for line in self.doctor(machine) if not any(re.search(pattern, line) for pattern in patterns)]
            assert wrong == [], f"doctor on {machine.name}"

    def follow(self, machine, finding, *options):
        """Runs the last gotunnelctl command in the finding."""
        command = re.findall(r"run gotunnelctl ([\w -]+?)(?: on a server)?(?:$|[;,])", finding)[-1]
        self.run(machine, *command.split(), *options)

    def start_as_told(self, machine):
        program, *options = re.search(r"run (gotunnel-\w+ --config \S+)$", self.finding(machine, "fault daemon"))[1].split()
        self.children.start(machine.name, [*machine.launcher, self.programs / program, *options])

    def assert_healthy(self):
        def is_healthy(machine):
            assert self.doctor(machine) == []
            return True

        for machine in self.machines:
            wait_for(f"doctor on {machine.name} has nothing to report", lambda machine=machine: is_healthy(machine), 60)


class RoutedClinic(Clinic):
    """Each machine has a network namespace, and the caller's is the router between them."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.topology = Topology()
        self.topology.adopt(INTERNET, os.getpid())
        run("sysctl", "-w", "net.ipv4.ip_forward=1")

    def doctor(self, machine):
        """Without what it says of the worker's line in the last minutes, which one test after the other does break."""
        return [line for line in super().doctor(machine) if not re.match(r"warning workers \w+: line: ", line)]

    def host(self, name):
        return self.topology.addresses[name]

    def nft(self, command):
        """On the router. A machine's name stands for the device that leads to it."""
        run("nft", re.sub(r"\b[cw]\d\b", lambda name: lan_of(self.host(name[0])), command))

    def machine(self, name, role):
        self.topology.host(name, f"10.0.{len(self.topology.addresses)}.2")
        machine = super().machine(name, role)
        machine.launcher = self.topology.launcher(name)
        return machine


def ip(*commands):
    for command in commands:
        run("ip", *command.split())
