"""On kubeadm, `init --kubernetes` asks a person who has named no mode, and nobody else."""

import json
import os
import pty
import shutil
import subprocess
from contextlib import suppress

import pytest
from tunnelkit.commands import TIMEOUT

from support import ROOT

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1 = "203.0.113.11"
KUBEADM = ROOT / "Tests/Golden/kubeadm"
MANIFEST = "etc/kubernetes/manifests/kube-apiserver.yaml"
INIT = ("init", "--kubernetes", "--advertise", C1, "--name", "c1")
QUESTION, RECOMMENDATION = "Use the node network? [Y/n] ", "--node-network is the recommended mode"
END_OF_INPUT, DECLINED = "\x04", 75


@pytest.fixture
def c1(world):
    """A control plane node of kubeadm, with flannel's VXLAN."""
    world.host("c1", C1)
    world.start_kubernetes("c1")
    node = {"metadata": {"name": "c1", "annotations": {"flannel.alpha.coreos.com/backend-type": "vxlan"}}}
    configuration = {"ClusterConfiguration": (KUBEADM / "cluster-configuration.yaml").read_text()}
    world.set_kubectl({" nodes": {"items": [node]}, "configmap/kubeadm-config": {"metadata": {}, "data": configuration}})
    machine = world.machine("c1", "server")
    (machine.root / MANIFEST).parent.mkdir(parents=True)
    shutil.copy(KUBEADM / "kube-apiserver.yaml", machine.root / MANIFEST)
    return machine


def at_terminal(machine, *options, replies=(), code=0):
    """Returns what `init` shows. It must ask for the mode once for each reply; its other questions are answered with y."""
    own, other = pty.openpty()
    words = ["timeout", "--foreground", "60", *map(str, machine.command(*INIT, *options))]
    keys, shown = iter(replies), b""
    with open(own, "r+b", buffering=0) as terminal, subprocess.Popen(words, stdin=other, stdout=other, stderr=other) as process:
        os.close(other)
        # A terminal that its last process has closed gives EIO.
        with suppress(OSError):
            while part := terminal.read(4096):
                shown += part
                if shown.endswith(QUESTION.encode()):
                    terminal.write(next(keys, END_OF_INPUT).encode())
                elif shown.endswith(b"[y/N] "):
                    terminal.write(b"y\n")
        text = shown.decode()
        assert (process.wait(TIMEOUT), text.count(QUESTION)) == (code, len(replies)), text
    return text


def mode(machine):
    record = json.loads(machine.configuration.with_suffix(".setup").read_text())
    parts = {"nodes": "nodeNetwork" in record, "pods": "podNetwork" in record, "egress": "lacksEgress" not in record}
    return [name for name, is_on in parts.items() if is_on]


@pytest.mark.parametrize(("replies", "expected"), [
    (["\n"], ["nodes"]), (["Yes\n"], ["nodes"]), (["n\n"], ["egress"]), (["egress\n", "no\n"], ["egress"])])
def test_the_answer_chooses_the_mode_and_is_not_asked_for_again(c1, replies, expected):
    assert RECOMMENDATION not in at_terminal(c1, replies=replies)
    assert mode(c1) == expected
    assert RECOMMENDATION not in at_terminal(c1)
    assert mode(c1) == expected


def test_the_end_of_input_changes_nothing(c1):
    at_terminal(c1, replies=[END_OF_INPUT], code=DECLINED)
    assert not c1.configuration.parent.exists()


@pytest.mark.parametrize(("option", "expected"), [
    ("--node-network", ["nodes"]), ("--no-node-network", ["egress"]), ("--pod-network", ["pods", "egress"])])
def test_an_option_chooses_the_mode(c1, option, expected):
    assert RECOMMENDATION not in at_terminal(c1, option)
    assert mode(c1) == expected


def test_a_script_gets_the_egress_selector_and_the_recommendation(c1):
    unconfirmed = c1.attempt(*INIT)
    assert (unconfirmed.returncode, "pass --yes" in unconfirmed.stderr) == (64, True), unconfirmed
    assert RECOMMENDATION in at_terminal(c1, "--dry-run")
    assert RECOMMENDATION in at_terminal(c1, "--yes")
    assert mode(c1) == ["egress"]


def test_an_apiserver_that_has_the_selector_keeps_it(c1):
    shutil.copy(KUBEADM / "kube-apiserver-egress.yaml", c1.root / MANIFEST)
    assert RECOMMENDATION not in at_terminal(c1)
    assert mode(c1) == ["egress"]
