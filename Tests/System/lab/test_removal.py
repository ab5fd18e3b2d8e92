"""`gotunnelctl leave` on every host, and setups that must change nothing."""


import pytest
from labkit import manual, tunnel
from labkit.lab import SOURCES, WORKERS, get, has_systemd, host_path, kubectl, kubelab, run, wait_for
from labkit.probes import Probe

from .health import read_log
from .labs import CALICO, FLANNEL, NAME, PODS, QUICK, Stage

pytestmark = [pytest.mark.labs(NAME), pytest.mark.stage(Stage.REMOVAL)]

SELECTOR = "/etc/kubernetes/egress-selector.yaml"


def _assert_no_trace(host):
    assert tunnel.control(host, "status").code != 0, f"the daemon of {host} still runs"
    directories = ("/etc/gotunnel", "/etc/kubernetes", "/etc/modules-load.d", "/etc/systemd/system", "/var/lib/gotunnel")
    files = run(host, "find", *directories, "-type", "f", "!", "-name", "*.saved").split()
    left = [file for file in files if "gotunnel" in file or file == SELECTOR]
    assert not left, f"{host} still has {left}"
    assert "gotunnel" not in host_path(host, "/etc/hosts").read_text(), f"{host} still has its line in /etc/hosts"
    tunnel.expect_no_rules(host)
    assert "gotunnel" not in run(host, "ip", "link"), f"{host} still has its device"
    priorities = [rule.partition(":")[0] for rule in run(host, "ip", "rule").splitlines()]
    assert priorities == ["0", "32766", "32767"], f"{host} has routing rules with the priorities {priorities}"
    if has_systemd(host):
        assert host_path(host, "/etc/default/kubelet").read_text() == "KUBELET_EXTRA_ARGS=\n"


def _leave_everywhere(lab):
    # A daemon that was killed has not removed its rules.
    tunnel.kill("w2")
    for worker in WORKERS:
        manual.enter(worker, "gotunnelctl leave").output()
        _assert_no_trace(worker)
    for host in reversed(lab.controllers):
        # The servers that remain need it.
        kubectl("-n", "kube-system", "get", "secret", "gotunnel-token")
        manual.enter(host, "gotunnelctl leave").output()
        _assert_no_trace(host)
        arguments = manual.apiserver_command_line(host)
        assert "egress" not in arguments
        assert "=InternalIP,ExternalIP,Hostname " in arguments
        assert "egress" not in manual.cluster_configuration(), f"after {host} has left, kubeadm-config has the selector"
        for node in lab.controllers:
            read_log(Probe(node).name, host)
    objects = kubectl("get", "-A", "-o", "name", "serviceaccounts,secrets,roles,rolebindings,clusterroles,clusterrolebindings")
    assert "gotunnel" not in objects, "the cluster still has gotunnel's RBAC objects"
    selector = get("-n", "kube-system", "deployment", "coredns")["spec"]["template"]["spec"]["nodeSelector"]
    assert selector == {"kubernetes.io/os": "linux"}, f"CoreDNS has the node selector {selector}"


@pytest.mark.labs(QUICK, CALICO, FLANNEL, NAME, PODS)
def test_leave_removes_every_trace(lab):
    _leave_everywhere(lab)


@pytest.fixture
def without_gotunnel(lab):
    if host_path("w1", "/etc/gotunnel/client.yaml").exists():
        _leave_everywhere(lab)
    elif host_path("c1", "/etc/gotunnel/server.yaml").exists():
        # An earlier test has run init again.
        manual.enter("c1", "gotunnelctl leave").output()


