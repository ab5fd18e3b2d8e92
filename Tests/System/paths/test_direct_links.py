"""Neighbours, and who else gets a direct link."""

import json
import socket
import ssl
import struct
from contextlib import suppress

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import SSH_PORT, TRANSFER_PORT, ask, connect, run, serve, transfer_from
from tunnelkit.namespaces import network_namespace
from tunnelkit.world import PORT

from support.doctor import doctor

pytestmark = pytest.mark.root
SERVERS = ("c1", "c2", "c3")
W2 = "192.168.1.12"


def set_up(world, servers=SERVERS[:1]):
    for number, name in enumerate(servers, start=11):
        world.host(name, f"203.0.113.{number}")
    world.site("router", "198.51.100.11", w1="192.168.1.11", w2=W2)
    world.init(*servers)
    for name in "w1", "w2":
        world.join(name)
    # Before they have sent each other anything.
    world.wait_until_direct("w1", "w2")


def reason(world, name, other):
    return world.paths(name).get(other, {}).get("reason", "")


def test_a_transfer_survives_a_cut_an_upgrade_and_the_loss_of_all_servers(world, report):
    set_up(world, SERVERS)
    pauses = {}
    with transfer_from("w1", world.node("w2")) as transfer:
        with world.cut("w1", W2):
            wait_for("the link has timed out", lambda: not world.is_direct("w1", "w2"))
            pauses["cut"] = transfer.progress()
        world.wait_until_direct("w1", "w2")
        pauses["restored"] = transfer.progress()
        world.upgrade("w2")
        world.wait_until_direct("w1", "w2")
        pauses["upgrade"] = transfer.progress()
        for name in SERVERS:
            world.children.kill(name)
        world.wait_for_links("w1", 0)
        pauses["servers killed"] = transfer.progress()
        world.upgrade("w1")
        pauses["upgrade without servers"] = transfer.progress()
        for name in SERVERS:
            world[name].start()
        for name in "w1", "w2":
            world.wait_for_links(name, 3)
        pauses["servers back"] = transfer.progress()
    report("longest pause: " + ", ".join(f"{fault} {seconds:.2f} s" for fault, seconds in pauses.items()))


def test_a_worker_that_starts_with_a_new_address_finds_its_neighbour_without_a_server(world):
    set_up(world)
    world.children.kill("c1")
    world["w2"].stop()
    # As after a reboot with another DHCP lease.
    run("w2", "ip link delete gotunnel0", "nft flush ruleset", "ip address flush dev eth0",
        "ip address add 192.168.1.22/24 dev eth0", "ip route add default via 192.168.1.1")
    world["w2"].start()
    world.wait_until_direct("w1", "w2")
    world.wait_until_connected("w1", "w2")


def test_a_revoked_worker_loses_its_link_although_it_and_one_server_have_not_heard(world):
    set_up(world, SERVERS)
    world.wait_for_links("w1", 3)
    addresses = {name: world.node(name) for name in ("w1", "w2")}
    with world.cut("w2", "203.0.113.0/24"), world.cut("c3", "203.0.113.0/24"):
        wait_for("c1 has revoked it", lambda: world.type("c1", "revoke", "w2").returncode == 0)
        wait_for("w1 has closed the link", lambda: not world.is_direct("w2", "w1"))
        wait_for("w1 refuses the old key", lambda: "has no introduction" in reason(world, "w2", "w1"))
        assert ask("w2", addresses["w1"], TRANSFER_PORT, timeout=1) == "TimeoutError"


@pytest.mark.long
def test_a_new_token_gets_a_new_key(world):
    def stored():
        return json.loads((world["w1"].state / "direct-links.json").read_text())["introductions"]

    set_up(world)
    world.upgrade("w1")
    before = stored()
    with transfer_from("w1", world.node("w2")) as transfer:
        world["w2"].ctl("join", world["c1"].invite("w2", "--replace"), "--name", "w2")
        wait_for("w1 has the new key", lambda: stored() != before)
        world.wait_until_direct("w1", "w2")
        transfer.progress()


def read_all(connection):
    received = b""
    with connection, suppress(ConnectionError, ssl.SSLError):
        while data := connection.recv(4_096):
            received += data
    return received


