"""Which path the packets of two workers take."""

import re
import socket
import threading
from contextlib import contextmanager

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.hosts import TRANSFER_PORT, ask, connect, count_packets, run, serve, transfer_from
from tunnelkit.world import PORT

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "tc")]
C1, W2, W2_SECOND = "203.0.113.11", "192.168.1.12", "192.168.7.12"


def set_up(world):
    """Neighbours with a second network."""
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2=W2)
    world.cable("storage", w1="192.168.7.11", w2=W2_SECOND)
    world.init("c1")
    for name in "w1", "w2":
        world.join(name)
    world.wait_until_direct("w1", "w2")


def throttle(host, device, destination, rate="500kbit", queue="8k"):
    """The default queue is shorter than the kernel's largest packets, so the path is lossy too, and far slower than its rate."""
    run(host, f"tc qdisc add dev {device} root handle 1: htb",
        f"tc class add dev {device} parent 1: classid 1:1 htb rate {rate}",
        f"tc qdisc add dev {device} parent 1:1 bfifo limit {queue}",
        f"tc filter add dev {device} parent 1: protocol ip u32 match ip dst {destination} flowid 1:1")


@contextmanager
def flood(source, address):
    """As fast as the path allows."""
    def repeat(action):
        try:
            while action() != b"":
                pass
            ends.append("closed")
        except OSError as error:
            ends.append(repr(error))

    ends = []
    with connect(source, address, TRANSFER_PORT) as connection:
        # A sender wakes when a third of its buffer is free. Megabytes take longer than any timeout to pass a throttled path.
        connection.settimeout(None)
        threads = [threading.Thread(target=repeat, args=[action], daemon=True)
                   for action in (lambda: connection.sendall(bytes(65_536)), lambda: connection.recv(1 << 20))]
        for thread in threads:
            thread.start()
        yield
        assert ends == [], "the connection has broken"
        connection.shutdown(socket.SHUT_RDWR)


def wait_for_address(world, name, other, address, words):
    def is_chosen():
        row = world.paths(name).get(other, {})
        return row.get("address") == address and words in row["choice"]

    wait_for(f"{name} sends to {address}, because {words}", is_chosen)


def test_the_faster_network_wins_and_then_the_servers(world):
    def row_unless_at(address):
        row = world.paths("w1")["w2"]
        return row.get("address") != address and row

    set_up(world)
    devices = {W2: "eth0", W2_SECOND: "storage"}
    with transfer_from("w1", world.node("w2")) as transfer:
        wait_for("both links are up", lambda: all(run("w1", f"ss -Htn state established dst {address}") for address in devices))
        transfer.progress()
        slow = wait_for("a link is chosen", lambda: world.paths("w1")["w2"].get("address"))
    (fast,) = set(devices) - {slow}
    throttle("w1", devices[slow], slow, rate="1mbit", queue="128k")
    with flood("w1", world.node("w2")):
        row = wait_for("the throttled link is left", lambda: row_unless_at(slow))
        # The other link's first round trip may decide before a trial does.
        assert re.search("is (faster|slower): |has stalled|shortest round trip", row.get("choice") or row["reason"]), row
        wait_for_address(world, "w1", "w2", fast, "")
        assert f"(direct, at {fast}: " in world.type("w1", "ping", "w2").stdout
        run("w1", f"tc qdisc del dev {devices[slow]} root")
        for address in slow, fast:
            throttle("w1", devices[address], address)
        # Each of the two links may time out, return and be tried again before the servers are.
        wait_for("the servers have won", lambda: "slower" in world.paths("w1")["w2"].get("reason", "")
                 and world["w1"].admin.counter('gotunnel_paths{state="slower"}') == 1, timeout=3 * TIMEOUT)
    # What the flood has left in the queues would block the links for as long as they are throttled.
    run("w1", "tc qdisc del dev eth0 root", "tc qdisc del dev storage root")
    world.children.kill("c1")
    world.wait_until_connected("w1", "w2")


def test_the_operator_prefers_and_avoids_networks(world):
    set_up(world)
    with transfer_from("w1", world.node("w2")) as transfer:
        world.set_settings("kubernetes: {prefer_networks: [192.168.7.0/24]}")
        wait_for_address(world, "w1", "w2", W2_SECOND, "prefer_networks")
        assert f"at {W2_SECOND}: it is in prefer_networks" in world.must("w1", "routes")

        # One worker's own list goes first, and the other follows it.
        world["w2"].drop_in("kubernetes: {prefer_networks: [192.168.1.0/24], avoid_networks: [192.168.7.0/24]}")
        world.upgrade("w2")
        wait_for_address(world, "w1", "w2", W2, "prefer_networks")
        transfer.progress()

        world.set_settings("kubernetes: {avoid_networks: [192.168.0.0/16]}")
        wait_for("w1 has no link", lambda: "avoid_networks" in world.paths("w1")["w2"].get("reason", ""))
        transfer.progress()


def test_two_subnets_of_a_site_link_before_they_lose_the_uplink(world):
    world.host("c1", C1)
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2="10.7.0.12")
    world.init("c1")
    world.join("w1")
    world.join("w2")
    world.wait_until_direct("w1", "w2")
    with world.cut("router"):
        world.wait_for_links("w1", 0)
        world.wait_until_connected("w1", "w2")


def test_a_link_to_port_443_takes_no_other_connection_out_of_the_tunnel(world):
    world.site("office", C1, c1="10.0.0.11")
    run("office", "nft add rule ip nat in iif eth0 tcp dport 17000 dnat to 10.0.0.11")
    world.host("w1", "192.0.2.7")
    world.site("router", "198.51.100.11", w2="192.168.1.12")
    world.start_kubernetes("c1")
    world.machine("c1", "server").set_up("init", "--kubeconfig", world.directory / "admin.yaml", "--advertise", C1, "--yes")
    world.set_settings("kubernetes: {allow_ports: [443]}")
    serve("c1", 443)
    world.join("w1", "--dial", "192.0.2.7:443")
    world.join("w2")
    with transfer_from("w2", world.node("w1")):
        world.wait_until_direct("w1", "w2")
    assert ask("w2", "10.0.0.11", 443) == f"c1 {world.node('w2')}"


@pytest.mark.long
@pytest.mark.parametrize("slow", ["w1", "w2"])
def test_an_idle_link_has_the_slower_ends_heartbeat_and_no_probe(world, slow):
    """w1 dials first."""
    set_up(world)
    world[slow].drop_in("heartbeat_interval: 1m, heartbeat_timeout: 4m")
    world.upgrade(slow)
    world.wait_until_direct("w1", "w2")
    fast = "w2" if slow == "w1" else "w1"
    # Two heartbeats of the other worker with its server take longer than one interval of the default.
    heartbeats = count_packets(fast, "output", "tcp dport 17000 tcp flags & psh != 0")
    wait_for("the link has settled", lambda: heartbeats() > 0)
    direct = [count_packets(fast, "output", f"tcp {end} {PORT}") for end in ("sport", "dport")]
    wait_for("two more heartbeats", lambda: heartbeats() > 2)
    assert [count() for count in direct] == [0, 0]
