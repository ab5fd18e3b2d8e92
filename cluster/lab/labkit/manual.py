"""Does what an operator does. The setup commands are read from the README's quick start, so they cannot go stale."""

import json
import re
from collections.abc import Callable, Iterable

from . import dual_stack, k3s, packages
from .lab import DIRECTORY, SOURCES, WORKERS, Lab, Result, at_terminal, expect, get, kubectl, kubelab, run, shell, wait_for

KUBEADM_TIMEOUT = 900
MANIFEST = "/etc/kubernetes/manifests/kube-apiserver.yaml"

Observer = Callable[[Result], None]
"""Is shown each command of the quick start once it has run."""


def code_block(page: str, marker: str) -> str:
    """The block after `<!-- MARKER -->` in a page of the documentation."""
    blocks: list[str] = re.findall(rf"(?s)<!-- {marker} -->\n```\w*\n(.*?)```", (SOURCES / page).read_text())
    expect(blocks, f"{page} has no block after <!-- {marker} -->")
    return "".join(blocks)


def quick_start(host: str, start: str) -> str:
    """The command that the README gives after the prompt `HOST#` and that begins with `start`."""
    commands: list[str] = re.findall(rf"(?m)^{host}# ({start}.*?)(?: +# .*)?$", code_block("README.md", "quick start"))
    expect(len(commands) == 1, f"the README's quick start has {len(commands)} commands '{start}' on {host}")
    return commands[0]


def init_command(lab: Lab) -> str:
    """With --no-node-network, the quick start sets up the egress selector. The invitations pass the flags on."""
    words = quick_start("c1", "gotunnelctl init").split()
    expect("--node-network" in words, "the README's quick start does not use the node network")
    if not lab.node_network:
        words[words.index("--node-network")] = "--no-node-network"
    return " ".join([*words, "--pod-network"] if lab.pod_network else words)


def enter(host: str, command: str, answer: str = "y") -> Result:
    """Runs a command at a terminal, and answers its questions."""
    return at_terminal(host, command, f"{answer}\n" * 2, KUBEADM_TIMEOUT)


def _succeed(host: str, command: str, observer: Observer | None) -> str:
    result = enter(host, command)
    if observer:
        observer(result)
    return result.output()


def _invitation(output: str) -> str:
    strings: list[str] = re.findall(r"(?m)^ *gotunnelctl join (\S+)", output)
    expect(len(strings) == 1, f"no single join command in {output!r}")
    return strings[0]


def install_packages(lab: Lab) -> None:
    directory = DIRECTORY / "packages"
    packages.provide(directory)
    for host in lab.nodes:
        expect(not shell(host, f"ls -A '{SOURCES}' 2> /dev/null || true"), f"{host} can see the checkout")
        prompt = "c1" if host in lab.controllers else "w1"
        shell(host, f"cd '{directory}'; " + quick_start(prompt, "apt install"))


def create_cluster(lab: Lab) -> None:
    """All that comes before `gotunnelctl init`."""
    install_packages(lab)
    run_kubeadm(lab)


def run_kubeadm(lab: Lab) -> None:
    additions = DIRECTORY / "apiserver.yaml"
    # Otherwise every restart waits 30 s for the watches, until the kubelet kills the apiserver.
    additions.write_text("apiServer: {extraArgs: [{name: shutdown-watch-termination-grace-period, value: 1s}]}\n")
    kubelab("init" if lab.existing_cluster else "init-first", str(additions), timeout=KUBEADM_TIMEOUT).output()
    if lab.cni:
        lab.cni.apply_manifests()
        lab.cni.reconcile()


def set_up_k3s(lab: Lab, observer: Observer) -> None:
    """The same quick start, with k3s's agent in place of `kubeadm join`."""
    install_packages(lab)
    k3s.start_servers(lab)
    invitation = _invitation(_succeed("c1", init_command(lab), observer))
    for host in lab.controllers[1:]:
        _succeed(host, quick_start(host, "gotunnelctl join").replace("STRING", invitation), observer)
    for worker in WORKERS:
        _succeed(worker, join_command(worker), observer)
        k3s.start_agent(worker)


