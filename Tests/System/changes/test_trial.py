"""init and join say "ready" only after a trial."""

import subprocess

import pytest
from tunnelkit import commands, distribution, kubeapi
from tunnelkit.hosts import KUBELET_PORT, run, serve
from tunnelkit.namespaces import network_namespace

pytestmark = [pytest.mark.root, pytest.mark.needs("nft")]
C1 = "203.0.113.11"
NOT_READY = 69


def lay_out(world):
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1="192.168.1.11", c2="192.168.1.12")
    world.init("c1")


def filter_input(host, rule):
    run(host, f"nft table ip other {{ chain in {{ type filter hook input priority 0 ; {rule} ; }} ; }}")


def begin_join(world, name, role, *arguments):
    """Returns the command whose repetition finds the daemon running."""
    machine = world.machine(name, role)
    command = ["join", *arguments, "--name", name]
    world.must(name, *command)
    machine.start()
    return command


def assert_not_ready(result, *texts):
    assert result.returncode == NOT_READY, result
    assert "is ready" not in result.stdout
    for text in (*texts, "give this machine up for good, run gotunnelctl leave"):
        assert text in result.stderr.splitlines()[-1]


@pytest.mark.parametrize(("rule", "failure"), [
    ("iifname gotunnel0 drop", "iifname"),
    pytest.param("iifname gotunnel0 meta length > 1400 ip protocol icmp drop", "meta length > 1400", marks=pytest.mark.long),
    pytest.param("iifname gotunnel0 ct state new drop", "ct state new drop", marks=pytest.mark.long),
    pytest.param("iifname gotunnel0 tcp dport 10250 reject with tcp reset", "reject with tcp reset", marks=pytest.mark.long),
], ids=["replies", "large packets", "new connections", "a rejection"])
def test_a_worker_whose_firewall_is_in_the_way(world, rule, failure):
    lay_out(world)
    filter_input("w1", rule)
    with network_namespace("w1"):
        distribution.start_kubelet(world.directory)
    join = begin_join(world, "w1", "client", world["c1"].invite("w1"))
    kubelet = world["w1"].root / "etc/default/kubelet"
    kubelet.parent.mkdir()
    kubelet.write_text("KUBELET_EXTRA_ARGS=\n")
    assert_not_ready(world.type("w1", *join, "--expose", 22), failure, "of the nftables table ip other stops it")
    assert "node-ip" not in kubelet.read_text()
    assert [exposure["name"] for exposure in world["w1"].status()["exposures"]] == ["ssh"]

    run("w1", "nft delete table ip other")
    said = world.must("w1", *join)
    assert "is ready" in said
    assert "skipped" not in said
    assert "run kubeadm join with --node-name w1." in said
    assert world.node("w1") in kubelet.read_text()


def test_a_controller_that_its_peers_cannot_dial(world):
    lay_out(world)
    join = begin_join(world, "c2", "server", world["c1"].invite("--controller"), "--advertise", "198.51.100.11")
    assert_not_ready(world.type("c2", *join), "c1 cannot dial this controller at 198.51.100.11:17000")
    run("router", "nft add rule ip nat in iif eth0 tcp dport 17000 dnat to 192.168.1.12")
    said = world.must("c2", *join)
    assert "done       see that the other controllers can dial this one" in said
    assert "skipped    try the apiserver: none runs on this machine yet" in said


@pytest.mark.long
def test_an_apiserver_that_does_not_answer_the_worker(world):
    lay_out(world)
    world.join("w1")
    assert "done       try a connection and a full-sized packet" in world.must("c1", "init")
    kubeconfig = world["w1"].root / "etc/kubernetes/kubelet.conf"
    kubeconfig.parent.mkdir()
    kubeconfig.write_text("clusters:\n- cluster:\n    server: https://203.0.113.77:6443\n")
    world.must("w1", "join")
    world.put(kubeapi.NODES, kubeapi.node("w1", world.node("w1")))
    assert_not_ready(world.type("w1", "join"), "no apiserver answers at 203.0.113.77:6443")
    kubeconfig.unlink()
    world.apis[0].stop()
    assert_not_ready(commands.attempt(*world["w1"].command("join", "--yes"), timeout=240), "no apiserver answers at")
    world.must("w1", "readdress", "--server", C1)


def test_a_controller_that_answers_no_ping_is_no_failure(world):
    lay_out(world)
    filter_input("c1", "ip protocol icmp drop")
    said = world.must("w1", *begin_join(world, "w1", "client", world["c1"].invite("w1")))
    assert "answers no ping, so no full-sized packet was tried" in said


def test_a_controller_that_closes_its_kubelet_is_only_a_warning(world):
    lay_out(world)
    filter_input("c1", "iifname gotunnel0 tcp dport { 10250, 30000 } ct state new drop")
    command = begin_join(world, "w1", "client", world["c1"].invite("w1"))
    (warning,) = world["w1"].ctl(*command)["warnings"]
    assert warning.startswith(f"{C1}:10250 does not answer through gotunnel0")


def test_a_worker_whose_firewall_keeps_the_overlay_in(world):
    lay_out(world)
    run("w1", "nft table ip other { chain out { type filter hook output priority 0 ; policy drop ; oif lo accept ; "
              "ct state established,related accept ; tcp dport { 443, 6443, 17000 } accept ; udp dport 4789 accept ; } ; }")
    command = begin_join(world, "w1", "client", world["c1"].invite("w1"))
    assert_not_ready(world.type("w1", *command), "an overlay's packets do not pass between w1 and c1", "8472")
    run("w1", "nft insert rule ip other out udp dport 4789 drop")
    assert_not_ready(world.type("w1", *command), "of the nftables table ip other drops by default", "8472")


@pytest.mark.long
def test_the_trial_goes_on_for_as_long_as_wait_says(world):
    lay_out(world)
    command = begin_join(world, "w1", "client", world["c1"].invite("w1"))
    filter_input("w1", "iifname gotunnel0 ct state new drop")
    join = world.children.start("join", world["w1"].command(*command, "--wait", "30m", "--expose", 22), may_end=True)
    # Without the option, it gives up after 20 s.
    with pytest.raises(subprocess.TimeoutExpired):
        join.wait(35)
    assert [exposure["name"] for exposure in world["w1"].status()["exposures"]] == ["ssh"]
    run("w1", "nft delete table ip other")
    assert join.wait(commands.TIMEOUT) == 0


@pytest.mark.long
def test_a_running_kubelet_of_another_cluster_is_left_alone(world):
    lay_out(world)
    command = begin_join(world, "w1", "client", world["c1"].invite("w1"))
    authority, arguments = (world["w1"].root / path for path in ("etc/kubernetes/pki/ca.crt", "etc/default/kubelet"))
    for file in authority, arguments:
        file.parent.mkdir(parents=True)
        file.touch()
    commands.run("openssl", "req", "-x509", "-nodes", "-subj", "/CN=other", "-keyout", "/dev/null", "-out", authority)
    serve("w1", KUBELET_PORT)
    assert_not_ready(world.type("w1", *command), "its kubelet belongs to another cluster")
    # Without a new connection, no server says whether the cluster has this Node.
    filter_input("c1", "tcp dport 17000 tcp flags syn reject with tcp reset")
    assert_not_ready(world.type("w1", *command), "its kubelet belongs to another cluster")
    run("c1", "nft delete table ip other")
    assert arguments.read_text() == ""
    # The Node may have another name than the worker, or have been deleted.
    authority.write_text((world.directory / "api.crt").read_text())
    world.must("w1", *command)
    assert "--node-ip" in arguments.read_text()
