"""What the page of one controller shows of a worker far away."""

import pytest
from tunnelkit.hosts import ask

from paths.lines import join, sending, set_up

from .page import DESKTOP, Page, start_browser
from .scenario import start_dashboard

pytestmark = [pytest.mark.root, pytest.mark.needs("chromedriver", "cc", "nft"), pytest.mark.usefixtures("empty_report")]


def test_a_slow_path_and_a_workers_finding(programs, world):
    set_up(world, mbit=20, round_trip_ms=60, loss_percent=2)
    join(world)
    world.host("w2", "203.0.113.22")
    world.join("w2")
    world.wait_until_connected("w2", "w1")
    assert "w1" not in ask("w2", world.node("w1"), 9100, timeout=1)
    # A browser of its own, because the world has its own loopback interface.
    with start_browser() as browser, sending(world, "c1", "w1"):
        page = Page(browser, world.children)
        page.emulate(DESKTOP, "light")
        browser.get(start_dashboard(programs, world.children, world["c1"].admin.path))
        page.wait_for_text("#attention", "1 worker reports a problem")
        page.wait_for_text("#attention", "allow_ports: [9100]")
        page.wait_for_text("#overview td", "packet loss on the line")
        page.capture("slow-path")
        page.activate("w1")
        page.wait_for_text("#worker td", "allow_ports: [9100]")
        page.wait_for_text("#worker td", "packet loss on the line")
        page.capture("slow-worker")
        page.activate("Paths")
        page.wait_for_text("#rows td.name", "c1 > w1")
        page.capture("paths")
        page.assert_clean_console()
