"""kube-router, Cilium's eBPF, a proxy with fake IPs, and what `doctor` on a worker says about its surroundings."""

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import SSH_PORT, TRANSFER_PORT, ask, has_route, run, serve

from support.doctor import doctor

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1 = "203.0.113.11"


def lay_out(world):
    world.host("c1", C1)
    world.site("home", "198.51.100.11", w1="192.168.1.11")
    world.site("office", "192.0.2.11", w2="192.168.2.11")


def set_up(world):
    lay_out(world)
    world.init("c1")
    for name in "w1", "w2":
        world.join(name)
    world.wait_until_connected("w1", "w2")


@pytest.mark.parametrize("priority", ["", "priority 32765"], ids=["after-gotunnel", "before-gotunnel"])
def test_a_node_reaches_a_pod_through_kube_routers_tunnels(world, priority):
    """VXLAN stands in for IPIP, which not every kernel has. The routes and the rule are kube-router's."""
    set_up(world)
    for number, (name, other) in enumerate([("w1", "w2"), ("w2", "w1")], start=1):
        own, peer = world.node(name), world.node(other)
        world.pod(f"pod{number}", f"10.244.{number}.2", name, bridge="kube-bridge")
        mac = "02:00:00:00:77:0"
        run(name, f"ip link add tun-peer up address {mac}{number} type vxlan id 1 dstport 4789 local {own} remote {peer}",
            *(f"ip neighbor add {to} lladdr {mac}{3 - number} dev tun-peer" for to in (peer, f"10.244.{3 - number}.2")),
            f"ip route add 10.244.{3 - number}.0/24 dev tun-peer src {own}", f"ip route add {peer} dev tun-peer table 77",
            f"ip rule add {priority} from 10.244.{number}.0/24 lookup 77")
    wait_for("both daemons have seen the rule", lambda: all("/24 goto" in run(name, "ip rule") for name in ("w1", "w2")))
    wait_for("w1 reaches the pod", lambda: ask("w1", "10.244.2.2", TRANSFER_PORT, timeout=1) == f"pod2 {world.node('w1')}")
    assert ask("pod1", "10.244.2.2", TRANSFER_PORT) == "pod2 10.244.1.2"
    assert world.reaches("w1", "w2")


def test_a_lookup_that_bypasses_netfilter_leads_to_a_public_controller(world):
    """`ip route get` asks the routing rules as bpf_fib_lookup does, except that it always names a protocol."""
    def device(selectors):
        return run("w1", f"ip route get {C1} from 10.244.1.2 iif cni0 {selectors}").split(" dev ")[1].split()[0]

    set_up(world)
    world.pod("pod", "10.244.1.2", "w1")
    run("w1", "nft table ip cni { chain out { type nat hook postrouting priority 100 ; ip saddr 10.244.1.2 masquerade ; } ; }")
    run("w1", "ip link add cilium_host type bridge")
    serve("c1", SSH_PORT)
    wait_for("w1 has heard of that program", lambda: device(f"ipproto tcp dport {SSH_PORT}") == "eth0")
    rules = run("w1", "ip rule")
    assert [device(f"ipproto tcp dport {port}") for port in (6443, 10250, 9100)] == 3 * ["gotunnel0"]
    assert ask("pod", C1, SSH_PORT) == "c1 198.51.100.11"
    # The order matters, also after another program has removed a rule.
    run("w1", f"ip rule delete priority 91 from {world.node('w1')}")
    wait_for("the rule is back", lambda: sorted(run("w1", "ip rule").splitlines()) == sorted(rules.splitlines()))
    assert run("w1", "ip rule").splitlines()[-16:] == rules.splitlines()[-16:]


def test_behind_fake_ips_the_worker_keeps_the_internet(world):
    lay_out(world)
    world.host("registry", "192.0.2.9")
    run("home", f"nft add rule ip nat in ip daddr 198.19.40.9 dnat to {C1}",
        "nft add rule ip nat in ip daddr 198.18.0.0/15 dnat to 192.0.2.9")
    world.set_names({"tunnel.example": "198.19.40.9"})
    world.start_kubernetes("c1")
    world.machine("c1", "server").set_up("init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", "tunnel.example",
                                         "--peer-address", C1, "--yes")
    world.join("w1")
    world.wait_until_connected("w1", "c1")
    assert ask("w1", "198.19.77.7", TRANSFER_PORT).startswith("registry ")
    assert "only this part of node_cidr is routed" in world.must("w1", "join", "--node-network")
    world.children.kill("c1")
    world["w1"].stop()
    run("w1", "ip link delete gotunnel0")
    world["w1"].start()
    wait_for("the stored part is routed, without a server", lambda: has_route("w1", "198.19.0.0/24 dev gotunnel0"))
    wait_for("the rest is not", lambda: ask("w1", "198.19.77.7", TRANSFER_PORT, timeout=1).startswith("registry "))


def test_doctor_names_a_hidden_router_and_a_silent_node(world):
    def problems():
        return [line for line in doctor(world["w1"], "nodes") if not line.startswith("ok")]

    set_up(world)
    assert problems() == []
    world.put_node("n1", "10.0.0.21")
    wait_for("w1 knows the Node", lambda: any(row["destination"] == "10.0.0.21" for row in world["w1"].routes()))
    (line,) = problems()
    assert line.startswith("warning Node 10.0.0.21: does not answer")
    assert "run gotunnelctl nodes on a controller" in line
    run("w1", "ip link add vxlan.calico up type vxlan id 4096 dstport 4789", "ip address add 192.168.190.64/32 dev vxlan.calico",
        "ip route add 192.168.1.0/26 via 192.168.8.192 dev vxlan.calico onlink")
    assert any(line.startswith("fault router 192.168.1.1: the route 192.168.1.0/26 on vxlan.calico") for line in problems())
