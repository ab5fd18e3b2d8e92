"""Mistakes that would cut workers off, and limits on who reaches them."""

import json
import socket

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import Echo

from support.enrolled import LoopbackCluster


@pytest.fixture(scope="module")
def echo():
    return Echo("target")


@pytest.fixture(scope="module")
def w1(site, echo):
    worker = site.worker("w1")
    assert worker.ctl("expose", echo.port, "--name", "ssh")["changed"]
    return worker


def apply(site, text, *options):
    (site.directory / "settings.yaml").write_text(text)
    return site.attempt(site.controllers[0], "settings", "apply", site.directory / "settings.yaml", *options)


@pytest.mark.parametrize("commented", ["\n#    - {name: web}", " [\n#    {name: web},\n  ]"], ids=["block", "flow"])
def test_a_commented_out_list_leaves_the_other_files_alone(site, w1, commented):
    path = w1.drop_in("exposures: [{name: web, target: '127.0.0.1:80'}]", "web")
    site.run(w1, "reload")
    path.write_text(f"client:\n  server_addrs:\n  exposures:{commented}\n")
    assert site.run(w1, "reload").splitlines() == ["client.exposures: changed, applied", "client.exposures: removed web"]
    assert [row["name"] for row in w1.ctl("expose")] == ["ssh"]


def test_settings_apply(site, w1):
    c1 = site.controllers[0]
    assert [c1.ctl("service", "add", "web", 80)["changed"] for _ in range(2)] == [True, False]
    outdated = site.run(c1, "settings", "show")
    site.run(c1, "service", "add", "db", 5432)
    for blank in "", "---\n# services:\n":
        assert "to delete all of them, write {}" in apply(site, blank).stderr
    for above in "---\n", "# Managed by Ansible\n\n":
        assert "is based on revision" in apply(site, above + outdated).stderr
    assert "these workers are cut off: w1" in apply(site, "clients: {other: {}}", "--dry-run").stderr
    assert "lose the exposure ssh: w1" in apply(site, "clients: {w1: {exposures: [web]}}", "--dry-run").stderr
    assert [row["name"] for row in c1.ctl("service", "list")] == ["db", "web"]
    assert apply(site, "{}").returncode == 0
    assert c1.ctl("service", "list") == []


def test_an_export_keeps_a_backup_that_has_only_settings(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    backup = site.directory / "backup.json"
    backup.write_text(json.dumps({"workers": [], "settings": "clients: {}"}))
    assert "it holds cluster settings" in site.refusal(site.controller("c1"), 69, "enrolment", "export", backup)


def test_allow_from_on_every_controller(site, w1, echo):
    def admits(source):
        def ask(number):
            try:
                with socket.create_connection((f"127.0.1.{number}", 20_444), TIMEOUT, (source, 0)) as connection:
                    return connection.recv(100) == b"target"
            except ConnectionError:
                return False

        return [ask(number) for number in (1, 2, 3)]

    def configure(keys):
        w1.drop_in(f"exposures: [{{name: app, target: '{LOOPBACK}:{echo.port}', {keys}}}]", "app")
        return site.attempt(w1, "reload").stderr

    assert "it lists no range" in configure("remote_port: 20444, allow_from: []")
    assert "it needs a fixed mapped port" in configure("remote_port: 0, allow_from: [127.0.2.0/24]")
    for allowed, other in ("127.0.2", "127.0.3"), ("127.0.3", "127.0.2"):
        assert configure(f"remote_port: 20444, allow_from: [{allowed}.0/24, '2001:db8::/32']") == ""
        wait_for("all admit the range", lambda allowed=allowed: all(admits(f"{allowed}.9")))
        assert not any(admits(f"{other}.9"))


def test_an_ephemeral_worker_is_revoked_and_an_ordinary_one_raises_the_alert(site, w1):
    c1 = site.controllers[0]
    invitation = c1.invite("pool-*", "--uses", 2, "--ephemeral", "1s")
    gone, staying = site.machine("pool-1", "client"), site.machine("pool-2", "client")
    for worker in gone, staying:
        worker.set_up("join", invitation)
    for controller in site.controllers:
        wait_for("all are online", lambda c=controller: c.ctl("status")["workers"]["online"] == 3)
    w1.stop()
    site.children.kill(gone.name)
    wait_for("only pool-1 is revoked", lambda: sorted(site.workers(c1)) == ["pool-2", "w1"], 120)
    for controller in site.controllers:
        wait_for("only w1 is missing", lambda c=controller: c.admin.counter("gotunnel_clients_missing") == 1)
        assert controller.admin.counter('gotunnel_client_missing{client="w1"}') == 1
