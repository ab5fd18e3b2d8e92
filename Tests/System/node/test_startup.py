"""The first start, with and without what Kubernetes adds to the units."""

import json

import pytest
from tunnelkit.commands import wait_for

from support import ROOT

from .installation import installed_site

pytestmark = pytest.mark.root


@pytest.fixture
def site(programs, certificates):
    """Nothing has been enabled or started."""
    with installed_site(programs, certificates) as site:
        yield site


def assert_start_fails(site, program, key, remedy):
    def journal():
        return [json.loads(line) for line in site.sandbox.journal("--output=json", f"--identifier={program}").splitlines()]

    def has_remedy(entry):
        return all(words in entry["MESSAGE"] for words in remedy)

    started = site.sandbox.attempt("systemctl", "start", program)
    site.run(f"systemctl stop {program}")
    assert started.returncode == 1
    wait_for(f"{program} names {remedy}", lambda: any(map(has_remedy, journal())))
    entries = journal()
    # systemd may have tried more than once.
    lines = [entry["MESSAGE"] for entry in entries if entry["_PID"] == entries[0]["_PID"] and has_remedy(entry)]
    assert len(lines) == 1
    assert lines[0].startswith(f"{key}: ")
    assert "\n" not in lines[0]


def test_each_daemon_names_what_it_lacks_in_one_line_and_starts_with_it(site):
    assert_start_fails(site, "gotunnel-server", "server.egress.socket", ["systemctl enable", "gotunnel-server-egress.socket"])
    assert_start_fails(site, "gotunnel-client", "client.kubernetes", ["intercept.conf"])
    site.enable()
    site.start()


def test_code_243_means_that_the_secrets_are_missing(site):
    site.enable()
    saved = site.secrets.rename(site.etc / "saved")
    site.sandbox.attempt("systemctl", "start", "gotunnel-server")
    wait_for("systemd reports the code", lambda: "status=243" in site.sandbox.journal("--unit=gotunnel-server"))
    site.run("systemctl stop gotunnel-server")
    site.sandbox.run("systemd-tmpfiles", "--create", ROOT / "systemd/gotunnel.tmpfiles")
    for file in saved.iterdir():
        file.rename(site.secrets / file.name)
    site.start()
