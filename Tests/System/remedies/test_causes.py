"""In the node network, the first finding is the cause, none of its consequences follows, and its remedy works."""

import shutil

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import run
from tunnelkit.kubeapi import FakeAPI
from tunnelkit.namespaces import network_namespace
from tunnelkit.network import make_certificate

from support.doctor import doctor

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "openssl")]

C1, W1 = "203.0.113.11", "198.51.100.7"
DEFAULT_ROUTE = "ip route add default via 198.51.100.1"


def rules(hook, text):
    return f"nft table inet fault {{ chain fault {{ type {hook} priority -100 ; {text} ; }} ; }}"


NO_RULES = "nft delete table inet fault"
FAULTS = {
    "address": ("w1", "ip -4 address flush dev eth0", "no IPv4 address", [f"ip address add {W1}/24 dev eth0", DEFAULT_ROUTE]),
    "route": ("w1", "ip route delete default", "no IPv4 route there", [DEFAULT_ROUTE]),
    "blackhole": ("w1", "ip route add blackhole 203.0.113.0/24", "no IPv4 route there", ["ip route delete 203.0.113.0/24"]),
    "dnat": ("w1", rules("nat hook output", "tcp dport 17000 dnat ip to 10.42.0.5:8443"),
             "DNAT rule of this machine sends it to 10.42.0.5:8443", [NO_RULES]),
    "path": ("internet", rules("filter hook forward", "drop"), "the cause does not show here", [NO_RULES]),
    "port": ("internet", rules("filter hook forward", "tcp dport 17000 drop"), "firewalls allow TCP port 17000", [NO_RULES]),
    "inspection": ("internet", rules("filter hook forward", "tcp dport 17000 ip length > 200 reject with tcp reset"),
                   "cut as soon as TLS begins", [NO_RULES]),
    "own": ("w1", f"ip address add {C1}/32 dev lo", "own, on the interface lo", [f"ip address delete {C1}/32 dev lo"]),
}
"""Where, what breaks it, what is said, and the remedy."""


def start_kubelet(world, name):
    with network_namespace(name):
        FakeAPI(10250, *make_certificate(world.directory, name), token="", host="0.0.0.0")


def lay_out(world):
    for name, address in ("c1", C1), ("w1", W1):
        world.host(name, address)
        start_kubelet(world, name)


def set_up(world):
    lay_out(world)
    world.init("c1")
    world.join("w1")
    world.put_node("w1", world.node("w1"))


def expect(world, name, *texts):
    """Waits until doctor has exactly one problem for each text, in that order. Returns them."""
    def problems():
        found[:] = [line for line in doctor(world[name], None)
                    if line.startswith(("fault", "warning")) and "and not bbr" not in line]
        assert len(found) == len(texts), found
        assert all(text in line for text, line in zip(texts, found, strict=True)), found
        return True

    found = []
    wait_for(f"doctor on {name} reports {texts}", problems, 90)
    return found


@pytest.mark.parametrize("layer", FAULTS)
def test_join_and_doctor_name_the_lowest_layer_that_fails(world, layer):
    place, fault, text, remedy = FAULTS[layer]
    lay_out(world)
    world.init("c1")
    invitation = world["c1"].invite("w1")
    world.machine("w1", "client")
    run(place, fault)
    refused = world.type("w1", "join", invitation, "--name", "w1")
    assert refused.returncode == 69, refused.stderr
    run(place, *remedy)
    world["w1"].set_up("join", invitation)

    run(place, fault)
    run("w1", "ss -K dport = :17000")
    world.wait_for_links("w1", 0)
    for message in refused.stderr, *expect(world, "w1", text):
        assert text in message
        assert ("firewall" in message) == (layer in ("port", "inspection"))
    run(place, *remedy)
    expect(world, "w1")


def test_path_that_drops_large_packets(world):
    set_up(world)
    run("internet", rules("filter hook forward", "meta length > 1400 drop"))
    expect(world, "w1", "ip link set DEVICE mtu 1400")
    run("w1", "ip link set eth0 mtu 1400")
    expect(world, "w1")


