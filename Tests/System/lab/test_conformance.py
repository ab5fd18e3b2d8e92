"""Kubernetes' own tests, with their pods on each kind of path, and with no port in `allow_ports`."""

import contextlib
from dataclasses import dataclass

import pytest
from labkit import tunnel
from labkit.lab import SPECS_ARE_GIVEN, kubectl, wait_for
from labkit.probes import Probe

from . import specs
from .faults import server_down
from .health import wait_until_settled
from .labs import CONFORMANCE, REAL_CNIS, Stage

pytestmark = [pytest.mark.labs(CONFORMANCE, *REAL_CNIS), pytest.mark.stage(Stage.SPECS)]

SKIPPED = "[sig-network] Networking Granular Checks: Services should function for pod-Service(hostNetwork): udp"
ESIPP = "[sig-network] ESIPP [Slow] should work for type=NodePort"


@dataclass(frozen=True)
class Placement:
    name: str
    nodes: tuple
    preferred: str | None = None
    """Gets the pods for which a spec chooses no Node."""
    killed: str | None = None


RELAYED = Placement("relayed", ("w1", "w2"))
DIRECT = Placement("direct", ("w1", "w3"), "w3")
DIALLED = Placement("dialled", ("w4", "w2"), "w4")
ORDINARY = Placement("ordinary", ("n1", "w2"), "n1")
# The specs use the apiserver of c1, which must then reach the workers through another controller.
SERVER_KILLED = Placement("server-killed", ("w1", "w2"), killed="c1")


def each(placements, names):
    pairs = [pytest.param(placement, name, id=f"{placement.name}-{name}") for placement in placements for name in names]
    return pytest.mark.parametrize(("batch", "spec"), pairs, indirect=["batch"], scope="module")


@pytest.fixture(scope="module")
def prepared(lab):
    # It has a port that a spec's host-network pod needs.
    kubectl("delete", "pod", "--ignore-not-found", Probe("w2", host_network=True).name)
    kubectl("patch", "node", "c2", "-p", '{"spec": {"taints": []}}')
    assert "allow_ports" not in tunnel.control("c1", "settings", "show", "--json").output()
    wait_for("w1 and w3 have a direct link", lambda: tunnel.has_direct_link("w1", "w3"))
    assert not tunnel.has_direct_link("w1", "w2")


@pytest.fixture(scope="module")
def batch(request, lab, prepared):
    """Starts all selected specs of a placement at once. Each test waits for its own."""
    placement = request.param
    selected = [item.callspec.params for item in request.session.items if "batch" in item.fixturenames]
    names = [each["spec"] for each in selected if (each["lab"], each["batch"]) == (lab, placement)]
    with contextlib.ExitStack() as stack:
        stack.callback(wait_until_settled, lab)
        stack.enter_context(specs.only_on(lab, placement.nodes, placement.preferred))
        running = stack.enter_context(specs.running(names))
        if placement.killed:
            running.wait_for_a_pod()
            stack.enter_context(server_down(placement.killed))
        yield placement, running


def check(lab, batch, spec):
    placement, running = batch
    outcome = running.outcome(spec)
    used = set(outcome.pods.values())
    if SPECS_ARE_GIVEN and outcome.verdict == "absent" and spec not in specs.CORE:
        pytest.skip("the given e2e.test has no such spec")
    if spec == SKIPPED:
        assert (outcome.verdict, "#95565" in outcome.output) == ("skipped", True), "Kubernetes no longer skips it itself"
        return
    assert outcome.verdict == "passed", outcome.output[-4000:]
    if "NoSNAT" in spec:
        assert used == set(lab.all_nodes), outcome.pods
    elif "Granular Checks" in spec:
        assert used == set(placement.nodes), outcome.pods
    else:
        assert used <= set(placement.nodes), outcome.pods
    if spec in specs.CORE:
        assert placement.preferred in used if placement.preferred else used, outcome.pods
    if placement.killed:
        assert tunnel.pid(placement.killed) == "0", "the server has come back"


@pytest.mark.labs(CONFORMANCE)
@pytest.mark.skipif(SPECS_ARE_GIVEN, reason="only make-specs lets this spec run without a cloud")
@pytest.mark.usefixtures("prepared")
@pytest.mark.parametrize("nodes", [("w1", "w2"), ("n1", "c2")], ids=["relayed", "control-without-a-tunnel"])
def test_esipp_fails_because_flannel_masquerades(lab, nodes):
    with specs.only_on(lab, nodes), specs.running([ESIPP]) as running:
        # On one Node it would pass and show nothing. The endpoint comes first, and the caller after other pods are ready.
        _, endpoint, first = running.wait_for_a_pod()
        (second,) = set(nodes) - {first}
        with specs.only_on(lab, nodes, preferred=second):
            outcome = running.outcome(ESIPP)
    assert (outcome.pods[endpoint], outcome.pods["test-container-pod"]) == (first, second)
    assert outcome.verdict == "failed"
    assert "Source IP was NOT preserved" in outcome.output, outcome.output[-4000:]


@each([RELAYED], specs.CORE)
def test_core_spec_on_relayed_workers(lab, batch, spec):
    check(lab, batch, spec)


@pytest.mark.labs(CONFORMANCE)
@each([RELAYED], [spec for spec in specs.ALL if spec not in (*specs.CORE, ESIPP)])
def test_other_spec_on_relayed_workers(lab, batch, spec):
    check(lab, batch, spec)


@each([DIRECT, DIALLED, ORDINARY, SERVER_KILLED], specs.CORE)
def test_core_spec(lab, batch, spec):
    check(lab, batch, spec)
