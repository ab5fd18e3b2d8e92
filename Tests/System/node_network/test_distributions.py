"""`init` and `join` with k3s, RKE2 and k0s, and what they say beforehand."""

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import KUBELET_PORT, ask, assert_saved_ruleset_loads, run, serve

from support.processes import new_world

from .pair import PUBLIC, Pair

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]

CALICO = {
    "daemonsets": {"items": [{
        "metadata": {"name": "calico-node", "namespace": "kube-system"},
        "spec": {"template": {"spec": {"containers": [{"name": "calico-node"}]}}}}]},
    "ippools": {"items": [{"spec": {"cidr": "192.168.0.0/16", "ipipMode": "Always"}}]},
}


@pytest.fixture
def reachable_pair(programs):
    """Its apiserver listens on every address, because the agents of RKE2 reach it by packets."""
    with new_world(programs, ports=()) as world:
        yield Pair(world, "private")


def test_rke2s_supervisor_answers_at_an_address_of_the_nat(reachable_pair):
    pair = reachable_pair
    pair.node["status"]["addresses"].append({"type": "ExternalIP", "address": PUBLIC})
    pair.api.put(kubeapi.NODES, pair.node)
    pair.api.put(kubeapi.SLICES, kubeapi.endpoint_slice("kubernetes", [PUBLIC], 6443))
    pair.world.set_kubectl({"/version": {"gitVersion": "v1.34.1+rke2r1"}})
    serve("c1", 9345)
    pair.init()
    address = pair.join()
    assert ask("w1", PUBLIC, 9345) == f"c1 {address}"
    assert_saved_ruleset_loads("c1")
    said = pair.w1.attempt("join", "--node-network").stdout
    assert f"rke2 agent --server https://{PUBLIC}:9345" in said
    assert address in (pair.w1.root / "etc/rancher/rke2/config.yaml.d/90-gotunnel.yaml").read_text()

    kubeconfig = pair.w1.root / "var/lib/rancher/rke2/agent/kubelet.kubeconfig"
    kubeconfig.parent.mkdir(parents=True)
    kubeconfig.touch()
    refused = pair.w1.attempt("leave")
    assert refused.returncode == 64
    assert "still a Kubernetes node" in refused.stderr


def test_k0s_without_a_node_and_without_interception(pair):
    pair.api.delete(kubeapi.NODES, "c1")
    pair.world.set_kubectl({"/version": {"gitVersion": "v1.34.1+k0s"}})
    serve("c1", 8132)
    pair.init()
    pair.w1.drop_in("kubernetes: {intercept_apiserver: false}")
    address = pair.join()
    assert ask("w1", pair.internal_ip, 8132) == f"c1 {address}"

    credential = pair.c1.root / "etc/gotunnel/secrets/kubeconfig"
    credential.unlink()
    synced = pair.c1.attempt("kubernetes-sync", "--kubeconfig", pair.kubeconfig.rename(pair.directory / "moved.yaml"))
    assert synced.returncode == 0 and "The Kubernetes setup of this controller is up to date." in synced.stdout, synced
    assert "token" in credential.read_text()


def test_init_warns_before_its_first_step(pair):
    flannel = "flannel.alpha.coreos.com"
    pair.node["metadata"]["annotations"] = {f"{flannel}/backend-type": "vxlan", f"{flannel}/public-ip": PUBLIC}
    pair.node["spec"] = {"podCIDRs": ["10.42.0.0/24", "fd00:42::/64"]}
    pair.world.set_kubectl({
        " nodes": {"items": [pair.node, kubeapi.node("n1", "10.0.0.21"), kubeapi.node("w1", "198.19.0.1")]},
        "cluster.server": "https://10.0.0.99:6443", "insecure": "true", "authority-data": "",
    })
    run("c1", "nft table inet host { chain in { type filter hook input priority 0 ; policy drop ; } ; }")
    result = pair.c1.attempt(*pair.init_arguments)
    beforehand = result.stdout.partition("\ndone ")[0]
    for words in (
        "no node address: n1.", f"flannel announces {PUBLIC} for c1", "no IPv6 InternalIP: c1, n1, w1.",
        "10.0.0.99:6443 seems to be on another",
        "insecure-skip-tls-verify", "nft insert rule inet host in tcp dport 17000 accept",
    ):
        assert words in beforehand
    assert result.returncode == 78
    assert "names no CA" in result.stderr


def test_join_names_a_pool_and_a_fake_ip_that_overlap(pair):
    """The router takes port 17000 of any address to the controller, as a proxy with fake IPs would."""
    pair.world.set_names({"tunnel.example": "198.19.7.7"})
    pair.advertised = "tunnel.example"
    pair.world.set_kubectl(CALICO)
    pair.init()
    address = pair.join()
    said = pair.w1.attempt("join", "--node-network").stdout
    assert "pool 192.168.0.0/16 overlaps this machine's LAN 192.168.1.0/24" in said
    assert "resolves to 198.19.7.7, as behind a proxy with fake IPs" in said
    pair.w1.stop()
    pair.w1.start()
    wait_for("w1 has linked again", lambda: ask("c1", address, KUBELET_PORT, timeout=1).startswith("w1 "))
