"""Runs the manifests of containers/ with the image that scripts/make-image builds."""

import contextlib
import itertools
import subprocess

import pytest
from labkit import tunnel
from labkit.lab import DIRECTORY, HOME, KUBELAB, SOURCES, WORKERS, get, host_path, kubectl, run, shell, spawn, wait_for

from support.processes import run_script

from .labs import ADDRESS, Stage
from .stream import Lines

pytestmark = [pytest.mark.labs(ADDRESS), pytest.mark.stage(Stage.DISRUPTIVE)]

NAMESPACE = "containers"


def _import_image(hosts):
    """Under the name that `make image` gives it, which the manifests must match."""
    target = DIRECTORY / "image"
    if not target.exists():
        run_script("scripts/make-image", env={"DIST": target})
    for host in hosts:
        shell(host, f"ctr -n k8s.io images import '{target}'/*-image.tar")


def _apply(file, replacements):
    text = (SOURCES / "containers" / file).read_text()
    for old, new in replacements.items():
        assert text.count(old) == 1, f"containers/{file} does not contain {old!r} once"
        text = text.replace(old, new)
    kubectl("-n", NAMESPACE, "apply", "-f", "-", stdin=text)


@contextlib.contextmanager
def _restricted_namespace(token):
    """The apiserver rejects a pod here unless it meets the Pod Security Standard "restricted"."""
    kubectl("create", "namespace", NAMESPACE)
    try:
        kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
        _apply("secret.yaml", {"REPLACE-WITH-THE-TOKEN": token.strip()})
        yield
    finally:
        kubectl("delete", "namespace", NAMESPACE)


def _pods():
    return {pod["metadata"]["name"] for pod in get("-n", NAMESPACE, "pods")["items"]}


def _wait_for_rollout(workload):
    kubectl("-n", NAMESPACE, "rollout", "status", "--timeout=150s", workload)


def _assert_state_in_memory(pod):
    status = kubectl("-n", NAMESPACE, "exec", pod, "--", "gotunnelctl", "status")
    assert "state in memory" in status
    assert "backup" not in status
    assert "state is kept in memory" in kubectl("-n", NAMESPACE, "logs", pod), f"{pod} does not log where its state is"


@contextlib.contextmanager
def _probing(host, url):
    """Twenty new connections a second; a line with the HTTP status for each."""
    curl = ["curl", "-s", "--rate", "20/s", "--max-time", "30", "-H", "Connection: close", "-o", "/dev/null"]
    command = [KUBELAB, "exec", host, *curl, "-w", "%{stderr}%{http_code} %{errormsg}\n", f"{url}?[1-1000000]"]
    with spawn(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        yield Lines(process.stderr or ())


def _update_while_probing(workload, targets):
    """Replaces every pod. Each target is a controller and the URL of a mapped port there. Returns a measurement."""

    def answers(host, url):
        return lambda: run(host, "curl", "-sSf", "--max-time", "10", url)

    for host, url in targets:
        wait_for(f"{url} answers on {host}", answers(host, url))
    old = _pods()
    with contextlib.ExitStack() as stack:
        probes = [stack.enter_context(_probing(host, url)) for host, url in targets]
        for probe in probes:
            probe.take()
        kubectl("-n", NAMESPACE, "rollout", "restart", workload)
        _wait_for_rollout(workload)
        wait_for("the old pods are gone", lambda: not old & _pods())
        counts = [len(probe.received) + 10 for probe in probes]
        wait_for(
            "the probes continue", lambda: all(len(probe.received) >= count for probe, count in zip(probes, counts, strict=True))
        )
        results = [list(probe.received) for probe in probes]
    lines = [line for result in results for _, line in result]
    failures = [line for line in lines if line != "200"]
    assert not failures, f"{len(failures)} of {len(lines)} connections failed, such as {failures[:3]}"
    for pod in _pods():
        _assert_state_in_memory(pod)
    pause = max(later[0] - earlier[0] for result in results for earlier, later in itertools.pairwise(result))
    return f"{len(lines)} connections during the update, none failed; at most {pause:.2f} s between two answers"


def test_deployment_is_updated_without_a_failed_connection(lab, report):
    """With an enrolled credential and a fixed port. The pod runs on a controller, where cluster DNS can be reached."""
    _import_image(("c1",))
    shell("c1", f"gotunnelctl invite site | gotunnelctl join --name site --root {HOME}/site")
    try:
        with _restricted_namespace(host_path("c1", f"{HOME}/site/etc/gotunnel/secrets/worker-token").read_text()):
            _apply(
                "deployment.yaml",
                {"web.default": "probe-c1.default", "      containers:": "      nodeName: c1\n      containers:"},
            )
            _wait_for_rollout("deployment/gotunnel-client")
            targets = [(host, "http://127.0.0.1:20080/name") for host in lab.controllers]
            report(_update_while_probing("deployment/gotunnel-client", targets))
    finally:
        shell("c1", f"gotunnelctl revoke site; rm -r {HOME}/site")


@contextlib.contextmanager
def _token_for_nodes(lab):
    token = run("c1", "openssl", "rand", "-hex", "32").strip()
    files = {host: host_path(host, "/etc/gotunnel/server.yaml") for host in lab.controllers}
    originals = {host: file.read_text() for host, file in files.items()}

    def configure(tokens):
        for host, file in files.items():
            file.write_text(originals[host].replace("tokens: []", f"tokens: [{tokens}]"))
            tunnel.control(host, "reload").output()

    try:
        configure(f'{{id: nodes, token: "{token}", clients: ["node-*"]}}')
        yield token
    finally:
        configure("")


def test_daemonset_is_updated_without_a_failed_connection(lab, report):
    """With one token for all nodes and dynamic ports, on the workers behind NAT. The target is kube-proxy's health check."""

    def ports():
        found = [row["port"] for row in tunnel.query("c1", "exposures") if row["client"].startswith("node-") and row["healthy"]]
        return found if len(found) == len(WORKERS) else []

    _import_image(WORKERS)
    with _token_for_nodes(lab) as token, _restricted_namespace(token):
        _apply("daemonset.yaml", {"[${NODE_IP}]:22": "[${NODE_IP}]:10256"})
        _wait_for_rollout("daemonset/gotunnel-node")
        targets = [("c1", f"http://127.0.0.1:{port}/healthz") for port in wait_for("each node has a port", ports)]
        report(_update_while_probing("daemonset/gotunnel-node", targets))
