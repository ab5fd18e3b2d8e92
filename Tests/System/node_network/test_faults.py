"""Connections outlive servers, clients and other programs' changes."""

import signal
import socket
import threading
import time
from contextlib import suppress

import pytest
from tunnelkit import commands
from tunnelkit.commands import wait_for
from tunnelkit.hosts import CLOSED_PORT, KUBELET_PORT, ask, connect, has_route, kernel_state, ruleset, run, transfer_from
from tunnelkit.processes import anonymous_memory_bytes

from support import ROOT
from support.processes import new_world

from .world import LAN, ORDINARY, SERVERS, DualStackWorld

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "tc")]


def test_a_transfer_survives_each_server(site, report):
    with transfer_from("w1", site.node("w2")) as transfer:
        for server in SERVERS:
            site.children.kill(server)
            report(f"kill -9 of {server}: paused for {transfer.progress():.2f} s")
            site.start(server)
            site.wait_until_whole()
            transfer.progress()


def test_a_transfer_survives_the_loss_of_each_controller(site, report):
    with transfer_from("w1", site.node("w2")) as transfer:
        for server in SERVERS:
            with site.unplugged(server):
                report(f"silent cut of {server}: paused for {transfer.progress():.2f} s")
            site.wait_until_whole()
            transfer.progress()


def test_a_controller_reaches_workers_while_its_servers_are_down(site, report):
    with transfer_from("c1", site.node("w1")) as outbound, transfer_from("w1", LAN["c1"]) as inbound:
        # The second is the one that stands in for the first.
        for server in ("c1", "c2"):
            site.children.kill(server)
            report(f"kill -9 of {server}: paused for {max(outbound.progress(), inbound.progress()):.2f} s")
            site.wait_for_path("c1", "w2")
            site.wait_for_path("w2", "c1")
        for server in ("c1", "c2"):
            site.start(server)
        site.wait_until_whole()
        outbound.progress()
        inbound.progress()


def test_an_ordinary_node_reaches_workers_through_any_controller(site):
    for server in SERVERS:
        run(ORDINARY, f"ip route replace 198.19.0.0/16 via {LAN[server]}")
        for worker in ("w1", "w2"):
            site.wait_for_path(ORDINARY, worker)
            with transfer_from(worker, LAN[ORDINARY]) as transfer:
                transfer.progress()


def test_a_transfer_survives_its_client(site):
    address = site.node("w1")
    with transfer_from("c1", address) as transfer:
        site.children.kill("w1")
        site.start("w1")
        transfer.progress()
        site.restart("w1")
        transfer.progress()
    assert site.node("w1") == address


@pytest.mark.parametrize("host", ["w1", "c1"])
def test_a_transfer_survives_a_live_upgrade(site, host, report):
    with transfer_from("c1", site.node("w1")) as transfer:
        site.must(host, "upgrade")
        report(f"paused for {transfer.progress():.2f} s")
        site.wait(f"{host} has its device again", lambda: "LOWER_UP" in run(host, "ip link show gotunnel0"))
        transfer.progress()


def test_a_worker_whose_disk_was_always_full_is_upgraded(hosts):
    state = hosts.directory / "w1/var/lib/gotunnel/client"
    state.mkdir(parents=True)
    commands.run("mount", "-t", "tmpfs", "-o", "size=64k,mode=700", "tmpfs", state)
    try:
        hosts.wait("w1 answers", hosts.start("w1").status)
        with pytest.raises(OSError, match="No space left"):
            (state / "ballast").write_bytes(bytes(1 << 20))
        for host in SERVERS:
            hosts.start(host)
        hosts.wait_for_path("c1", "w1")
        assert not (hosts["w1"].state / "node-network.json").exists()
        hosts.upgrade("w1")
        hosts.wait_for_path("c1", "w1")
    finally:
        commands.run("umount", "--lazy", state)


def test_the_address_is_there_at_boot_without_any_server(site):
    address = site.node("w1")
    site.children.kill("w1")
    run("w1", "ip link delete gotunnel0", "nft delete table inet gotunnel_nodes")
    with site.unplugged("c1"), site.unplugged("c2"), site.unplugged("c3"):
        site.start("w1")
        site.wait("w1 has its address", lambda: site["w1"].node_address() == address)
        assert "no linked server carries packets" in site.reasons("w1")
        assert ask("w1", address, KUBELET_PORT) == f"w1 {address}"