def test_strangers_forged_sources_and_another_site_get_nothing(world):
    set_up(world)
    world.host("stranger", "192.168.1.66", "router")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols(["gotunnel/1"])
    with context.wrap_socket(connect("stranger", W2, PORT)) as secured:
        hello = secured.recv(4_096)
    assert b"\x06worker" in hello
    assert b"gotunnel/" not in hello
    caller = connect("stranger", W2, PORT)
    caller.sendall(b"gotunnel-reverse/1" + bytes(32) + b"\x02c1")
    assert len(caller.recv(100)) == 32
    caller.sendall(b"\x01" + bytes(16))
    assert read_all(caller) == b""

    # The filter applies, and would admit anything from a controller's address.
    serve("w2", SSH_PORT)
    assert ask("w1", world.node("w2"), SSH_PORT) == "ConnectionRefusedError"
    ends = socket.inet_aton(world.node("c1")) + socket.inet_aton(world.node("w2"))
    with network_namespace("w1"), socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as raw:
        def is_dropped():
            raw.sendto(struct.pack("!HHIBBH", 0x4500, 28, 0, 64, 17, 0) + ends + bytes(8), ("gotunnel0", 0x0800))
            return world["w2"].admin.counter('gotunnel_packets_dropped_total{reason="forbidden"}')

        wait_for("w2 drops the forged packet", is_dropped)

    # w3 has the LAN address of w2, so w1 dials w2 in its place.
    refused = world["w2"].admin.counter('gotunnel_handshake_failures_total{reason="authentication"}')
    world.site("far", "192.0.2.11", w3=W2)
    world.join("w3")
    world.wait_until_connected("w1", "w3")
    wait_for("w1 has tried", lambda: f"{W2}:{PORT}: another machine answers" in reason(world, "w1", "w3"))
    assert world.reaches("w1", "w3")
    assert world.is_direct("w1", "w2")
    assert "w1 > c1 > w3: " in (relayed := world.type("w1", "ping", "w3").stdout)
    assert f"(relayed by a controller; not direct: {W2}:{PORT}: another machine answers" in relayed
    assert f"(direct, at {W2}: it is on the same LAN)" in world.type("w1", "ping", "w2").stdout
    assert world["w2"].admin.counter('gotunnel_handshake_failures_total{reason="authentication"}') == refused
    assert "wrong or unknown token" not in world.children.log_path("w2").read_text()
    assert "no Node named w9" in world.type("w1", "ping", "w9").stderr
    assert world["w1"].admin.counter('gotunnel_paths{state="direct"}') == 1
    assert world["w1"].admin.counter('gotunnel_paths{state="unreachable"}') == 1
    assert [line.partition(f": {W2}")[0] for line in doctor(world["w1"], "paths")] == [
        "ok : direct: w2; ", "ok w3: through the servers"]
    page = world["c1"].admin.get_json("/v1/routes?filter=client%3Dw1")
    assert [(row["destination"], row["via"]) for row in page] == [("w1 > w2", "direct"), ("w1 > w3", "servers")]


@pytest.mark.long
def test_the_cluster_and_each_worker_can_turn_them_off(world):
    set_up(world)
    with transfer_from("w1", world.node("w2")) as transfer:
        world.set_settings("kubernetes: {direct_links: false}")
        wait_for("no worker listens", lambda: not world.listens("w1") and not world.listens("w2"))
        wait_for("the keys are gone", lambda: not (world["w1"].state / "direct-links.json").exists())
        assert "not direct: direct_links is off" in world.type("w1", "ping", "w2").stdout
        transfer.progress()

        # Another program got to the port first, so only w2 can dial.
        with network_namespace("w2"):
            other = socket.create_server(("", PORT))
        with other:
            world.set_settings("kubernetes: {direct_links: true}")
            world.wait_until_direct("w1", "w2")
            assert any(line.startswith("warning client.listen: cannot listen") for line in doctor(world["w2"], "paths"))
        wait_for("w2 has the port", lambda: world.listens("w2"))

        text = world["w2"].configuration.read_text()
        world["w2"].configuration.write_text(text.replace("node_network: true", "node_network: true, direct_links: false"))
        world.upgrade("w2")
        wait_for("w1 knows", lambda: "has direct_links: false" in reason(world, "w1", "w2"))
        wait_for("w2 has closed the inherited port", lambda: not world.listens("w2"))
        transfer.progress()
