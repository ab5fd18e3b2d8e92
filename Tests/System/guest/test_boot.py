"""The README's quick start from the packages, and a reboot."""

import re

import pytest
from tunnelkit.commands import wait_for

from support.readme import readme_commands

from .machine import TIMEOUT

pytestmark = pytest.mark.root


def host_behind_the_tunnel(terminal):
    host, login = readme_commands()[-1]
    return terminal.enter(host, f"{login} hostname").strip()


def test_quick_start_ends_with_a_login(terminal):
    assert host_behind_the_tunnel(terminal) == "w1"


@pytest.mark.pair("stable")
def test_tunnel_returns_after_both_machines_reboot(guests, terminal):
    for guest in guests.values():
        guest.reboot()
    for guest in guests.values():
        guest.wait_for_boot()
    assert wait_for("the login works again", lambda: host_behind_the_tunnel(terminal), TIMEOUT) == "w1"
    for name, unit in ("c1", "gotunnel-server"), ("w1", "gotunnel-client"):
        journal = guests[name].run(f"journalctl --boot --unit={unit}")
        assert f"Started {unit}" in journal
        # Not NRestarts: on a busy machine, an emulated start can exceed the unit's timeout.
        assert not re.search(r"Failed with result '(exit-code|signal|core-dump)'", journal)