@pytest.mark.parametrize("host", ["w1", "c1"])
@pytest.mark.parametrize("damage", [
    "ip link delete gotunnel0", "ip link set gotunnel0 down", "ip address flush gotunnel0", "ip route flush dev gotunnel0",
    "nft delete table inet gotunnel_nodes"])
def test_what_another_program_removes_comes_back(site, host, damage):
    def is_restored():
        assert set(kernel_state(host).splitlines()) == before
        return True

    before = set(kernel_state(host).splitlines())
    run(host, damage)
    wait_for("all is as before", is_restored)
    site.wait_for_path("c1", "w1")


@pytest.mark.needs("cc")
def slow_down_a_replacement(hosts, *defines, cause="nft add rule inet gotunnel_nodes refuse counter"):
    """Returns the file that goes when c1 pauses."""
    library, trigger = hosts.directory / "slow-nftables.so", hosts.directory / "slow"
    commands.run("cc", "-shared", "-fPIC", f'-DTRIGGER="{trigger}"', *defines, "-o", library,
                 ROOT / "Tests/System/support/slow-nftables.c")
    hosts.start("c1", launcher=["env", f"LD_PRELOAD={library}"])
    for host in ("c2", "c3", "w1"):
        hosts.start(host)
    hosts.wait_for_path("c1", "w1")
    hosts.wait("c1 falls back to c2", lambda: has_route("c1", f"via {LAN['c2']}"))
    # A replacement for one of the other machines' arrival must not take the pause.
    hosts.wait_for_links("w1", len(SERVERS))
    assert "gotunnel_nodes" in ruleset("c1")
    trigger.touch()
    run("c1", cause)
    return trigger


def test_a_table_that_is_flushed_right_after_its_replacement_comes_back(hosts):
    trigger = slow_down_a_replacement(hosts, "-DAT_THE_END")
    hosts.wait("c1 has replaced its table", lambda: not trigger.exists())
    run("c1", "nft flush ruleset")
    hosts.wait("the table is back", lambda: "table inet gotunnel_nodes" in run("c1", "nft list tables"))


def test_a_server_that_is_stopped_finishes_replacing_its_table(hosts):
    slow_down_a_replacement(hosts)
    hosts.wait("c1 replaces its table", lambda: "gotunnel_nodes_next" in run("c1", "nft list tables"))
    assert hosts.children.stop("c1") == 0
    assert "gotunnel_nodes_next" not in run("c1", "nft list tables")


def test_a_server_that_is_stopped_while_it_adds_routes_leaves_its_fallback_usable(programs):
    with new_world(programs, DualStackWorld) as hosts:
        trigger = slow_down_a_replacement(hosts, cause="ip address add 192.168.77.1/24 dev eth0")
        hosts.wait("c1 replaces its table", lambda: not trigger.exists())
        assert hosts.children.stop("c1") == 0
        hosts.wait_for_path("c1", "w1")


@pytest.mark.load
def test_a_flood_is_bounded_and_other_flows_pass(site, report):
    def flood():
        with connect("w1", site.node("w2"), CLOSED_PORT, socket.SOCK_DGRAM) as sender:
            while is_flooding:
                with suppress(OSError):
                    for _ in range(100):
                        sender.send(bytes(1_400))
                time.sleep(0.005)

    client = site.children.process("w1")
    run("w1-nat", "tc qdisc add dev eth0 root tbf rate 10mbit burst 32k latency 50ms")
    before, is_flooding, flooder = anonymous_memory_bytes(client), True, threading.Thread(target=flood, daemon=True)
    with transfer_from("w1", LAN["c1"]) as transfer:
        flooder.start()
        try:
            # More than the memory that the client may gain.
            site.wait("w1 drops packets", lambda: site.dropped(["w1"], "queue_full") + site.dropped(["w1"], "stale") > 40_000)
            report(f"the longest round trip of 8 kB beside the flood was {transfer.progress():.2f} s")
            assert anonymous_memory_bytes(client) - before < 32 << 20
        finally:
            is_flooding = False
            flooder.join()
            run("w1-nat", "tc qdisc delete dev eth0 root")


def test_a_transfer_survives_each_stopped_server(site):
    with transfer_from("w1", site.node("w2")) as transfer:
        for server in map(site.children.process, SERVERS):
            server.send_signal(signal.SIGSTOP)
            try:
                transfer.progress()
            finally:
                server.send_signal(signal.SIGCONT)
