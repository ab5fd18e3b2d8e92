"""Changes over a cluster's life: upgrades, controllers that come and go, restarts, and new credentials."""

import base64
from functools import partial

import pytest
from labkit import manual, probes, tunnel
from labkit.lab import WORKERS, host_path, kubectl, run, shell, wait_for
from labkit.probes import Probe

from .health import read_log, wait_until_settled
from .labs import ADDRESS, NAME, QUICK, Stage

pytestmark = [pytest.mark.labs(NAME), pytest.mark.stage(Stage.DISRUPTIVE)]

KUBECONFIG = "/etc/gotunnel/secrets/kubeconfig"


def _assert_apiserver_at(worker, address):
    answer = run(worker, "curl", "-sSk", "--max-time", "60", f"https://{address}:6443/version")
    assert "gitVersion" in answer, f"{worker} got {answer!r} from {address}:6443"


@pytest.mark.labs(ADDRESS)
def test_kubeadm_upgrade_keeps_the_setup(lab):
    host = lab.controllers[-1]
    # kubeadm keeps a manifest that would not change. In an upgrade the image changes, here a harmless flag.
    manual.add_apiserver_flag("event-ttl", "2h")
    manual.upgrade_control_plane(host)
    arguments = manual.apiserver_command_line(host)
    for part in ("--event-ttl=2h", "--egress-selector-config-file=", "address-types=Hostname,InternalIP "):
        assert part in arguments, f"the new apiserver of {host} lacks {part}"
    wait_until_settled(lab)
    for worker in WORKERS:
        configuration = host_path(worker, "/var/lib/kubelet/config.yaml")
        configuration.write_text(configuration.read_text() + "# edited by hand\n")
        run(worker, "kubeadm", "upgrade", "node", "phase", "kubelet-config")
        assert "edited by hand" not in configuration.read_text(), f"kubeadm kept the kubelet's file on {worker}"
        run(worker, "systemctl", "restart", "kubelet")
    for worker in WORKERS:
        pod = Probe(worker).name
        # A new kubelet listens before it knows its pods.
        wait_for(f"the new kubelet serves {pod}", partial(kubectl, "exec", pod, "--", "hostname", via=host))
        read_log(pod, host)


def test_interception_follows_a_controller_that_leaves_and_returns(lab):
    manifest, parked = manual.MANIFEST, "/etc/kubernetes/kube-apiserver.yaml"
    assert "10.0.0.13" in tunnel.rules("w1"), "10.0.0.13 is not intercepted to begin with"
    # An apiserver that ends takes its address out of the endpoints of default/kubernetes.
    run("c3", "mv", manifest, parked)
    try:
        wait_for("c3's apiserver is down", lambda: tunnel.metric("c3", 'gotunnel_service_healthy{service="apiserver"}') == 0)
        # Its server routes by the last state that it saw.
        answer = tunnel.control("c3", "open-test", "w1:10250").output()
        assert "client w1" in answer, f"c3 without its apiserver: {answer}"
        # That state may still have the address, if the watch ended first, and workers intercept what any server reports.
        run("c3", "systemctl", "stop", "gotunnel-server")
        wait_for("no worker intercepts 10.0.0.13", lambda: all("10.0.0.13" not in tunnel.rules(name) for name in WORKERS))
        for worker in WORKERS:
            _assert_apiserver_at(worker, "10.0.0.12")
    finally:
        run("c3", "systemctl", "start", "gotunnel-server")
        run("c3", "mv", parked, manifest)
    wait_for("both workers intercept 10.0.0.13 again", lambda: all("10.0.0.13" in tunnel.rules(name) for name in WORKERS))
    wait_until_settled(lab)
    for worker in WORKERS:
        _assert_apiserver_at(worker, "10.0.0.13")


@pytest.mark.labs(QUICK, NAME)
def test_interception_survives_a_deleted_table_and_a_crash(lab):
    table, cluster_ip = "gotunnel_nodes" if lab.node_network else "gotunnel", "10.96.0.1 . 443"
    run("w2", "nft", "delete", "table", "inet", table)
    wait_for("the rules are back", lambda: cluster_ip in tunnel.rules("w2", table))
    _assert_apiserver_at("w2", "10.0.0.11")
    crashed = tunnel.pid("w2")
    tunnel.crash("w2")
    assert cluster_ip in tunnel.rules("w2", table), "the rules went away with a crash"
    wait_for("the client runs again", lambda: tunnel.pid("w2") != crashed)
    wait_until_settled(lab)
    _assert_apiserver_at("w2", "10.0.0.11")


def _is_offline(target):
    answer = tunnel.connect("c1", target, b"GET /name HTTP/1.0\r\n\r\n")
    assert answer.startswith("503 ")
    assert "w2" in answer
    return True


def test_offline_worker_is_remembered_over_a_restart(lab):
    target = f"{probes.pod_address(Probe('w2'))}:8080"
    run("w2", "systemctl", "stop", "gotunnel-client")
    try:
        tunnel.expect_no_rules("w2")
        wait_for("c1 knows that w2 is offline", partial(_is_offline, target))
        # A server that forgot w2 over a restart would dial the pod's address in the controllers' network.
        crashed = tunnel.pid("c1")
        tunnel.crash("c1")
        wait_for("the server runs again", lambda: tunnel.pid("c1") != crashed)
        tunnel.wait_for_route("c1", "c1:10250", "directly")
        _is_offline(target)
    finally:
        run("w2", "systemctl", "start", "gotunnel-client")
    wait_until_settled(lab)


def _wait_for_cluster_view(host):
    # Only the cluster can tell the server of this address.
    tunnel.wait_for_route(host, f"{probes.cluster_address(Probe('w1'))}:80", "client w1")


def test_sync_renews_token_and_ca(lab):
    """The token is revoked and the CA bundle grows, as in the first half of a CA rotation."""
    kubectl("-n", "kube-system", "delete", "secret/gotunnel-token", "serviceaccount/gotunnel")
    authorities = host_path("c1", "/etc/kubernetes/pki/ca.crt").read_text() + probes.certificate()
    bundle = base64.b64encode(authorities.encode()).decode()
    for host in lab.controllers:
        old_token = host_path(host, KUBECONFIG).read_text().split()[-1]
        server, apiserver = tunnel.pid(host), manual.apiserver_command_line(host)
        shell(host, f"kubectl config set clusters.kubernetes.certificate-authority-data {bundle}")
        run(host, "gotunnelctl", "kubernetes-sync", "--yes")
        kubeconfig = host_path(host, KUBECONFIG).read_text()
        assert bundle in kubeconfig, f"{host} has kept the old CA"
        assert old_token not in kubeconfig, f"{host} has kept the old token"
        assert tunnel.pid(host) != server, f"the server of {host} was not restarted"
        assert manual.apiserver_command_line(host) == apiserver, f"the apiserver of {host} was restarted"
        _wait_for_cluster_view(host)
    wait_until_settled(lab)


def test_sync_keeps_a_kubeconfig_with_a_certificate(lab):
    """The operator's own kubeconfig works, and is not replaced. It stays, so the test of the token comes first."""
    shell("c1", f"kubeadm kubeconfig user --client-name gotunnel > {KUBECONFIG}; systemctl restart gotunnel-server")
    run("c1", "gotunnelctl", "kubernetes-sync", "--yes")
    assert "token:" not in host_path("c1", KUBECONFIG).read_text(), "the kubeconfig has a token again"
    _wait_for_cluster_view("c1")
    wait_until_settled(lab)
