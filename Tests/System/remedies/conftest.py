import re

import pytest

from support.enrolled import Site
from support.namespaces import private_namespaces
from support.processes import wait_for


class Clinic(Site):
    """Three controllers and a worker, in a network of their own."""

    def __init__(self, directory, programs, children):
        super().__init__(directory, programs, children)
        self.c1, self.c2, self.c3 = (self.controller(name) for name in ("c1", "c2", "c3"))
        self.w1 = self.worker("w1", keys="links: 3, health_check_interval: 1s")
        self.machines = [self.c1, self.c2, self.c3, self.w1]

    def finding(self, machine, *words):
        """The line of doctor that has all the words."""
        def find():
            lines = self.doctor(machine)
            found = [line for line in lines if all(word in line for word in words)]
            assert found, "\n".join(lines)
            return found[0]

        return wait_for(f"doctor on {machine.name} says {words}", find)

    def follow(self, machine, finding):
        """Runs the last gotunnelctl command in the finding."""
        command = re.findall(r"run gotunnelctl ([\w -]+?)(?: on a server)?(?:$|[;,])", finding)[-1]
        self.run(machine, *command.split())

    def start_as_told(self, machine):
        program, *options = re.search(r"run (gotunnel-\w+ --config \S+)$", self.finding(machine, "fault daemon"))[1].split()
        self.children.start(machine.name, [self.programs / program, *options])

    def assert_healthy(self):
        def is_healthy(machine):
            assert self.doctor(machine) == []
            return True

        for machine in self.machines:
            wait_for(f"doctor on {machine.name} has nothing to report", lambda machine=machine: is_healthy(machine), 60)


@pytest.fixture
def network():
    with private_namespaces():
        yield


@pytest.fixture
def clinic(network, directory, programs, children):
    return Clinic(directory, programs, children)
