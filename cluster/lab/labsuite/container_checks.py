"""Runs the manifests of containers/ with the image that scripts/make-image builds."""

import contextlib
import itertools
import os
import subprocess
from collections.abc import Callable, Iterator

from . import tunnel
from .lab import DIRECTORY, HOME, KUBELAB, SOURCES, WORKERS, Lab, expect, get, host_path, kubectl, run, shell, spawn, wait_for
from .stream import Lines

NAMESPACE = "containers"


def _import_image(hosts: tuple[str, ...]) -> None:
    """Under the name that `make image` gives it, which the manifests must match."""
    target = DIRECTORY / "image"
    if not target.exists():
        environment = os.environ | {"DIST": str(target)}
        made = subprocess.run([SOURCES / "scripts/make-image"], env=environment, capture_output=True, text=True, check=False)
        expect(made.returncode == 0, f"scripts/make-image failed: {made.stderr[-1500:]}")
    for host in hosts:
        shell(host, f"ctr -n k8s.io images import '{target}'/*-image.tar")


def _apply(file: str, replacements: dict[str, str]) -> None:
    text = (SOURCES / "containers" / file).read_text()
    for old, new in replacements.items():
        expect(text.count(old) == 1, f"containers/{file} does not contain {old!r} once")
        text = text.replace(old, new)
    kubectl("-n", NAMESPACE, "apply", "-f", "-", stdin=text)


@contextlib.contextmanager
def _restricted_namespace(token: str) -> Iterator[None]:
    """The apiserver rejects a pod here unless it meets the Pod Security Standard "restricted"."""
    kubectl("create", "namespace", NAMESPACE)
    try:
        kubectl("label", "namespace", NAMESPACE, "pod-security.kubernetes.io/enforce=restricted")
        _apply("secret.yaml", {"REPLACE-WITH-THE-TOKEN": token.strip()})
        yield
    finally:
        kubectl("delete", "namespace", NAMESPACE)


def _pods() -> set[str]:
    return {pod["metadata"]["name"] for pod in get("-n", NAMESPACE, "pods")["items"]}


def _wait_for_rollout(workload: str) -> None:
    kubectl("-n", NAMESPACE, "rollout", "status", "--timeout=150s", workload)


def _expect_state_in_memory(pod: str) -> None:
    status = kubectl("-n", NAMESPACE, "exec", pod, "--", "gotunnelctl", "status")
    expect("state in memory" in status and "backup" not in status, f"the status of {pod} is {status}")
    expect("state is kept in memory" in kubectl("-n", NAMESPACE, "logs", pod), f"{pod} does not log where its state is")


@contextlib.contextmanager
def _probing(host: str, url: str) -> Iterator[Lines]:
    """Twenty new connections a second; a line with the HTTP status for each."""
    curl = ["curl", "-s", "--rate", "20/s", "--max-time", "30", "-H", "Connection: close", "-o", "/dev/null"]
    command = [KUBELAB, "exec", host, *curl, "-w", "%{stderr}%{http_code} %{errormsg}\n", f"{url}?[1-1000000]"]
    with spawn(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE) as process:
        yield Lines(process.stderr or ())


def _update_while_probing(workload: str, targets: list[tuple[str, str]]) -> list[str]:
    """Replaces every pod. Each target is a controller and the URL of a mapped port there."""

    def answers(host: str, url: str) -> Callable[[], str]:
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
    expect(not failures, f"{len(failures)} of {len(lines)} connections failed, such as {failures[:3]}")
    for pod in _pods():
        _expect_state_in_memory(pod)
    pause = max(later[0] - earlier[0] for result in results for earlier, later in itertools.pairwise(result))
    return [f"{len(lines)} connections during the update, none failed; at most {pause:.2f} s between two answers"]


def client_deployment(lab: Lab) -> list[str]:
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
            return _update_while_probing("deployment/gotunnel-client", targets)
    finally:
        shell("c1", f"gotunnelctl revoke site; rm -r {HOME}/site")


@contextlib.contextmanager
def _token_for_nodes(lab: Lab) -> Iterator[str]:
    token = run("c1", "openssl", "rand", "-hex", "32").strip()
    files = {host: host_path(host, "/etc/gotunnel/server.yaml") for host in lab.controllers}
    originals = {host: file.read_text() for host, file in files.items()}

    def configure(tokens: str) -> None:
        for host, file in files.items():
            file.write_text(originals[host].replace("tokens: []", f"tokens: [{tokens}]"))
            tunnel.control(host, "reload").output()

    try:
        configure(f'{{id: nodes, token: "{token}", clients: ["node-*"]}}')
        yield token
    finally:
        configure("")


def client_daemonset(lab: Lab) -> list[str]:
    """With one token for all nodes and dynamic ports, on the workers behind NAT. The target is kube-proxy's health check."""

    def ports() -> list[int]:
        found = [row["port"] for row in tunnel.query("c1", "exposures") if row["client"].startswith("node-") and row["healthy"]]
        return found if len(found) == len(WORKERS) else []

    _import_image(WORKERS)
    with _token_for_nodes(lab) as token, _restricted_namespace(token):
        _apply("daemonset.yaml", {"[${NODE_IP}]:22": "[${NODE_IP}]:10256"})
        _wait_for_rollout("daemonset/gotunnel-node")
        targets = [("c1", f"http://127.0.0.1:{port}/healthz") for port in wait_for("each node has a port", ports)]
        return _update_while_probing("daemonset/gotunnel-node", targets)
