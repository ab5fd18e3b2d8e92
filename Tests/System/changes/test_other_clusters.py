"""`init --kubeconfig` takes a cluster as it finds it."""

import json

import pytest
from tunnelkit import distribution
from tunnelkit.commands import run

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "openssl")]
C1 = "203.0.113.11"
NEW_CERTIFICATE = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"]


def init_command(world):
    return ["init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", C1]


def issue(directory, name, *options, by=""):
    issuer = ["-CA", f"{by}.crt", "-CAkey", f"{by}.key"] if by else []
    files = "-keyout", f"{name}.key", "-out", f"{name}.crt"
    run(*NEW_CERTIFICATE, "-subj", f"/CN={name}", *issuer, *options, *files, cwd=directory)


@pytest.mark.parametrize(("trusted", "is_accepted"), [("cluster", True), ("sibling", False)])
def test_the_clusters_authority_may_be_an_intermediate(world, trusted, is_accepted):
    world.host("c1", C1)
    issue(world.directory, "company")
    for name in "cluster", "sibling":
        issue(world.directory, name, by="company")
    leaf = "-addext", "basicConstraints=CA:FALSE", "-addext", "subjectAltName=DNS:kubernetes"
    issue(world.directory, "api", *leaf, by="cluster")
    world.start_kubernetes("c1")
    # The stand-in has loaded its certificate, and kubectl shows this file as the authority.
    (world.directory / "api.crt").write_bytes((world.directory / f"{trusted}.crt").read_bytes())
    world.set_kubectl({})
    server = world.machine("c1", "server")
    server.ctl(*init_command(world), "--name", "c1", "--yes")
    server.start()
    if is_accepted:
        assert "is ready" in world.must("c1", *init_command(world))
    else:
        world.wait("c1 refuses it", lambda: "not signed by the kubeconfig's" in world.children.log_tail("c1"))
        assert not world.apis[0].requests


def test_it_asks_before_it_changes_a_cluster_on_another_machine(world):
    world.host("c1", C1)
    world.start_kubernetes("c1")
    world.set_kubectl({"cluster.server": "https://203.0.113.99:6443"})
    server = world.machine("c1", "server")
    unconfirmed = server.attempt(*init_command(world))
    assert unconfirmed.returncode != 0 and "203.0.113.99:6443" in unconfirmed.stderr and "--yes" in unconfirmed.stderr
    assert not server.configuration.exists()
    server.ctl(*init_command(world), "--yes")
    server.ctl(*init_command(world))
    (world.directory / "other.yaml").touch()
    world.set_kubectl({"cluster.server": "https://203.0.113.98:6443"})
    unconfirmed = server.attempt("init", "--kubeconfig", world.directory / "other.yaml")
    assert unconfirmed.returncode != 0 and "203.0.113.98:6443" in unconfirmed.stderr


@pytest.mark.parametrize(("arguments", "pods", "lan", "is_overlap"), [
    ([], "10.42.0.0/24", "10.42.1.10", True), (["--cluster-cidr", "10.8.0.0/14"], "10.8.0.0/24", "10.9.1.10", True),
    (["--cluster-cidr", "10.8.0.0/14"], "10.8.0.0/24", "10.42.1.10", False)])
def test_a_workers_lan_is_compared_with_all_of_the_pod_range_of_k3s(world, arguments, pods, lan, is_overlap):
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1=lan)
    world.start_kubernetes("c1")
    node = distribution.controller_node("c1", C1) | {"spec": {"podCIDRs": [pods]}}
    node["metadata"]["annotations"] = {"k3s.io/node-args": json.dumps(["server", *arguments])}
    world.set_kubectl({" nodes": {"items": [node]}})
    world.machine("c1", "server").set_up(*init_command(world), "--yes")
    world.join("w1")
    assert ("overlaps this machine's LAN" in world.must("w1", "join", "--node-network")) == is_overlap
