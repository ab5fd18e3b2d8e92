"""Restarts and upgrades keep every byte of egress and intercepted connections."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from .flow import Flow
from .installation import GOTUNNELCTL

pytestmark = pytest.mark.root


def assert_keeps_bytes(site, role, command):
    """Of each kind, one connection has full buffers during the command, and one is in use."""
    full, busy = site.open_flow_of_each_kind(), site.open_flow_of_each_kind()
    before = site.admin(role).get_json("/v1/status")["process"]
    done = threading.Event()

    def keep_busy(flow):
        while not done.wait(0.01):
            flow.exchange()
        flow.exchange()

    with ThreadPoolExecutor(len(full)) as pool:
        list(pool.map(Flow.fill, full))
        results = pool.map(keep_busy, busy)
        try:
            site.run(command)
        finally:
            done.set()
        list(results)
        list(pool.map(Flow.exchange, full))
    after = site.admin(role).get_json("/v1/status")["process"]
    assert after.get("handoff")
    assert after["handoff"] != before.get("handoff")
    # A new server loads its view again.
    site.wait_until_routing()
    site.open_flow_of_each_kind()


@pytest.mark.parametrize("role", ["server", "client"])
def test_restart(site, role):
    assert_keeps_bytes(site, role, f"systemctl restart gotunnel-{role}")


@pytest.mark.parametrize("role", ["server", "client"])
def test_upgrade(site, role):
    assert_keeps_bytes(site, role, f"{GOTUNNELCTL} upgrade --socket /run/gotunnel/{role}.sock")


def test_restart_adds_the_socket_unit_to_a_running_server(site):
    site.run("systemctl disable --now gotunnel-server-egress.socket")
    site.run("systemctl enable gotunnel-server-egress.socket")
    assert_keeps_bytes(site, "server", "systemctl restart gotunnel-server")
    assert site.run("systemctl is-active gotunnel-server-egress.socket") == "active\n"
