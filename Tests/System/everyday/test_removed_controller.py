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
