"""What a controller's metrics say of its workers, and the cluster setting that serves them."""

import socket
from http.client import HTTPConnection

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.network import LOOPBACK, free_ports

from support.enrolled import LoopbackCluster
from support.processes import supervised, temporary_directory

PROMETHEUS = "127.0.0.9"


@pytest.fixture(scope="module")
def site(programs):
    with temporary_directory() as directory, supervised(directory) as children:
        site = LoopbackCluster(directory, programs, children)
        site.controller("c1")
        yield site


@pytest.fixture(scope="module")
def w1(site):
    return site.worker("w1")


def apply(site, text):
    (site.directory / "settings.yaml").write_text(text)
    return site.attempt(site.controllers[0], "settings", "apply", site.directory / "settings.yaml", "--yes")


def get(port, path="/metrics", source=LOOPBACK, host=LOOPBACK):
    """The status; None if the connection is refused or closed."""
    connection = HTTPConnection(host, port, timeout=10, source_address=(source, 0))
    try:
        connection.request("GET", path)
        return connection.getresponse().status
    except ConnectionError:
        return None
    finally:
        connection.close()


def test_a_quiet_worker_has_series_and_only_a_broken_link_is_lost(site, w1):
    def value(name):
        return site.controllers[0].admin.counter(f'gotunnel_client_{name}{{client="w1"}}')

    wait_for("w1 is measured", lambda: value("online") and value("rtt_seconds") and value("segments_total"))
    assert site.controllers[0].admin.counter("gotunnel_client_bytes_total")
    lost = value("links_lost_total")
    site.run(w1, "upgrade")
    w1.stop()
    wait_for("w1 is offline", lambda: not value("online"))
    assert (value("links_lost_total"), value("rtt_seconds")) == (lost, 0)
    w1.start()
    wait_for("w1 is online", lambda: value("online"))
    site.children.kill("w1")
    wait_for("w1 is offline", lambda: not value("online"))
    assert value("links_lost_total") == lost + 1
    w1.start()


def test_the_setting_serves_only_metrics_and_only_to_its_sources(site, w1):
    c1, (port,) = site.controllers[0], free_ports(1)
    assert "is a port of server.addr on c1; choose another" in apply(site, f"metrics: {{port: {site.ports['c1']}}}").stderr
    with socket.create_server((LOOPBACK, port)):
        assert apply(site, f"metrics: {{port: {port}}}").returncode == 0
        wait_for("nodes names the taken port", lambda: "metrics.port: cannot listen" in site.attempt(c1, "nodes").stdout)
    wait_for("the metrics are served", lambda: get(port) == 200)
    assert "findings" not in c1.status()
    assert [get(port, path) for path in ("/", "/v1/status", "/v1/settings", "/healthz")] == [404] * 4
    assert get(port, host="127.0.0.2") is None
    assert "a port of the controllers' metrics" in w1.attempt("expose", site.ports["c1"], "--port", port).stderr

    apply(site, f"metrics: {{port: {port}, allow_from: [{PROMETHEUS}]}}")
    assert get(port) is None
    wait_for("Prometheus is served", lambda: get(port, source=PROMETHEUS, host="127.0.0.2") == 200)
    assert get(port) is None
    site.run(c1, "upgrade")
    assert get(port, source=PROMETHEUS) == 200

    apply(site, "{}")
    assert get(port, source=PROMETHEUS) is None
