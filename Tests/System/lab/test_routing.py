"""Where a server sends a connection, and where it must not. Every target is a listener in the lab."""

import contextlib
import json
from functools import partial

import pytest
from labkit import manual, probes, tunnel
from labkit.lab import WORKERS, get, host_path, kubectl, kubelab, run, temporary_objects, wait_for
from labkit.probes import Probe

from .labs import ADDRESS, QUICK

pytestmark = pytest.mark.labs(ADDRESS)

PORT = 7777
FORBIDDEN = ("127.0.0.1", "169.254.77.7")


def test_routes_are_listed_and_open(lab):
    for server in lab.controllers:
        rows = tunnel.query(server, "routes")
        for worker in WORKERS:
            for destination in (worker, get("node", worker)["spec"]["podCIDR"]):
                found = [row for row in rows if row["destination"] == destination]
                assert found, f"{server} does not list {destination}"
                assert worker in found[0]["via"], f"{server} lists {found} for {destination}"
        for target, via in (("w1:10250", "client w1"), ("w2:10250", "client w2"), ("c1:10250", "directly")):
            answer = tunnel.control(server, "open-test", target).output()
            assert via in answer, f"open-test {target} on {server}: {answer}"
        refusal = tunnel.control(server, "open-test", "192.168.1.10:10250")
        assert refusal.code != 0, "both workers have this address"
        assert "w1" in refusal.text
        assert "w2" in refusal.text
    for worker in WORKERS:
        for address in ("10.96.0.1", "10.0.0.11", "203.0.113.11"):
            assert tunnel.intercepts(worker, address), f"{worker} does not list {address}"


def _assert_answer(server, target, *parts):
    answer = tunnel.connect(server, target)
    assert all(part in answer for part in parts), f"CONNECT {target} on {server} gave {answer!r}, expected {parts}"


def test_refusals_give_their_reason(lab):
    pod = probes.pod_address(Probe("w1"))
    for server in lab.controllers:
        _assert_answer(server, "192.168.1.10:10250", "409 ", "w1", "w2", "kubelet-preferred-address-types")
        # The lab's etcd listens there, and is no Node.
        _assert_answer(server, "10.0.0.10:2379", "403 ")
        _assert_answer(server, f"{pod}:9", "502 ")


@contextlib.contextmanager
def _listener(host, *addresses):
    """Answers "reached HOST" at PORT of all addresses of the host, and gives it these further ones."""
    with contextlib.ExitStack() as cleanup:
        for address in addresses:
            run(host, "ip", "address", "add", f"{address}/32", "dev", "lo")
            cleanup.callback(run, host, "ip", "address", "delete", f"{address}/32", "dev", "lo")
        kubelab("start", host, "listener", "socat", f"TCP-LISTEN:{PORT},fork,reuseaddr", f"SYSTEM:echo reached {host}")
        cleanup.callback(kubelab, "stop", host, "listener")
        for address in ("127.0.0.1", *addresses):
            wait_for(f"{host} listens", partial(run, host, "socat", "-u", f"TCP:{address}:{PORT}", "-"))
        yield


def _wait_for_answer(server, target, expected):
    def answered():
        _assert_answer(server, target, expected)
        return True

    wait_for(f"{server} has seen the change", answered)


def _internal(*addresses):
    return [{"type": "InternalIP", "address": address} for address in addresses]


def _claim(addresses):
    """Replaces the addresses of w1's Node, with the credential of its kubelet."""
    patch = json.dumps({"status": {"addresses": addresses}})
    # Not kubectl patch: that reads the status first, which a kubelet may not.
    tls = ["--cacert", "/etc/kubernetes/pki/ca.crt", "--cert", "/var/lib/kubelet/pki/kubelet-client-current.pem"]
    request = ["-X", "PATCH", "-H", "Content-Type: application/merge-patch+json", "-d", patch]
    run("w1", "curl", "-sS", "--fail-with-body", *tls, *request, "https://10.96.0.1/api/v1/nodes/w1/status")


