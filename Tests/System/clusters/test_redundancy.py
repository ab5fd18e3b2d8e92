"""What one controller says when the loss of a controller would cut a worker off, or end the quorum."""

from contextlib import contextmanager

import pytest
from tunnelkit.commands import TIMEOUT
from tunnelkit.hosts import run
from tunnelkit.topology import INTERNET

from support.doctor import sections

from .office import INTERNAL, PUBLIC, lay_out, set_up

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
REPORT_SECONDS = 32
"""A worker that still hears a controller drops its idle link after 15 s. The grace period adds 15 s, and the report 2 s."""


@contextmanager
def closed_at_two_controllers(source):
    rule = f"ip saddr {source} ip daddr {{ {PUBLIC['c2']}, {PUBLIC['c3']} }} tcp dport 17000 drop"
    run(INTERNET, f"nft table ip provider {{ chain f {{ type filter hook forward priority 0 ; {rule} ; }} ; }}")
    try:
        yield
    finally:
        run(INTERNET, "nft delete table ip provider")


def row(world, name):
    (found,) = world["c1"].ctl("nodes", name)
    return found


def risks(world, name):
    return {finding.get("subject"): finding["message"] for finding in row(world, name)["findings"]}


def complaints(world):
    checks = [check for section in sections(world["c1"], "--nodes") for check in section["checks"]]
    return [check["message"] for check in checks if check["check"] in ("port", "workers", "quorum")
            and check["status"] in ("fault", "warning")]


def test_join_warns_a_worker_that_reaches_one_of_three_controllers(world):
    lay_out(world, *INTERNAL)
    set_up(world, *INTERNAL)
    assert not any("depends" in warning for warning in world["w1"].ctl("join").get("warnings", []))
    world.site("router2", "198.51.100.12", w2="192.168.2.11")
    with closed_at_two_controllers("198.51.100.12"):
        world.join("w2")
        warnings = world["w2"].ctl("join")["warnings"]
    assert any(f"depends on c1, and does not reach c2, c3 at {PUBLIC['c2']}:17000" in warning for warning in warnings), warnings


@pytest.mark.long
def test_forwarded_links_are_no_redundancy_unless_the_operator_has_meant_it(world):
    series = 'gotunnel_machine_risk{machine="w1",risk="redundancy"}'
    lay_out(world, *INTERNAL)
    set_up(world, *INTERNAL)
    world.wait("all links are its own", lambda: row(world, "w1")["path"] == "linked to c1,c2,c3")
    with closed_at_two_controllers("198.51.100.11"):
        world.wait("the dependence is reported", lambda: "depends on c1" in risks(world, "w1").get("redundancy", ""),
                   timeout=REPORT_SECONDS + TIMEOUT)
        assert row(world, "w1")["path"] == "linked to c1; forwarded to c2,c3"
        world.wait("every controller can alert", lambda: all(world[name].admin.counter(series) == 1 for name in INTERNAL))
        assert sum("depends on c1" in line for line in complaints(world)) == 1
        world.set_settings("redundancy: {workers: false}")
        world.wait("it is accepted", lambda: not risks(world, "w1"))
        assert complaints(world) == []
        world.set_settings("{}")
        world.wait("it is reported again", lambda: "redundancy" in risks(world, "w1"))
    world.wait("it has ended", lambda: not risks(world, "w1") and row(world, "w1")["path"] == "linked to c1,c2,c3")


@pytest.mark.long
def test_a_quorum_that_one_loss_would_end(world):
    def quorum():
        return [found for name in ("c1", "c2") if (found := risks(world, name).get("quorum"))]

    lay_out(world, *INTERNAL)
    world.ip("c3", f"route add 198.19.0.0/16 via {INTERNAL['c1']} metric 50000")
    set_up(world, "c1", "c2")
    world.wait("two voters are reported once", lambda: ["add a third" in line for line in quorum()] == [True])
    world.machine("c3", "server").set_up(
        "join", world["c1"].invite("--controller"), "--advertise", PUBLIC["c3"], "--peer-address", INTERNAL["c3"], "--yes")
    world.wait("three are enough", lambda: not quorum())
    run("c2", f"nft table ip cut {{ chain in {{ type filter hook input priority 0 ; ip saddr {INTERNAL['c3']} drop ; }} ; }}")
    world.wait("the missing link is reported", lambda: "depends on c1" in risks(world, "c2").get("quorum", ""))
