"""A controller's `doctor` names a rule on a worker with Debian 12's kernel, whose client runs under its unit."""

import shutil
from contextlib import ExitStack

import pytest
from tunnelkit import distribution
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT
from tunnelkit.namespaces import network_namespace

from diagnosis import rules
from diagnosis.site import stops
from support.doctor import doctor

from .machine import ADDRESSES, FILES, Guest, make_disk, start_network

pytestmark = pytest.mark.root


def test_a_rule_of_each_program_is_named(guest_image, debs, world, directory, report):
    def problems(*options):
        """Only faults count, because the guest's packages may be another build than the controller's programs."""
        return [line for line in doctor(world["c1"], None, "--timeout=10", *options) if line.startswith("fault")]

    def is_well():
        lines = problems()
        assert not lines, "\n".join(lines)
        return True

    start_network(world.children, world)
    world.host("c1", ADDRESSES["c1"])
    world.init("c1")
    with network_namespace("c1"):
        distribution.start_kubelet(world.directory)
    shutil.copytree(debs, directory / "files")
    for name in "api.crt", "api.key":
        shutil.copy(world.directory / name, directory / "files")
    with ExitStack() as stack:
        worker = Guest("w1", "bookworm", make_disk(directory / "files", directory / "files.img"), world.children, world)
        stack.callback(worker.hang_up)
        worker.wait_for_boot()
        worker.run(f"cd {FILES}; dpkg --install gotunnel-common_*.deb gotunnel-client_*.deb")
        worker.run(f"gotunnelctl join {world['c1'].invite('w1')} --yes")
        listener = f"OPENSSL-LISTEN:{KUBELET_PORT},fork,verify=0,cert={FILES}/api.crt,key={FILES}/api.key"
        worker.start("kubelet", "socat", listener, "PIPE")
        [address] = [row["destination"] for row in world["c1"].routes() if row.get("via") == "client w1"]
        world.put_node("w1", address)
        wait_for("all is well", is_well, 90)

        request, reply = (rules.Packets("tcp", address, KUBELET_PORT, are_replies) for are_replies in (False, True))
        places = [("prerouting", request), ("output", reply), ("input", request)]
        for seed, (program, (hook, packets)) in enumerate(zip(rules.PROGRAMS, places, strict=True)):
            rule = rules.draw(seed, rules.Place("w1", hook, packets), program)
            worker.run(rule.add)
            lines = problems()
            assert [(machine, rule.name in cause) for machine, cause in stops(lines)] == [("w1", True)], lines
            report(lines[0])
            worker.run(rule.remove)
        assert is_well()
        own = doctor(world["c1"], None, "w1")
        report("\n".join(own))
        assert any("only root can enter a pod" in line for line in own), own
        assert not any(line.startswith("fault") for line in own), own
