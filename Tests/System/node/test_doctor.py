"""`gotunnelctl doctor` finds each fault of a Kubernetes node, and none once it is repaired."""

import json
import re
import subprocess
from contextlib import contextmanager

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.kubeapi import NODES, FakeAPI
from tunnelkit.network import LOOPBACK

from support import ROOT

from .installation import APISERVER, GOTUNNELCTL, installed_site

pytestmark = pytest.mark.root

KUBELET = f"{LOOPBACK}:10251"
SELECTOR = "/run/selector.yaml"
SELECTOR_FLAG = f"--egress-selector-config-file={SELECTOR}"
VALID_SELECTOR = (ROOT / "cluster/kubernetes/egress-selector.yaml").read_text()


@pytest.fixture(scope="module")
def healthy_site(programs, certificates):
    """doctor is not content with echo servers. Here w1 is the only Node, and its kubelet and the apiserver speak TLS."""
    with installed_site(programs, certificates) as site:
        for name in site.api.names(NODES) - {"w1"}:
            site.api.delete(NODES, name)
        with site.sandbox.network("worker"):
            FakeAPI(10251, certificates / "w1.crt", certificates / "w1.key", token="")
        server, client = site.etc / "server.yaml", site.etc / "client.yaml"
        server.write_text(re.sub(r'targets: \[".*?"\]', f'targets: ["{LOOPBACK}:{site.api.port}"]', server.read_text()))
        client.write_text(client.read_text().replace("kubernetes: {}", f'kubernetes: {{kubelet: "{KUBELET}"}}'))
        site.enable()
        yield site


@pytest.fixture
def site(healthy_site):
    healthy_site.run("systemctl reset-failed")
    healthy_site.run("systemctl start gotunnel-server gotunnel-client")
    healthy_site.wait_for_status("w1:10250", 200)
    return healthy_site


def findings(site, role):
    """Each as "STATUS CHECK SUBJECT MESSAGE REMEDY"."""
    place = ["ip", "netns", "exec", "worker"] if role == "client" else []
    command = [*place, GOTUNNELCTL, "doctor", "--json", f"--config=/etc/gotunnel/{role}.yaml", "--timeout=3"]
    checks = json.loads(site.sandbox.attempt(*command, timeout=120).stdout)["daemons"][0]["checks"]
    return [" ".join(check.get(key, "") for key in ("status", "check", "subject", "message", "remedy")) for check in checks]


def wait_for_finding(site, role, start, *words):
    """If the finding is not a fault, no other may be."""
    def is_reported():
        lines = findings(site, role)
        assert any(line.startswith(start) and all(word in line for word in words) for line in lines), "\n".join(lines)
        assert start.startswith("fault") or not any(line.startswith("fault") for line in lines), "\n".join(lines)
        return True

    wait_for(f"doctor on the {role} says '{start}' with {words}", is_reported)


def test_healthy_kubelet(site):
    wait_for_finding(site, "server", "ok kubelet", "1 of 1")
    wait_for_finding(site, "client", "ok kubelet")


def test_stopped_server_is_not_started_through_its_socket(site):
    site.run("systemctl stop gotunnel-server")
    wait_for_finding(site, "server", "fault daemon", "systemctl enable --now gotunnel-server")
    assert site.run("systemctl show --value -p ActiveState gotunnel-server") == "inactive\n"


def test_offline_node(site):
    site.run("systemctl stop gotunnel-client")
    wait_for_finding(site, "server", "fault kubelet w1", "503", "offline", "doctor on w1")


@pytest.mark.parametrize(("port", "words"), [
    pytest.param(10250, ["TLS handshake"], id="without-tls"),
    pytest.param(10252, ["502", "start its kubelet"], id="stopped"),
])
def test_faulty_kubelet(site, port, words):
    file = site.etc / "client.yaml"
    with site.restarted_with("client", file, file.read_text().replace(KUBELET, f"{LOOPBACK}:{port}")):
        wait_for_finding(site, "server", "fault kubelet w1", *words)
    wait_for_finding(site, "server", "ok kubelet", "1 of 1")


def test_host_firewall_drops_intercepted_connections(site):
    site.on_worker("nft add table inet host ; add chain inet host in { type filter hook input priority 0 ; }")
    try:
        site.on_worker("nft add rule inet host in tcp dport 6443 drop")
        remedy = "nft insert rule inet host in meta mark and 0xffff == 0x1000 accept"
        wait_for_finding(site, "client", "fault interception", f"{APISERVER}:6443", "tcp dport 6443 drop", remedy)
        site.on_worker(remedy)
        wait_for_finding(site, "client", "ok interception", APISERVER)
    finally:
        site.on_worker("nft delete table inet host")


def test_refused_kubeconfig(site, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(site.api, "token", "revoked")
        wait_for_finding(site, "server", "fault kubernetes", "401", "renew")
    wait_for_finding(site, "server", "ok kubernetes")


@contextmanager
def apiserver_process(site, flags):
    """A shell with the name and the flags of kube-apiserver. It ends when its input is closed."""
    command = site.sandbox.command("bash", "-c", 'exec -a kube-apiserver /bin/sh -c "echo; read line" sh "$@"', "bash", *flags)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        yield


@pytest.mark.parametrize(("flags", "socket", "start", "words"), [
    pytest.param([], "egress.sock", "fault egress kube-apiserver", "no --egress-selector-config-file", id="no-selector"),
    pytest.param([SELECTOR_FLAG], "other.sock", "fault egress kube-apiserver", "other.sock", id="other-socket"),
    pytest.param([SELECTOR_FLAG], "egress.sock", "ok egress kube-apiserver", "uses this socket", id="valid"),
    pytest.param([SELECTOR_FLAG, "--kubelet-preferred-address-types=InternalIP,Hostname"], "egress.sock", "ok kubelet", "1 of 1",
                 id="address-before-name"),
])
def test_apiserver_flags(site, flags, socket, start, words):
    site.sandbox.path(SELECTOR).write_text(VALID_SELECTOR.replace("egress.sock", socket))
    with apiserver_process(site, flags):
        wait_for_finding(site, "server", start, words)