@pytest.mark.usefixtures("without_gotunnel")
def test_declined_setup_changes_nothing(lab):
    """A dry run, the answer no, and a missing terminal each show the change and make none."""
    manifest, command = host_path("c1", manual.MANIFEST).read_text(), manual.init_command(lab)
    for result, code in (
        (manual.enter("c1", f"{command} --dry-run"), 0),
        (manual.enter("c1", command, answer="n"), 75),
        (kubelab("exec", "c1", *command.split()), 64),
    ):
        assert result.code == code, result
        assert "+     - --egress-selector-config-file=" in result.text, result
        assert host_path("c1", manual.MANIFEST).read_text() == manifest, f"'{result.command}' changed the manifest"
        _assert_no_trace("c1")


@pytest.mark.usefixtures("without_gotunnel")
def test_failed_setup_is_rolled_back(lab):
    """The operator's selector sends "cluster" to gotunnel, but has a mistake with which the apiserver does not start."""
    manifest = host_path("c1", manual.MANIFEST).read_text()
    selector = (SOURCES / "cluster/kubernetes/egress-selector.yaml").read_text() + "  - {name: mistake}\n"
    host_path("c1", SELECTOR).write_text(selector)
    result = manual.enter("c1", manual.init_command(lab))
    assert result.code == 69, result
    assert "mistake" in result.text
    assert "its apiserver is ready" in result.text
    for path in (manual.MANIFEST, "/etc/kubernetes/gotunnel/kube-apiserver.yaml"):
        assert host_path("c1", path).read_text() == manifest, f"{path} is not the previous manifest"
    assert host_path("c1", SELECTOR).read_text() == selector, "the operator's selector was changed"
    assert "egress" not in manual.cluster_configuration(), "kubeadm-config has the selector"
    read_log(Probe("c1").name, "c1")

    host_path("c1", SELECTOR).unlink()
    manual.enter("c1", manual.init_command(lab)).output()
    assert "--egress-selector-config-file" in manual.apiserver_command_line("c1"), "the second attempt added no selector"
    read_log(Probe("c1").name, "c1")


def _assert_rolled_back(manifest):
    assert host_path("c1", manual.MANIFEST).read_text() == manifest
    assert "egress" not in manual.apiserver_command_line("c1")
    wait_for("the apiserver reaches a kubelet", lambda: kubectl("logs", Probe("c1").name))


@pytest.mark.usefixtures("without_gotunnel")
def test_interrupted_setup_is_rolled_back(lab):
    manifest = host_path("c1", manual.MANIFEST).read_text()
    kubelab("start", "c1", "init", "env", "--default-signal=INT", *manual.init_command(lab).split(), "--yes").output()
    wait_for("the manifest has changed", lambda: "egress" in host_path("c1", manual.MANIFEST).read_text())
    kubelab("stop", "c1", "init", "INT", timeout=manual.KUBEADM_TIMEOUT).output()
    assert "interrupted; the previous manifest is back" in host_path("c1", "/var/log/init.log").read_text()
    _assert_rolled_back(manifest)


@pytest.mark.usefixtures("without_gotunnel")
def test_setup_that_loses_the_kubelets_is_rolled_back(lab):
    """NO_PROXY lists the Nodes' addresses, but not their names."""
    original = host_path("c1", manual.MANIFEST).read_text()
    proxy = "    env: [{name: HTTPS_PROXY, value: 'http://127.0.0.1:9'}, {name: NO_PROXY, value: 10.0.0.0/8}]\n"
    manifest = original.replace("    image:", proxy + "    image:", 1)
    try:
        _replace_apiserver(manifest)
        result = manual.enter("c1", manual.init_command(lab))
        assert result.code == 69, result
        assert "This apiserver has HTTPS_PROXY" in result.text
        assert "reaches no kubelet" in result.text
        _assert_rolled_back(manifest)
    finally:
        _replace_apiserver(original)


def _replace_apiserver(manifest):
    earlier = manual.apiserver_command_line("c1")
    host_path("c1", manual.MANIFEST).write_text(manifest)
    wait_for("another apiserver runs", lambda: manual.apiserver_command_line("c1") != earlier)
    wait_for("it reaches a kubelet", lambda: kubectl("logs", Probe("c1").name))
