"""Ports that Kubernetes opens are open to other workers, and the machine's own are not."""

import os
import socket
import uuid
from contextlib import contextmanager
from pathlib import Path

import pytest
from tunnelkit import commands
from tunnelkit.commands import wait_for
from tunnelkit.hosts import ETCD_PORT, SSH_PORT, ask, assert_answers, assert_saved_ruleset_loads, count_packets, run, serve
from tunnelkit.topology import INTERNET

from support.processes import new_world

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "socat")]
REFUSED = "ConnectionRefusedError"
CGROUPS = Path("/sys/fs/cgroup")


@contextmanager
def own_cgroups():
    """In the world's mounts, /sys/fs/cgroup is a new subtree of the unified hierarchy."""
    whole = Path("/run/cgroups")
    whole.mkdir()
    commands.run("mount", "-t", "cgroup2", "cgroup2", whole)
    (subtree := whole / f"gotunnel-test-{os.getpid()}").mkdir()
    commands.run("mount", "--bind", subtree, CGROUPS)
    try:
        yield
    finally:
        commands.run("umount", "--lazy", CGROUPS)
        commands.run("find", subtree, "-depth", "-type", "d", "-delete")


@pytest.fixture(scope="module")
def world(programs):
    """The controller's address is public, so only the ports that it admits enter a worker's device."""
    with new_world(programs) as world, own_cgroups():
        world.host("c1", "203.0.113.11")
        world.site("home", "198.51.100.11", w1="192.168.1.11")
        world.site("office", "192.0.2.11", w2="192.168.2.11")
        world.init("c1")
        for name in "w1", "w2":
            world.join(name)
        world.wait_until_connected("w1", "w2")
        yield world


@contextmanager
def host_network_pod(world, host, port, is_static=False):
    """Answers by TCP and UDP, in a cgroup like those of the kubelet's systemd driver."""
    uid = uuid.uuid4().hex if is_static else str(uuid.uuid4()).replace("-", "_")
    cgroup = CGROUPS / f"kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod{uid}.slice/cri-containerd-0.scope"
    cgroup.mkdir(parents=True)
    names = [f"{host}-{port}-{kind}" for kind in ("TCP-LISTEN", "UDP-RECVFROM")]
    for name in names:
        script = f"echo $$ > {cgroup}/cgroup.procs; exec socat {name.split('-', 2)[2]}:{port},fork,reuseaddr 'SYSTEM:printf pod'"
        world.children.start(name, [*world.launcher(host), "sh", "-ec", script])
    try:
        wait_for("the pod listens", lambda: run(host, f"ss -Hltun sport = {port}").count("\n") == 2)
        yield
    finally:
        world.children.stop_together(names)


@pytest.mark.parametrize("host", ["w2", "c1"])
def test_a_host_network_pod_is_reached_while_it_listens(world, host):
    def answers(address, port):
        return [ask("w1", address, port, kind, timeout=1) for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM)]

    def listed():
        return [row["destination"] for row in world[host].routes() if row["via"] == "host-network pod"]

    address = world[host].node_address()
    serve(host, SSH_PORT)
    with (host_network_pod(world, host, ETCD_PORT), host_network_pod(world, host, 2479, is_static=True),
          host_network_pod(world, host, 7946), world.cut(host, "198.51.100.11", 7946)):
        wait_for("w1 reaches the pod through the tunnel", lambda: answers(world.node(host), 7946) == ["pod", "pod"])
        assert [ask("w1", address, port) for port in (SSH_PORT, ETCD_PORT, 2479)] == [REFUSED] * 3
        # The daemon reports a state once the kernel has all of it, and the filter comes first.
        wait_for("routes lists the ports", listed)
        assert listed() == ["7946/tcp", "7946/udp"]
    serve(host, 7946)
    wait_for("a service of the machine at that port is closed", lambda: answers(address, 7946) == [REFUSED, REFUSED])


def test_a_controllers_port_stays_in_the_tunnel_without_its_pod_and_across_a_reboot(world):
    def is_listening():
        return "6379/tcp" in [row["destination"] for row in world["c1"].routes()]

    def restart(name):
        world.children.kill(name)
        world[name].start()
        world.wait_until_connected("w1", "c1")

    def is_carried():
        return "gotunnel0" in run("w1", f"ip route get {world.node('c1')} ipproto tcp dport 6379")

    with host_network_pod(world, "c1", 6379):
        assert is_carried()
        wait_for("c1 has opened the port", is_listening)
    wait_for("c1 has closed the port", lambda: not is_listening())
    in_the_clear = count_packets(INTERNET, "prerouting", "tcp dport 6379")
    for name in "c1", "w1":
        assert ask("w1", world.node("c1"), 6379) == REFUSED
        restart(name)
    with host_network_pod(world, "c1", 6379):
        wait_for("w1 reaches the new pod", lambda: ask("w1", world.node("c1"), 6379) == "pod")
    assert in_the_clear() == 0

    serve("c1", 6379)
    wait_for("the machine's own service is reached as before the join", lambda: not is_carried())
    assert ask("w1", world.node("c1"), 6379) == "c1 198.51.100.11"


def test_a_public_controllers_host_port_is_in_the_tunnel(world):
    world.pod("registry", "10.244.0.5", "c1")
    serve("registry", 5000)
    run("c1", "nft table ip ports { chain in { type nat hook prerouting priority -100 ; "
              "tcp dport 5000 dnat to 10.244.0.5 ; } ; }")
    wait_for("w1 takes the tunnel", lambda: ask("w1", world.node("c1"), 5000) == f"registry {world.node('w1')}")


def test_a_host_port_is_reached_and_the_machines_own_forwarding_is_not(world):
    world.pod("pod", "10.244.2.5", "w2")
    world.pod("container", "172.17.0.2", "w2", bridge="docker0")
    world.host("printer", "192.168.2.50", "office")
    serve("pod", 80)
    serve("container", 80)
    serve("printer", 80)
    serve("w2", 8000)
    targets = {8080: "10.244.2.5:80", 8081: "172.17.0.2:80", 8082: "192.168.2.50:80", 8083: f"{world.node('w2')}:8000",
               30080: f"{world.node('w2')}:8000"}
    run("w2", "nft table ip ports { chain in { type nat hook prerouting priority -100 ; } ; }",
        *(f"nft add rule ip ports in meta l4proto {{ tcp, udp }} th dport {port} dnat to {to}" for port, to in targets.items()))
    w1, w2 = world.node("w1"), world.node("w2")
    assert_answers("w1", w2, f"pod {w1}", 8080)
    assert [ask("w1", w2, port) for port in (8081, 8082, 8083, 8000)] == [REFUSED] * 4
    assert ask("c1", w2, 8081) == f"container {world.node('c1')}"
    assert ask("w1", w2, 30080) == f"w2 {w1}", "a NodePort leads to a port of the machine"
    assert_saved_ruleset_loads("w2")

    assert "pod_ports: true" in world.must("c1", "settings", "show")
    world.set_settings("kubernetes: {pod_ports: false}")
    wait_for("the port is closed", lambda: ask("w1", w2, 8080) == REFUSED)
    assert ask("w1", w2, 30080) == f"w2 {w1}"
    world.set_settings("kubernetes: {pod_ports: true}")
    wait_for("the port is open again", lambda: ask("w1", w2, 8080) == f"pod {w1}")
