"""The limit on a source's handshakes counts the true source, not the front or the forwarding server."""

import socket
import ssl
from contextlib import ExitStack, suppress
from functools import reduce

import pytest
from tunnelkit.commands import TIMEOUT

from .fronts import FRONT, FRONT_NAME, SERVERS, WEBSITE, WORKER, example

pytestmark = [pytest.mark.root, pytest.mark.needs("haproxy", "openssl", "ip")]


def client_hello(meant_for):
    """With the hint of docs/development/protocol.md, in which a server is the FNV-1a hash of its name."""
    digest = reduce(lambda value, byte: (value ^ byte) * 0x100000001B3 % 2**64, meant_for.encode(), 0xCBF29CE484222325)
    outgoing, context = ssl.MemoryBIO(), ssl.create_default_context()
    context.set_alpn_protocols(["gotunnel/1", f"gotunnel-hint/0/{digest:x}"])
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname=FRONT_NAME).do_handshake()
    return outgoing.read()


def assert_limit_by_source(site, server, first, then):
    """One source fills its share of `server` with stalled handshakes at `first`. At `then` it waits, and another does not."""
    with ExitStack() as stack:
        def hello(source, address):
            connection = stack.enter_context(socket.create_connection(address, TIMEOUT, (source, 0)))
            connection.sendall(client_hello(server))
            return connection

        for connection in [hello(WEBSITE, first) for _ in range(64)]:
            assert connection.recv(1), "no ServerHello within the source's share"
        waiting = hello(WEBSITE, then)
        assert hello(WORKER, then).recv(1), "no ServerHello for another source"
        waiting.setblocking(False)
        try:
            waiting.recv(1)
            assert "not authenticated within" in site.log(server), "a source had more than its share of handshakes"
        except BlockingIOError:
            connection.close()
            waiting.settimeout(TIMEOUT)
            assert waiting.recv(1), "the waiting connection did not get the free slot"


def test_handshake_limit_follows_the_source(site):
    site.start_servers(example("proxy protocol server"))
    site.start_haproxy(example("proxy protocol"), 17443)
    assert_limit_by_source(site, "c1", (FRONT, 17443), (FRONT, 17443))


def test_handshake_limit_follows_a_forwarded_link(site):
    site.start_servers(count=2)
    site.wait("the servers have a leader", lambda: all(site.get(name, "/v1/status")["leader"] for name in ("c1", "c2")))
    assert_limit_by_source(site, "c2", (SERVERS["c2"], 17000), (SERVERS["c1"], 17000))