@contextlib.contextmanager
def _kubelet_paused():
    """It would write its true addresses back."""
    pid = host_path("w1", "/run/kubelet.pid").read_text().strip()
    addresses = get("node", "w1")["status"]["addresses"]
    run("w1", "sh", "-c", f"kill -STOP {pid}")
    try:
        yield
    finally:
        run("w1", "sh", "-c", f"kill -CONT {pid}")
        _claim(addresses)


def _page(server, target):
    return tunnel.connect(server, target, b"GET /name HTTP/1.0\r\n\r\n")


def _node(name, address):
    status = {"addresses": _internal(address)}
    return {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status}


def test_node_cannot_lead_the_server_to_a_forbidden_address():
    """The server itself dials a Node that is not tunnelled, at the address that the Node reports."""
    nodes = [_node("loopback", FORBIDDEN[0]), _node("link-local", FORBIDDEN[1]), _node("honest", "10.0.0.77")]
    with _listener("c1", FORBIDDEN[1], "10.0.0.77"), temporary_objects(nodes):
        # It was made last, so the server has seen the others too.
        _wait_for_answer("c1", f"honest:{PORT}", "reached c1")
        for host in ("loopback", "link-local", *FORBIDDEN, "localhost", "[::ffff:127.0.0.1]", "0.0.0.0"):
            _assert_answer("c1", f"{host}:{PORT}", "403 ")


@pytest.mark.labs(QUICK, ADDRESS)
def test_server_has_least_privilege():
    for user in ("gotunnel", "system:serviceaccount:kube-system:gotunnel"):
        kubectl("--as", user, "get", "nodes")
        for request in ("list secrets", "list pods", "patch nodes", "list configmaps -n kube-public"):
            answer = kubelab("kubectl", "--as", user, "auth", "can-i", *request.split()).stdout
            assert answer.strip() == "no", f"may {user} {request}? {answer}"


def test_worker_cannot_claim_the_addresses_of_others(lab):
    own, controller = "192.168.77.7", "10.0.0.11"
    pods = {node: probes.pod_address(Probe(node)) for node in ("c1", "w2")}
    service = probes.cluster_address(Probe("w2"))
    claimed = [own, controller, service, *pods.values()]
    names = [{"type": "Hostname", "address": name} for name in ("w1", "w2", "c1")]
    # w1 really has the addresses, so a connection that went there wrongly would be answered.
    with _listener("c1", FORBIDDEN[1]), _listener("w1", FORBIDDEN[1], *claimed), _kubelet_paused():
        _claim(_internal("192.168.1.10", *claimed, *FORBIDDEN) + names)
        for server in lab.controllers:
            # The one honest claim works, so this server has seen the others too.
            _wait_for_answer(server, f"{own}:{PORT}", "reached w1")
            _assert_answer(server, f"{controller}:{PORT}", "reached c1")
            _assert_answer(server, f"c1:{PORT}", "reached c1")
            assert "client w2" in tunnel.control(server, "open-test", "w2:10250").output(), "w2's name leads elsewhere"
            assert _page(server, f"{pods['c1']}:8080").endswith("probe-c1"), "c1's pod is not reached"
            assert _page(server, f"{service}:80").endswith("probe-w2"), "w2's Service is not reached"
            for address in (pods["w2"], service):
                answer = tunnel.connect(server, f"{address}:{PORT}")
                assert "reached" not in answer, f"CONNECT {address}:{PORT} on {server}: {answer}"
        for address in FORBIDDEN:
            _assert_answer("c1", f"{address}:{PORT}", "403 ")
    for server in lab.controllers:
        _wait_for_answer(server, f"{own}:{PORT}", "403 ")
    wait_for("w1 is Ready", lambda: manual.ready_condition("w1")["status"] == "True")