def test_controller_with_both_families_that_stops(world):
    lay_out(world)
    world.start_kubernetes("c1")
    world.add_ipv6("c1", "2001:db8:1::11")
    addresses = ["--advertise", C1, "--advertise", "[2001:db8:1::11]"]
    world.machine("c1", "server").set_up("init", "--kubeconfig", world.directory / "admin.yaml", *addresses, "--yes")
    world.join("w1")
    expect(world, "w1")
    world["c1"].stop()
    expect(world, "w1", f"{C1}:17000: connection refused; start gotunnel-server there")
    world["c1"].start()
    expect(world, "w1")
    # Many routers give one out, although their line has no IPv6.
    run("w1", "ip address add fd12:3456::1/64 dev eth0 nodad")
    run("internet", rules("filter hook forward", "drop"))
    expect(world, "w1", f"{C1}:17000: ")


def test_worker_that_is_off_and_then_removed(world):
    set_up(world)
    world["w1"].stop()
    expect(world, "c1", "offline: w1", "Node w1: its client is not linked")
    world.must("c1", "remove", "w1", "--yes")
    expect(world, "c1", "kubectl delete node w1")
    world.apis[0].delete(kubeapi.NODES, "w1")
    expect(world, "c1")


def test_worker_that_joined_after_the_backup(world):
    lay_out(world)
    world.init("c1")
    backup = world.directory / "backup"
    world.must("c1", "backup", backup)
    world.join("w1")
    world.put_node("w1", world.node("w1"))
    world["w1"].stop()
    world.lose_disk("c1")
    world.restore("c1", backup)
    expect(world, "c1", "join it again after gotunnelctl invite w1")
    expect(world, "w1", "the server does not know this token", "not running")
    world["w1"].set_up("join", world["c1"].invite("w1"), "--yes")
    world.put_node("w1", world.node("w1"))
    for name in "c1", "w1":
        expect(world, name)


def test_only_controller_that_has_lost_its_state(world):
    set_up(world)
    backup = world.directory / "backup"
    world.must("c1", "backup", backup)
    for name in "w1", "c1":
        world[name].stop()
    shutil.rmtree(world["c1"].state)
    world["c1"].launch()
    expect(world, "c1", "cluster init, which loses the cluster settings and every worker")
    assert "no cluster state" in world.must("c1", "nodes", "c1")
    expect(world, "w1", "the server may have lost its state", "not running")
    world["c1"].stop()
    world.restore("c1", backup)
    world["w1"].start()
    expect(world, "c1")


def test_dialled_worker_without_a_default_route(world):
    lay_out(world)
    world.init("c1")
    world.join("w1", "--dial", W1)
    run("w1", "ip route delete default")
    expect(world, "w1", "no default route")
    run("w1", DEFAULT_ROUTE)
    expect(world, "w1")


def test_dialled_worker_that_is_stopped(world):
    lay_out(world)
    world.init("c1")
    world.join("w1", "--dial", W1)
    world["w1"].stop()
    expect(world, "c1", "offline: w1", "connection refused; see whether gotunnel-client runs there")
    world["w1"].start()
    expect(world, "c1")


def test_kubelet_that_does_not_answer(world):
    world.host("c1", C1)
    world.init("c1")
    expect(world, "c1", "Node c1: its kubelet does not answer")
    start_kubelet(world, "c1")
    expect(world, "c1")


def test_a_workers_silent_kubelet_is_a_fault_only_while_it_has_a_node(world):
    def status():
        return [line.split()[0] for line in doctor(world["w1"], "kubelet")]

    for name, address in ("c1", C1), ("w1", W1):
        world.host(name, address)
    world.init("c1")
    world.join("w1")
    run("w1", "ip link add cni0 up type bridge", "ip address add 10.244.1.1/24 dev cni0")
    assert status() == ["warning"], "kubeadm reset leaves the CNI's devices behind"
    world.put_node("w1", world.node("w1"))
    wait_for("it is a fault", lambda: status() == ["fault"])


def test_link_port_that_a_host_port_takes(world):
    set_up(world)
    run("c1", rules("nat hook output", f"ip daddr {C1} tcp dport 17000 dnat ip to 10.42.0.5:8443"))
    expect(world, "c1", "free that port")
    run("c1", NO_RULES)
    expect(world, "c1")


def test_control_plane_machine_without_gotunnel(world):
    lay_out(world)
    world.host("c2", "203.0.113.12")
    start_kubelet(world, "c2")
    world.start_kubernetes("c1", "c2")
    world.machine("c1", "server").set_up("init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", C1, "--yes")
    expect(world, "c1", "gotunnelctl invite --controller")
    world.machine("c2", "server").set_up("join", world["c1"].invite("--controller"), "--advertise", "203.0.113.12", "--yes")
    expect(world, "c1", "2 voters tolerate no failure")
