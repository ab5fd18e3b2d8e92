"""`gotunnelctl leave` on every host, and setups that must change nothing. They leave the lab unfit for other checks."""

from . import manual, tunnel
from .kubelet_checks import read_log
from .lab import SOURCES, WORKERS, Lab, expect, get, host_path, kubectl, kubelab, run
from .probes import Probe

SELECTOR = "/etc/kubernetes/egress-selector.yaml"


def _expect_no_trace(host: str) -> None:
    expect(tunnel.control(host, "status").code != 0, f"the daemon of {host} still runs")
    directories = ("/etc/gotunnel", "/etc/kubernetes", "/etc/modules-load.d", "/etc/systemd/system", "/var/lib/gotunnel")
    files = run(host, "find", *directories, "-type", "f", "!", "-name", "*.saved").split()
    left = [file for file in files if "gotunnel" in file or file == SELECTOR]
    expect(not left, f"{host} still has {left}")
    expect("gotunnel" not in host_path(host, "/etc/hosts").read_text(), f"{host} still has its line in /etc/hosts")
    tunnel.expect_no_rules(host)


def leave(lab: Lab) -> None:
    # A daemon that was killed has not removed its rules.
    tunnel.kill("w2")
    for worker in WORKERS:
        manual.enter(worker, "gotunnelctl leave").output()
        _expect_no_trace(worker)
    for host in reversed(lab.controllers):
        # The servers that remain need it.
        kubectl("-n", "kube-system", "get", "secret", "gotunnel-token")
        manual.enter(host, "gotunnelctl leave").output()
        _expect_no_trace(host)
        arguments = manual.apiserver_command_line(host)
        expect("egress" not in arguments and "=InternalIP,ExternalIP,Hostname " in arguments, f"{host} runs {arguments}")
        expect("egress" not in manual.cluster_configuration(), f"after {host} has left, kubeadm-config has the selector")
        for node in lab.controllers:
            read_log(Probe(node).name, host)
    objects = kubectl("get", "-A", "-o", "name", "serviceaccounts,secrets,roles,rolebindings,clusterroles,clusterrolebindings")
    expect("gotunnel" not in objects, "the cluster still has gotunnel's RBAC objects")
    selector = get("-n", "kube-system", "deployment", "coredns")["spec"]["template"]["spec"]["nodeSelector"]
    expect(selector == {"kubernetes.io/os": "linux"}, f"CoreDNS has the node selector {selector}")


def declined_setup(_: Lab) -> None:
    """A dry run, the answer no, and a missing terminal each show the change and make none."""
    manifest, command = host_path("c1", manual.MANIFEST).read_text(), manual.init_command()
    for result, code in (
        (manual.enter("c1", f"{command} --dry-run"), 0),
        (manual.enter("c1", command, answer="n"), 75),
        (kubelab("exec", "c1", *command.split()), 64),
    ):
        expect(result.code == code and "+     - --egress-selector-config-file=" in result.text, f"{result}")
        expect(host_path("c1", manual.MANIFEST).read_text() == manifest, f"'{result.command}' changed the manifest")
        _expect_no_trace("c1")


def rollback(_: Lab) -> None:
    """The operator's selector sends "cluster" to gotunnel, but has a mistake with which the apiserver does not start."""
    manifest = host_path("c1", manual.MANIFEST).read_text()
    selector = (SOURCES / "cluster/kubernetes/egress-selector.yaml").read_text() + "  - {name: mistake}\n"
    host_path("c1", SELECTOR).write_text(selector)
    result = manual.enter("c1", manual.init_command())
    expect(result.code == 69 and "mistake" in result.text and "its apiserver is ready" in result.text, f"{result}")
    for path in (manual.MANIFEST, "/etc/kubernetes/gotunnel/kube-apiserver.yaml"):
        expect(host_path("c1", path).read_text() == manifest, f"{path} is not the previous manifest")
    expect(host_path("c1", SELECTOR).read_text() == selector, "the operator's selector was changed")
    expect("egress" not in manual.cluster_configuration(), "kubeadm-config has the selector")
    read_log(Probe("c1").name, "c1")

    host_path("c1", SELECTOR).unlink()
    manual.enter("c1", manual.init_command()).output()
    expect("--egress-selector-config-file" in manual.apiserver_command_line("c1"), "the second attempt added no selector")
    read_log(Probe("c1").name, "c1")
