"""New connections beside a bulk transfer on a slow line, where the queue forms inside Squid or nginx."""

import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from tunnelkit.commands import TIMEOUT, run
from tunnelkit.network import LOOPBACK

from .fronts import CLIENT, FORWARD_PORT, FRONT, SERVERS, URL, dialling, example

pytestmark = [pytest.mark.root, pytest.mark.needs("squid", "nginx", "openssl", "ip", "tc")]

BULK_PORT = 8081
BYTES_PER_SECOND = 125_000
REQUIRED_SECONDS = 3
"""A kubelet that waits much longer for each connection misses its lease."""


def throttle(match):
    """Gives the packets that a u32 filter matches a line of 1 Mbit/s with a queue of 200 ms."""
    run("ip", "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1")
    for command in ["qdisc add dev lo root handle 1: htb",
                    f"class add dev lo parent 1: classid 1:1 htb rate {BYTES_PER_SECOND}bps",
                    f"qdisc add dev lo parent 1:1 bfifo limit {BYTES_PER_SECOND // 5}",
                    f"filter add dev lo parent 1: protocol ip u32 match ip {match} 0xffff flowid 1:1"]:
        run("tc", *command.split())


def seconds_to_answer(site):
    began = time.monotonic()
    with socket.create_connection((LOOPBACK, FORWARD_PORT), timeout=TIMEOUT) as connection, connection.makefile("rb") as reader:
        connection.sendall(b"x")
        assert reader.read(len(site.echo.name) + 1).endswith(b"x")
    return time.monotonic() - began


@pytest.mark.parametrize("direction", ["upload", "download"])
@pytest.mark.parametrize("middle", ["squid", "nginx"])
def test_new_connections_beside_bulk(site, report, middle, direction):
    """The slow leg is the one after the middle, so the sender's own socket never fills."""
    store = socket.create_server((LOOPBACK, 0))
    site.start_servers(services=f'store: {{targets: ["{LOOPBACK}:{store.getsockname()[1]}"]}}')
    if middle == "squid":
        site.start_squid(f"http_port {FRONT}:3128\nhttp_access allow all")
        keys, port = dialling(f"{SERVERS['c1']}:17000") + f"  proxy: {FRONT}:3128\n", 3128
    else:
        site.start_nginx(example("websocket"))
        keys, port = dialling(URL), 443
    throttle("dport 17000" if direction == "upload" else f"sport {port}")
    site.start_client(keys, forwards=f'{{listen: "{LOOPBACK}:{BULK_PORT}", service: store}}')
    site.wait("the client is ready", site.admin(CLIENT).is_ready)
    received = []

    def send(connection):
        with suppress(OSError):
            while True:
                connection.sendall(bytes(65_536))

    def receive(connection):
        with suppress(OSError):
            while data := connection.recv(65_536):
                received.append(len(data))

    with store, socket.create_connection((LOOPBACK, BULK_PORT)) as near, store.accept()[0] as far:
        for function, end in zip((send, receive), (near, far) if direction == "upload" else (far, near), strict=True):
            threading.Thread(target=function, args=(end,), daemon=True).start()
        with ThreadPoolExecutor(25) as pool:
            probes = [time.sleep(1) or pool.submit(seconds_to_answer, site) for _ in range(25)]
            share = sum(received) / 25 / BYTES_PER_SECOND
        slowest = max(probe.result() for probe in probes)
    report(f"slowest new connection {slowest:.2f} s, bulk at {share:.0%} of the line")
    assert slowest < REQUIRED_SECONDS
    assert share > 0.5, "the bulk transfer was starved"
