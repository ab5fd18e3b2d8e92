"""Shows workers behind NAT joining a kubeadm cluster, and their pods talking to each other."""

import shlex
import signal
import sys

from . import manual, packages, probes, tunnel
from .flannel import Flannel
from .lab import WORKERS, Lab, LabError, Result, exclusive_use, expect, kubectl, obstacle, take_down, wait_for


def _say(text: str) -> None:
    print(f"\n# {text}", flush=True)


def _show(prompt: str, output: str) -> None:
    print(f"{prompt}\n{output.rstrip()}", flush=True)


def _show_result(result: Result) -> None:
    _show(result.command, result.stderr.lstrip("y\n").replace("[y/N] ", "[y/N] y\n") + result.stdout)


def _show_kubectl(*arguments: str) -> None:
    _show(f"c1# kubectl {shlex.join(arguments)}", kubectl(*arguments))


def _show_gotunnelctl(host: str, *arguments: str) -> None:
    _show(f"{host}# gotunnelctl {shlex.join(arguments)}", tunnel.control(host, *arguments).output())


def _show_request(source: probes.Probe, target: probes.Probe) -> None:
    arguments = ["exec", source.name, "--", "curl", "-sS", "-m", "5", f"http://{target.name}/name"]
    answer = wait_for(f"cluster DNS and kube-proxy know the Service {target.name}", lambda: kubectl(*arguments))
    _show(f"c1# kubectl {shlex.join(arguments)}", answer)
    expect(answer.strip() == target.name, f"{source.name} asked {target.name}, and got {answer!r}")


def _demonstrate() -> None:
    flannel = Flannel()
    lab = Lab("demo", ("c1",), node_network=True, systemd=True, cni=flannel)
    probe, other = map(probes.Probe, WORKERS)
    _say("The packages are installed and kubeadm init runs on c1 (10.0.0.11). This takes about a minute.")
    lab.boot()
    manual.create_cluster(lab)
    manual.set_up_controllers(lab, _show_result)
    _say("w1 is behind NAT and can dial only port 17000 of c1. It joins the tunnel, then runs kubeadm join 10.0.0.11:6443.")
    manual.add_worker("w1", _show_result)
    _say("w2 does the same behind another NAT. Both have the LAN address 192.168.1.10.")
    manual.add_worker("w2", _show_result)
    flannel.reconcile()
    _show_kubectl("get", "nodes", "-o", "custom-columns=NAME:.metadata.name,INTERNAL-IP:.status.addresses[0].address")
    _say("The apiserver reaches a pod on w1 through the tunnel.")
    probes.start([probe, other])
    _show_kubectl("logs", "--tail=2", probe.name)
    _show_kubectl("exec", probe.name, "--", "hostname", "-i")
    _show_gotunnelctl("c1", "routes")
    _say(f"The pod calls https://10.96.0.1, and the apiserver knows it as {probes.user_of(probe.name)}.")
    _show_gotunnelctl("w1", "routes")
    _say("The pods on the two workers call each other by their Services' names. Each answers with its own name.")
    _show_request(probe, other)
    _show_request(other, probe)


def main() -> None:
    if reason := obstacle():
        print(f"cluster/lab/demo: {reason}", file=sys.stderr)
        sys.exit(75)
    # A signal must unwind the stack, so that the lab is taken down.
    for number in (signal.SIGTERM, signal.SIGHUP, signal.SIGINT):
        signal.signal(number, lambda received, _: sys.exit(128 + received))
    try:
        packages.programs_directory()
        with exclusive_use():
            try:
                take_down()  # what an earlier run has left
                _demonstrate()
            finally:
                take_down()
    except LabError as error:
        sys.exit(f"cluster/lab/demo: {error}")
    _say("The lab is down again. The steps are in docs/reference/node-network.md.")
