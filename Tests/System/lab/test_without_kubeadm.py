"""`doctor` and `leave` where gotunnelctl sees nothing of kubeadm. The lab's set-up has run `init` and `join` that way."""

import pytest
from labkit import tunnel
from labkit.lab import kubectl, run

from . import without_kubeadm
from .labs import KUBECONFIG, Stage

pytestmark = pytest.mark.labs(KUBECONFIG)


def test_doctor_is_content(lab):
    for node in lab.nodes:
        shown = without_kubeadm.enter(node, "gotunnelctl doctor")
        assert "0 faults, 0 warnings" in shown, shown


@pytest.mark.stage(Stage.REMOVAL)
def test_leave_removes_what_init_made(lab):
    for node in reversed(lab.nodes):
        without_kubeadm.enter(node, "gotunnelctl leave")
        tunnel.expect_no_rules(node)
        assert not run(node, "find", without_kubeadm.SUBSTITUTES, "-type", "f")
    assert "gotunnel" not in kubectl("get", "-A", "-o", "name", "serviceaccounts,secrets,clusterroles,clusterrolebindings")