def _ipv6_option(lab: Lab, host: str) -> str:
    return f" --advertise '[{dual_stack.public_address(host)}]'" if lab.is_dual_stack else ""


def set_up_controllers(lab: Lab, observer: Observer | None = None) -> None:
    invitation = _invitation(_succeed("c1", init_command(lab) + _ipv6_option(lab, "c1"), observer))
    for host in lab.controllers[1:]:
        # kubeadm would give the flag to a controller that does not have the file.
        has_selector = not (lab.existing_cluster or lab.node_network)
        expect(("egress" in cluster_configuration()) == has_selector, f"kubeadm-config is wrong before {host} joins")
        _succeed(host, quick_start(host, "gotunnelctl join").replace("STRING", invitation) + _ipv6_option(lab, host), observer)
    if not lab.existing_cluster:
        kubelab("init-others", timeout=KUBEADM_TIMEOUT).output()


def join_command(worker: str, observer: Observer | None = None) -> str:
    """With a new invitation."""
    invitation = _invitation(_succeed("c1", quick_start("c1", "gotunnelctl invite").replace("w1", worker), observer))
    return quick_start("w1", "gotunnelctl join").replace("STRING", invitation)


def enrol(host: str, options: str) -> None:
    _succeed(host, "gotunnelctl join " + _invitation(_succeed("c1", f"gotunnelctl invite {host} {options}", None)), None)


def add_worker(worker: str, observer: Observer | None = None) -> None:
    _succeed(worker, join_command(worker, observer), observer)
    join_cluster(worker)


def join_cluster(worker: str) -> None:
    """Returns when the Node is Ready."""
    # The README stands for the command that kubeadm prints.
    quick_start("w1", "kubeadm join")
    shell(worker, kubelab("join-command").output(), timeout=KUBEADM_TIMEOUT)
    wait_for(f"{worker} is Ready", lambda: ready_condition(worker)["status"] == "True")


def switch(hosts: Iterable[str], flag: str) -> None:
    """Repeats the setup of each host with another option."""
    for host in hosts:
        _succeed(host, f"gotunnelctl {'init' if host == 'c1' else 'join'} {flag}", None)


def cluster_configuration() -> str:
    return str(get("-n", "kube-system", "configmap", "kubeadm-config")["data"]["ClusterConfiguration"])


def add_apiserver_flag(name: str, value: str) -> None:
    """In kubeadm-config, as `kubectl edit` would."""
    new = cluster_configuration().replace("  extraArgs:\n", f"  extraArgs:\n  - name: {name}\n    value: {value}\n", 1)
    patch = json.dumps({"data": {"ClusterConfiguration": new}})
    kubectl("-n", "kube-system", "patch", "configmap", "kubeadm-config", "-p", patch)


def wait_for_apiserver(host: str) -> None:
    wait_for(f"the apiserver of {host} is ready", lambda: kubectl("get", "--raw", "/readyz", via=host))


def upgrade_control_plane(host: str) -> None:
    """The phase of `kubeadm upgrade` that regenerates the manifests from kubeadm-config."""
    command = "kubeadm upgrade node phase control-plane --certificate-renewal=false --etcd-upgrade=false"
    shell(host, command, timeout=KUBEADM_TIMEOUT)
    wait_for_apiserver(host)


def ready_condition(node: str, via: str = "c1") -> dict[str, str]:
    conditions: list[dict[str, str]] = get("node", node, via=via)["status"]["conditions"]
    return next(condition for condition in conditions if condition["type"] == "Ready")


def apiserver_command_line(host: str) -> str:
    """Process id and arguments of the running apiserver."""
    return run(host, "sh", "-c", "pid=$(busybox pidof kube-apiserver); echo $pid; tr '\\0' ' ' < /proc/$pid/cmdline")
