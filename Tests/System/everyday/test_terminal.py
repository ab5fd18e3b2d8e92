"""What the commands print at a terminal of 80 by 24, and that a pipe still gets what scripts read."""

import re

import pytest
from tunnelkit.commands import attempt, run, wait_for
from tunnelkit.network import free_ports

from support.enrolled import LoopbackCluster
from support.terminal import COLUMNS, screen, show


@pytest.fixture(scope="module")
def w1(site):
    worker = site.worker("w1", keys="links: 3")
    wait_for("w1 has all links", lambda: len(worker.linked()) == 3)
    return worker


def words(text):
    return " ".join(text.split())


def test_without_arguments_it_lists_the_everyday_commands(programs):
    program = programs / "gotunnelctl"
    text = screen([program])
    assert "\n  nodes " in text and "\n  readdress " not in text and "gotunnelctl --help" in text
    assert "\n  readdress " in show([program, "--help"])[0]
    assert run(program) == run(program, "--help")


@pytest.mark.parametrize(("arguments", "code"), [("remove w3 w4", 64), ("doctor --all", 64), ("remove --help", 0)])
def test_a_usage_line_breaks_between_options(programs, arguments, code):
    text, actual = show([programs / "gotunnelctl", *arguments.split()])
    assert actual == code and "[--json]" in text
    assert [line for line in text.splitlines() if len(line) > COLUMNS or line.count("[") != line.count("]")] == []


def test_status_of_a_controller(site, w1):
    c1 = site.controllers[0]
    text = screen(c1.command("status"))
    assert words(text).startswith("The controller c1 is ready. controllers 3 of 3 online, c")
    assert "workers 1 of 1 online" in words(text) and "fds" not in text and "alive" not in text
    assert "fds" in screen(c1.command("status", "--verbose"))
    assert " online " in screen(c1.command("peers"))
    piped = site.run(c1, "status")
    assert piped.startswith("c1: server ") and "fds" in piped and " alive " in piped and " alive " in site.run(c1, "peers")


def test_status_of_a_worker(site, w1):
    assert re.match(r"The worker w1 is ready. linked to c\d, c\d, c\d version", words(screen(w1.command("status"))))
    assert site.run(w1, "status").startswith("w1: client ")


def test_a_refusal_by_every_controller_is_said_once(site, w1):
    refusal = site.refusal(w1, 69, "expose", 9000, "--port", free_ports(1)[0])
    assert "c1, c2, c3: mapped port" in refusal and refusal.count("20000-20999") == 1


def test_events_are_neither_cut_nor_padded(site, w1):
    c1 = site.controllers[0]
    events = c1.ctl("events")
    text, piped = show(c1.command("events"))[0], site.run(c1, "events")
    for event in events:
        assert event["message"] in words(text)
        assert re.search(re.escape(event["message"]) + r"  \S", piped)


@pytest.mark.needs("ssh")
def test_ssh_without_the_exposure_prints_only_the_remedy(site, w1):
    command = [site.programs / "gotunnelctl", "ssh", "--socket", site.controllers[0].admin.path, "-F", "/dev/null", "w1"]
    assert words(screen(command, 255)).endswith("run gotunnelctl expose 22 on w1, or see gotunnelctl exposures")
    assert attempt(*command).returncode == 255
    assert show([*command, "-G"])[1] == 0


def test_init_shows_no_step_that_needs_no_action(site):
    single = LoopbackCluster(site.directory, site.programs, site.children).controller("single")
    assert "no other one runs" in run(*single.command("init"))
    text, code = show(single.command("init"))
    assert code == 0 and "is ready" in text and "skipped" not in text
    single.stop()


def test_status_of_a_removed_worker_has_the_whole_reason(site, w1):
    w2 = site.worker("w2", keys="links: 3")
    site.run(site.controllers[0], "revoke", "w2", "--yes")
    wait_for("w2 is refused", lambda: "enrolment list" in (w2.status().get("reason") or ""))
    text = screen(w2.command("status"))
    assert "NOT READY" in text and "…" not in text and "..." not in text
    assert words(text).count("see gotunnelctl doctor and enrolment list (token list for a token in its file)") == 1
