"""Packets and streams flow while fsync does not return."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, has_route, run, transfer_from

from support.disks import Disk
from support.processes import new_world

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "cc")]
SERVERS = ("c1", "c2", "c3")
MAPPED_PORTS = {"w1": 20_001, "w2": 20_002}


def join(world, name, servers):
    """With the echo server at a mapped port."""
    exposure = f'{{name: echo, target: "127.0.0.1:{TRANSFER_PORT}", remote_port: {MAPPED_PORTS[name]}}}'
    world.machine(name, "client").drop_in(f"links: {servers}, exposures: [{exposure}]")
    world.join(name)
    world.wait_for_links(name, servers)


@pytest.fixture(scope="module")
def shared_world(programs):
    """w1 cannot dial c3, which therefore has to learn from its peers where w1 is."""
    with new_world(programs) as world:
        for number, name in enumerate(SERVERS, start=11):
            world.host(name, f"10.0.0.{number}")
        world.site("home", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12")
        run("w1", f"""nft table ip wall {{ chain out {{ type filter hook output priority 0 ;
            ip daddr {world.addresses["c3"]} tcp dport 17000 reject with tcp reset ; }} ; }}""")
        world.init(*SERVERS)
        join(world, "w1", servers=2)
        disks = {name: Disk(world[name]) for name in ("c3", "w1")}
        for name in disks:
            world[name].stop()
            world[name].start()
        yield world, disks


@pytest.fixture
def world(shared_world):
    world = shared_world[0]
    wait_until_served(world)
    wait_for("c3 has a fallback route", lambda: has_route("c3", "198.19.0.0/16 via"))
    return world


@pytest.fixture
def disks(shared_world):
    return shared_world[1]


def wait_until_served(world, worker="w1"):
    """New connections work, by c3's own server and not by its fallback route."""
    wait_for("c3 has its device", lambda: "LOWER_UP" in run("c3", "ip link show gotunnel0"))
    wait_for("c3 opens a stream", lambda: ask("c3", "127.0.0.1", MAPPED_PORTS[worker], timeout=1).startswith(worker))
    world.wait_until_connected("c3", worker)


def stream(worker):
    return transfer_from("c3", "127.0.0.1", port=MAPPED_PORTS[worker])


@contextmanager
def upgrade_held_by(disk, world, name):
    """The block runs while the old program waits for the disk. The new program stays stalled."""
    with ThreadPoolExecutor() as pool:
        upgrade = pool.submit(world.upgrade, name)
        try:
            disk.wait_until_needed()
            yield
            assert not upgrade.done()
        finally:
            disk.release_running_programs()
        upgrade.result()


def test_a_server_that_has_crashed_serves_before_it_has_written(world, disks):
    with transfer_from("c3", world.node("w1")) as packets, disks["c3"].stalled():
        # The second process finds the same generation on the disk as the first.
        for _ in range(2):
            world.children.kill("c3")
            world["c3"].start()
            disks["c3"].wait_until_needed()
            wait_until_served(world)
            packets.progress()


def test_a_server_is_upgraded(world, disks):
    with ExitStack() as stack:
        transfers = [stack.enter_context(transfer) for transfer in (transfer_from("c3", world.node("w1")), stream("w1"))]
        stack.enter_context(disks["c3"].stalled())
        with upgrade_held_by(disks["c3"], world, "c3"):
            # c3 has stopped writing, so only the handoff can tell the new program that w2 is enrolled.
            join(world, "w2", servers=3)
            wait_until_served(world, "w2")
            transfers.append(stack.enter_context(stream("w2")))
            for transfer in transfers:
                transfer.progress()
        disks["c3"].wait_until_needed()
        wait_until_served(world)
        for transfer in transfers:
            transfer.progress()


def test_a_client_is_upgraded(world, disks):
    with transfer_from("c3", world.node("w1")) as packets, stream("w1") as echo, disks["w1"].stalled():
        # The client stores this setting.
        world.set_settings("kubernetes: {allow_ports: [9100]}")
        wait_for("w1 admits the port", lambda: "9100" in run("w1", "nft list table inet gotunnel_nodes"))
        with upgrade_held_by(disks["w1"], world, "w1"):
            # Long enough for a client that did not wait to be stuck in execve.
            for _ in range(100):
                packets.progress()
            echo.progress()
        wait_until_served(world)
        packets.progress()
        echo.progress()


def test_a_server_that_stops_leaves_its_packets_to_the_fallback_route(world, disks):
    with transfer_from("c3", world.node("w1")) as packets, disks["c3"].stalled():
        # cluster.state is waited for without a limit.
        world["c1"].invite("w3")
        disks["c3"].wait_until_needed()
        server = world.children.process("c3")
        server.terminate()
        wait_for("c3 has given up its device", lambda: "LOWER_UP" not in run("c3", "ip link show gotunnel0"))
        packets.progress()
        assert server.poll() is None
    assert world.children.stop("c3") == 0
    world["c3"].start()
