"""`doctor`, `nodes` and `routes` of a cluster of five Nodes, at a terminal of 80 by 24."""

import pytest
from tunnelkit.commands import attempt

from support.doctor import command_line
from support.terminal import LINES, screen, show

from .test_causes import CLOSE_KUBELET, OPEN

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]


@pytest.mark.parametrize(("name", "options"), [("c1", []), ("c1", ["--nodes"]), ("c1", ["w1"]), ("w1", [])])
def test_a_healthy_report_fits_the_screen(site, name, options):
    command = command_line(site.world[name], *options)
    text, piped = screen(command), attempt(*command, timeout=120).stdout
    summary = piped.splitlines()[-1]
    assert summary.startswith("0 faults") and "not checked: " in summary
    assert " ".join(text.split()).endswith(summary)
    assert "configuration  valid" in piped and "configuration  valid" not in text


def test_verbose_shows_the_rest(site):
    text, code = show(command_line(site.world["c1"], "--nodes", "--verbose"))
    assert code == 0 and "configuration  valid" in text and len(text.splitlines()) > LINES


def test_a_fault_is_shown_with_its_remedy(site):
    with site.changed("w1", CLOSE_KUBELET, OPEN):
        text, code = show(command_line(site.world["c1"], "--nodes"))
    assert code == 1 and "FAULT    nodes          Node w1" in text


def test_nodes_and_routes_read_as_healthy(site):
    c1 = site.world["c1"]
    text = screen(c1.command("nodes"))
    assert "PATH" in text.splitlines()[0] and "no room" not in text
    routes = show(c1.command("routes"))[0]
    assert "this controller's network" in routes and "no tunnel" not in routes
    assert "no tunnel" in site.world.must("c1", "routes")
