import shutil

import pytest
from tunnelkit.admin import make_token
from tunnelkit.commands import run, wait_for
from tunnelkit.network import LOOPBACK, free_ports

from support.enrolled import LoopbackCluster

pytestmark = pytest.mark.needs("etcd", "etcdctl")


def test_a_recovery_from_etcd_does_not_bring_a_retired_secret_back(directory, programs, children):
    url, peer = (f"http://{LOOPBACK}:{port}" for port in free_ports(2))
    children.start("etcd", [
        "etcd", "--data-dir", directory / "etcd", "--listen-client-urls", url, "--advertise-client-urls", url,
        "--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", f"default={peer}"])
    wait_for("etcd answers", lambda: run("etcdctl", "--endpoints", url, "put", "up", "1"))
    site = LoopbackCluster(directory, programs, children)
    c1, c2, c3 = site.controller("c1", "--engine", "etcd", "--etcd-endpoints", url), site.controller("c2"), site.controller("c3")
    site.run(c1, "cluster", "remove", "c3")
    children.kill("c3")
    said = wait_for("the secret is rotated", lambda: site.run(c1, "cluster", "rotate-secret"))
    assert "does not end a removed server's access to etcd" in said
    assert "locked out" not in said

    for controller in c1, c2:
        children.kill(controller.name)
        shutil.rmtree(controller.state)
    # c3 has lost its access to etcd, and so holds on to the old secret.
    c3.drop_in(f"cluster: {{etcd: {{endpoints: ['http://{LOOPBACK}:{free_ports(1)[0]}']}}}}")
    for controller in c3, c1, c2:
        controller.start()
    for controller in c1, c2:
        assert controller.ctl("events", "--filter", "secret was retired")

    make_token(programs, directory / "secret")
    for controller in c1, c2:
        assert "alive" not in site.run(controller, "peers")
        shutil.copy(directory / "secret", controller.root / "etc/gotunnel/secrets/cluster-secret")
        site.run(controller, "reload")
    wait_for("only c2 links", lambda: [peer["name"] for peer in c1.ctl("peers") if peer["state"] == "alive"] == ["c2"])


def test_remove_replaces_the_secret_and_a_controller_that_was_down_learns_of_its_removal(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    c1, c2, c3 = (site.controller(name) for name in ("c1", "c2", "c3"))
    invitation = c1.invite("--controller")
    children.kill("c3")
    assert "the cluster secret is replaced" in wait_for("c3 is removed", lambda: site.run(c1, "remove", "c3", "--yes"))
    assert (c1.state / "cluster-secrets.json").exists() and (c2.state / "cluster-secrets.json").exists()
    assert site.machine("c4", "server").attempt("join", invitation, "--advertise", LOOPBACK, "--name", "c4").returncode == 77

    c3.start()
    wait_for("c3 knows", lambda: c3.status().get("removed"))
    assert not (c3.state / "cluster-secrets.json").exists()
    assert [peer["name"] for peer in c1.ctl("peers")] == ["c2"]


def test_join_ends_only_once_the_cluster_has_the_controllers_key(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    for name in "c1", "c2", "c3":
        assert "key_pending" not in site.controller(name).status()


def test_the_leader_replaces_the_secret_once_that_locks_no_learner_out(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    c1, _, _ = (site.controller(name) for name in ("c1", "c2", "c3"))
    site.run(c1, "cluster", "remove", "c2")
    assert "still knows the cluster secret" in wait_for("c3 is removed", lambda: site.run(c1, "remove", "c3", "--yes"))
    wait_for("doctor warns", lambda: "c3 still knows" in " ".join(site.doctor(c1)))
    site.run(c1, "cluster", "add", "c2")
    wait_for("it is rotated", (c1.state / "cluster-secrets.json").exists, 60)
    wait_for("doctor is content", lambda: "still knows" not in " ".join(site.doctor(c1)))


def test_a_removal_does_not_strand_a_controller_whose_join_is_unfinished(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    c1, _ = site.controller("c1"), site.controller("c2")
    c3, (port,) = site.machine("c3", "server"), free_ports(1)
    join = ["join", c1.invite("--controller"), "--advertise", f"{LOOPBACK}:{port}", "--listen", LOOPBACK, "--name", "c3"]
    c3.ctl(*join)
    assert "would lock out c3" in site.run(c1, "remove", "c2", "--yes")
    c3.start()
    c3.ctl(*join)
    wait_for("the secret is replaced", lambda: "still knows" not in site.run(c1, "remove", "c2", "--yes"))
    assert (c3.state / "cluster-secrets.json").exists()


def test_a_repeated_removal_of_a_controller_that_never_started_rotates_once(directory, programs, children):
    site = LoopbackCluster(directory, programs, children)
    c1 = site.controller("c1")
    site.machine("c2", "server").ctl("join", c1.invite("--controller"), "--advertise", f"{LOOPBACK}:1", "--name", "c2")
    assert "the cluster secret is replaced" in site.run(c1, "remove", "c2", "--yes")
    assert not c1.ctl("remove", "c2")["changed"]
