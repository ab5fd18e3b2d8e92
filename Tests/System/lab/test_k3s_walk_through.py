"""docs/start/k3s.md as it is written, with the real k3s and its install.sh.

`prepare_for_download` has what the lab configures beforehand, such as its own containerd.
"""

import pytest
from labkit import k3s, tunnel
from labkit.lab import HOME, run, wait_for

from quick_start.walk_through import steps_of

from .labs import K3S_WALK_THROUGH
from .pages import Host, Page, reader_at

pytestmark = pytest.mark.labs(K3S_WALK_THROUGH)


def wait_until_ready(*nodes):
    wait_for(f"{nodes} are Ready", lambda: run("c1", "kubectl", "wait", "--for=condition=Ready", "--timeout=5s", "node", *nodes))


def test_the_walk_through(lab):
    hosts = {name: Host(name, ("INSTALL_K3S_SKIP_DOWNLOAD=true",)) for name in (*lab.controllers, "w1")}
    for name in hosts:
        k3s.prepare_for_download(name, is_server=name in lab.controllers)
    k3s.deploy_dns_at_start("c1")

    install, *steps = steps_of("docs/start/k3s.md")
    reader_at(hosts).follow(install)
    wait_until_ready("c1")
    token = run("c1", "cat", "/var/lib/rancher/k3s/server/node-token").strip()
    # The lab's k3s is older than its command for tokens that expire.
    steps = [step for step in steps if not step.command.startswith("k3s token")]
    page = Page(reader_at(hosts, TOKEN=token, SECRET=token), steps)
    page.follow_until("kubectl get nodes")
    # The page gives the Node a minute.
    wait_until_ready("c1", "w1")
    page.follow_until("gotunnelctl nodes")
    wait_until_ready(*hosts)
    wait_for("w1 has learnt of all controllers", lambda: tunnel.linked_servers("w1") == set(lab.controllers))
    page.finish()

    assert run("c1", "kubectl", "get", "nodes", "-o", "name").split() == [f"node/{name}" for name in lab.controllers]
    assert "w1" not in run("c1", "gotunnelctl", "nodes")
    tunnel.expect_no_rules("w1")


def test_kubectl_from_a_laptop_takes_the_kubeconfig_of_k3s_as_it_is():
    """w2 is the laptop, in the cluster that the walk-through has left."""
    run("w2", "hostname", "laptop")
    run("w2", "ln", "-sf", "k3s", "/usr/local/bin/kubectl")
    kubeconfig = f"{HOME}/.kube/config"
    run("w2", "install", "-D", "-m", "600", "/dev/stdin", kubeconfig, stdin=run("c1", "cat", "/etc/rancher/k3s/k3s.yaml"))
    page = Page(reader_at({"c1": Host("c1"), "laptop": Host("w2")}), steps_of("docs/tasks/kubectl-from-a-laptop.md"))
    page.follow_until("kubectl config")
    assert "node/c1" in run("w2", "kubectl", "--kubeconfig", kubeconfig, "get", "nodes", "-o", "name")
