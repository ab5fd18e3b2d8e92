"""A name means one machine, although many keep their image's host name."""

import pytest
from tunnelkit.commands import wait_for

from support.terminal import answer

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
REFUSED, DECLINED = 77, 75


def test_a_new_worker_gets_no_name_that_another_machine_has(world):
    def refusal(name):
        result = world.type("w2", "join", invitation, "--name", name)
        assert (result.returncode, "--name" in result.stderr) == (REFUSED, True), result
        return result.stderr

    world.host("c1", "203.0.113.11")
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
    world.init("c1")
    c1 = world["c1"]
    world.put_node("w1", "192.168.1.11")
    wait_for("the server knows the Node", lambda: "w1" in world.must("c1", "nodes"))
    invitation = c1.invite("*", "--uses", 9)
    world.machine("w2", "client")
    assert "c1 is already the name of a controller" in refusal("c1")
    assert "another machine's Node, at 192.168.1.11" in refusal("w1")

    kubeconfig = world.machine("w1", "client").root / "var/lib/rancher/k3s/agent/kubelet.kubeconfig"
    assert "another machine's Node" in world.type("w1", "join", invitation, "--name", "w1").stderr, "an address is no proof"
    kubeconfig.parent.mkdir(parents=True)
    kubeconfig.touch()
    world["w1"].set_up("join", invitation)
    assert "has already joined" in refusal("w1")
    shown, code = answer(c1.command("invite", "w1", "--replace"), "n")
    assert ("w1 is online" in shown, code) == (True, DECLINED)
    assert "w1 is online" in c1.attempt("invite", "w*", "--replace").stderr
    assert "online" not in c1.attempt("invite", "w2", "--replace").stderr

    # The controller's own machine may be a worker too.
    world.machine("both", "client", host="c1").ctl("join", invitation, "--name", "c1", "--no-node-network")
    assert "kubectl delete node" not in world.must("c1", "remove", "c1", "--worker", "--dry-run")
