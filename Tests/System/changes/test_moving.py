"""A Node keeps its own way to the cluster until its trial has passed and it has its node address, and can take that way again."""

import pytest
from tunnelkit import kubeapi
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, counting, run, transfer_from

from hosts import flannel

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
ADDRESSES = {"c1": "203.0.113.11", "n1": "198.51.100.7", "n2": "198.51.100.8"}
LAN = {"c1": "10.0.0.11", "n1": "10.0.0.21", "n2": "10.0.0.22"}
PODS = {"c1": "10.244.0", "n1": "10.244.1", "n2": "10.244.2"}


class Cluster:
    """Nodes whose pods reach each other without gotunnel. Only c1 has it."""

    def __init__(self, world, addresses):
        self.world, self.members = world, {}
        for name, address in addresses.items():
            world.host(name, address)
            world.pod(f"pod-{name}", f"{PODS[name]}.2", name)
        world.init("c1")
        for name, address in addresses.items():
            self.start_flannel(name, "eth0", address)

    def start_flannel(self, name, device, address):
        """With the kubelet, whose InternalIP it takes."""
        member = flannel.Member(name, PODS[name], device, address, address)
        others = [other for other in self.members.values() if other.name != name]
        if flannel.DEVICE in run(name, "ip link"):
            run(name, f"ip link delete {flannel.DEVICE}")
        flannel.start(member, others)
        for other in others:
            flannel.add_peer(other, member)
        self.members[name] = member
        if name != "c1":
            node = kubeapi.node(name, address)
            node["metadata"]["annotations"] = member.annotations
            self.world.put(kubeapi.NODES, node)

    def wait_for_pods(self):
        pairs = [(one, other) for one in self.members for other in self.members if one != other]
        wait_for("all pods reach each other", lambda: all(
            ask(f"pod-{one}", f"{PODS[other]}.2", TRANSFER_PORT, timeout=1).startswith("pod-") for one, other in pairs))

    def roles(self):
        return dict(line.split()[:2] for line in self.world.must("c1", "nodes").splitlines()[1:len(self.members) + 1])

    def finish_move(self, name):
        self.start_flannel(name, "gotunnel0", self.world.node(name))
        wait_for(f"{name} is a worker", lambda: self.roles()[name] == "worker" and not is_on_trial(self.world[name]))
        self.wait_for_pods()


def is_on_trial(machine):
    return "on_trial" in [problem["kind"] for problem in machine.status()["node_network"]["problems"]]


@pytest.fixture
def rented(world):
    """n1 works over its public address."""
    cluster = Cluster(world, {name: ADDRESSES[name] for name in ("c1", "n1")})
    cluster.wait_for_pods()
    return cluster


def test_a_failed_join_leaves_the_pods_connected_and_the_repeated_one_moves_them(world, rented):
    run("n1", "nft table ip other { chain in { type filter hook input priority 0 ; iifname gotunnel0 drop ; } ; }")
    with transfer_from("pod-n1", "10.244.0.2") as transfer:
        world.machine("n1", "client")
        world.must("n1", "join", world["c1"].invite("n1"), "--name", "n1")
        world["n1"].start()
        assert world.type("n1", "join").returncode == 69
        transfer.progress()
        for name in "n1", "c1":
            world[name].stop()
            transfer.progress()
            world[name].start()
            transfer.progress()
        assert is_on_trial(world["n1"])

        run("n1", "nft delete table ip other")
        wait_for("c1 has read the Nodes", lambda: rented.roles()["n1"] == "ordinary")
        assert "keeps its own way to the cluster" in " ".join(world["n1"].ctl("join")["warnings"])
        transfer.progress()
        rented.finish_move("n1")
        with counting("internet", "forward", f"udp dport {flannel.PORT}") as unencrypted:
            transfer.progress()
            assert unencrypted() == 0


