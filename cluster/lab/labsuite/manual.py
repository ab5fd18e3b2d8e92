"""Does what docs/kubernetes.md tells an operator to do. Its commands are read from the page, so they cannot go stale."""

import json
import os
import re
import shutil
from pathlib import Path

from . import tunnel
from .lab import DIRECTORY, HOME, SOURCES, Lab, expect, get, host_path, kubectl, kubelab, run, shell, wait_for

PROGRAMS = ("gotunnel-server", "gotunnel-client", "gotunnelctl")
KUBEADM_TIMEOUT = 900


def commands(name: str) -> str:
    """The code block that follows `<!-- step: NAME -->`."""
    page = (SOURCES / "docs/kubernetes.md").read_text()
    blocks: list[str] = re.findall(rf"<!-- step: {name} -->\n```sh\n(.*?)```", page, re.DOTALL)
    expect(len(blocks) == 1, f"docs/kubernetes.md has {len(blocks)} steps called {name}")
    return blocks[0]


def step(host: str, name: str) -> None:
    shell(host, commands(name), timeout=KUBEADM_TIMEOUT)


def programs_directory() -> Path:
    directory = Path(os.environ.get("GOTUNNEL_PROGRAMS", SOURCES / "bin"))
    for program in PROGRAMS:
        expect((directory / program).is_file(), f"{directory / program} is missing; run: make build")
    return directory


def install_package(lab: Lab) -> None:
    """Puts programs and examples where the hosts find them; they cannot see every directory of the machine."""
    for program in PROGRAMS:
        shutil.copy(programs_directory() / program, DIRECTORY / "bin")
    for host in lab.nodes:
        host_path(host, "/etc/gotunnel/secrets").mkdir(mode=0o700, parents=True)
        for directory in ("cluster/kubernetes", "systemd"):
            target = host_path(host, f"/usr/share/doc/gotunnel/{directory}")
            shutil.copytree(SOURCES / directory, target, dirs_exist_ok=True)


def copy_from_admin(host: str, *names: str) -> None:
    for name in names:
        shutil.copy(host_path("admin", f"{HOME}/pki/{name}"), host_path(host, HOME))


def edit(host: str, path: str, pattern: str, replacement: str) -> None:
    file = host_path(host, path)
    text, count = re.subn(pattern, replacement, file.read_text())
    expect(count > 0, f"{path} on {host} has nothing like {pattern}")
    file.write_text(text)


def apiserver_settings(*, selector: bool, flags: dict[str, str] | None = None) -> str:
    """The section apiServer of kubeadm's configuration: the lab's own flags, merged with the shipped file if asked."""
    # Otherwise every restart waits 30 s for the watches, until the kubelet kills the apiserver.
    own = {"shutdown-watch-termination-grace-period": "1s"} | (flags or {})
    lines = "".join(f"    - {{name: {name}, value: {value}}}\n" for name, value in own.items())
    shipped = (SOURCES / "cluster/kubernetes/kubeadm-apiserver.yaml").read_text()
    return (shipped if selector else "apiServer:\n  extraArgs:\n").replace("extraArgs:\n", "extraArgs:\n" + lines)


def _make_cluster(*, selector: bool) -> None:
    additions = DIRECTORY / "apiserver.yaml"
    additions.write_text(apiserver_settings(selector=selector))
    kubelab("init", str(additions), timeout=KUBEADM_TIMEOUT).output()


def set_apiserver_settings(settings: str) -> None:
    """Replaces the section apiServer in kubeadm-config, as `kubectl edit` would."""
    old = get("-n", "kube-system", "configmap", "kubeadm-config")["data"]["ClusterConfiguration"]
    new = re.sub(r"(?m)^(#.*\n)*apiServer:.*\n( .*\n)*", "", old) + settings
    patch = json.dumps({"data": {"ClusterConfiguration": new}})
    kubectl("-n", "kube-system", "patch", "configmap", "kubeadm-config", "-p", patch)


def wait_for_apiserver(host: str) -> None:
    wait_for(f"the apiserver of {host} is ready", lambda: kubectl("get", "--raw", "/readyz", via=host))


def rewrite_apiserver_manifest(host: str) -> None:
    step(host, "apiserver-manifest")
    wait_for_apiserver(host)


def set_up_controllers(lab: Lab) -> None:
    """The section "Set up the controllers", for a new or an existing cluster."""
    install_package(lab)
    if lab.existing_cluster:
        _make_cluster(selector=False)
    step("admin", "authority")
    for host in lab.controllers:
        copy_from_admin(host, "ca.crt", "cluster-secret", f"server-{host}.crt", f"server-{host}.key")
        step(host, "controller-files")
        edit(host, "/etc/gotunnel/server.yaml", r"(advertise: \S+)1:17000", rf"\g<1>{host[1]}:17000")
        if len(lab.controllers) == 1:
            edit(host, "/etc/gotunnel/server.yaml", r"  cluster:\n(    .*\n)+", "")
    if not lab.existing_cluster:
        _make_cluster(selector=True)
    for host in lab.controllers:
        step(host, "server")
    for host in lab.controllers:
        tunnel.wait_for_route(host, "c1:10250", "directly")
    if lab.existing_cluster:
        set_apiserver_settings(apiserver_settings(selector=True))
        for host in lab.controllers:
            rewrite_apiserver_manifest(host)
    step("c1", "coredns")


def add_worker(lab: Lab, worker: str) -> None:
    """The section "Add a worker". Returns when the Node is Ready."""
    shell("admin", commands("worker-certificate").replace("w1", worker))
    copy_from_admin(worker, "ca.crt", f"client-{worker}.crt", f"client-{worker}.key")
    step(worker, "worker-files")
    if len(lab.controllers) == 1:
        edit(worker, "/etc/gotunnel/client.yaml", r', "203\.0\.113\.1[23]:17000"', "")
    step(worker, "client")
    if lab.endpoint != "10.0.0.11":
        step(worker, "endpoint-name")
    # kubeadm would wait for the interception too, but for five minutes, and then not say what is missing.
    tunnel.wait_for_interception(worker, "10.0.0.11")
    shell(worker, kubelab("join-command").output(), timeout=KUBEADM_TIMEOUT)
    wait_for(f"{worker} is Ready", lambda: ready_condition(worker)["status"] == "True")


def ready_condition(node: str, via: str = "c1") -> dict[str, str]:
    conditions: list[dict[str, str]] = get("node", node, via=via)["status"]["conditions"]
    return next(condition for condition in conditions if condition["type"] == "Ready")


def apiserver_command_line(host: str) -> str:
    """Process id and arguments of the running apiserver."""
    return run(host, "sh", "-c", "pid=$(busybox pidof kube-apiserver); echo $pid; tr '\\0' ' ' < /proc/$pid/cmdline")