@pytest.mark.parametrize("way_back", ["leave", pytest.param("join --no-node-network", marks=pytest.mark.long)])
def test_a_worker_takes_its_own_way_again(world, rented, way_back):
    world.join("n1")
    rented.finish_move("n1")
    # `leave` stops the daemon.
    world.children.may_end("n1")
    world.must("n1", *way_back.split())
    if way_back != "leave":
        world["n1"].stop()
        world["n1"].start()
    wait_for("the device is gone", lambda: "gotunnel0" not in run("n1", "ip link"))
    rented.start_flannel("n1", "eth0", ADDRESSES["n1"])
    rented.wait_for_pods()


def test_an_ordinary_node_becomes_a_worker_and_an_ordinary_node_again(world):
    cluster = Cluster(world, LAN)
    for name in "n1", "n2":
        world.join(name, "--node-ip", LAN[name])
    assert cluster.roles() == {"c1": "controller", "n1": "ordinary", "n2": "ordinary"}
    cluster.wait_for_pods()

    with transfer_from("pod-n1", "10.244.2.2") as transfer:
        for name in "n1", "n2":
            world.must(name, "join", world["c1"].invite(name, "--replace", "--worker", "--yes"))
            assert cluster.roles()[name] == "ordinary"
            cluster.wait_for_pods()
            cluster.finish_move(name)
            transfer.progress()

        world.must("n2", "join", world["c1"].invite("n2", "--replace", "--node-ip", LAN["n2"], "--yes"))
        cluster.start_flannel("n2", "eth0", LAN["n2"])
        cluster.wait_for_pods()
        assert cluster.roles() == {"c1": "controller", "n1": "worker", "n2": "ordinary"}


@pytest.mark.long
def test_an_ordinary_node_stays_one_if_it_reaches_only_the_controllers_internal_ip(world):
    cluster = Cluster(world, {name: LAN[name] for name in ("c1", "n1")})
    world.must("c1", "readdress", "--advertise", "203.0.113.11", "--listen", ":17000", "--peer-address", LAN["c1"])
    world["c1"].stop()
    world["c1"].start()
    world.join("n1", "--node-ip", LAN["n1"])
    assert world.type("n1", "join", world["c1"].invite("n1", "--replace", "--worker", "--yes")).returncode == 69
    assert world["c1"].ctl("enrolment", "list")["workers"][0]["node_ip"] == LAN["n1"]
    cluster.wait_for_pods()


@pytest.mark.long
def test_an_ordinary_node_of_another_name_gets_its_trial(world):
    cluster = Cluster(world, LAN)
    world.join("n2", "--node-ip", LAN["n2"])
    world.machine("short", "client", "n1").set_up("join", world["c1"].invite("short", "--node-ip", LAN["n1"]))
    joined = world["short"].ctl("join", world["c1"].invite("short", "--replace", "--worker", "--yes"))
    assert "keeps its own way" in " ".join(joined["warnings"])
    cluster.wait_for_pods()


@pytest.mark.long
def test_a_controller_that_has_not_read_the_nodes_enrols_none_of_them(world, rented):
    invitation, kubeconfig = world["c1"].invite("n1"), world.machine("n1", "client").root / "etc/kubernetes/kubelet.conf"
    kubeconfig.parent.mkdir(parents=True)
    kubeconfig.touch()
    world["c1"].stop()
    world.apis[0].responsive.clear()
    world["c1"].start()
    wait_for("it is refused", lambda: "has not read the Nodes" in world.type("n1", "join", invitation, "--name", "n1").stderr)
    world.apis[0].responsive.set()
    assert world["c1"].ctl("enrolment", "list")["workers"] == []


def test_a_worker_cannot_become_an_ordinary_node_at_another_address(world, rented):
    world.join("n1")
    rented.finish_move("n1")
    assert world.type("c1", "invite", "n1", "--replace", "--node-ip", "198.51.100.99", "--yes").returncode == 69
