"""The apiserver's CONNECT requests, on the Unix socket and with mutual TLS."""

import random
import select
import socket
import ssl
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

import pytest
from tunnelkit.commands import TIMEOUT, wait_for
from tunnelkit.kubeapi import request_egress
from tunnelkit.network import LOOPBACK
from tunnelkit.traffic import assert_same_bytes

from .installation import CONTROLLER, EGRESS_PORT, POD

pytestmark = pytest.mark.root


def test_tunnelled_node_is_reached_through_its_client(site):
    site.egress("w1:10250").assert_reaches("kubelet")


def test_other_node_is_dialled_directly(site):
    site.egress("c1:10250").assert_reaches("outside")


def test_offline_node_gets_503_also_from_a_new_server(site):
    # After the last command, the socket starts the server.
    for command in ("stop gotunnel-client", "restart gotunnel-server", "stop gotunnel-server"):
        site.run(f"systemctl {command}")
        # Until the view is loaded, everything gets 503.
        site.wait_for_status("c1:10250", 200)
        assert site.egress_status("w1:10250").startswith("503 Node w1 is offline"), f"after {command}"


def connect_with_tls(site, certificate):
    context = ssl.create_default_context(cafile=site.certificates / "ca.crt")
    if certificate:
        context.load_cert_chain(site.certificates / f"{certificate}.crt", site.certificates / "client.key")
    with site.sandbox.network():
        connection = socket.create_connection((LOOPBACK, EGRESS_PORT), TIMEOUT)
    return context.wrap_socket(connection, server_hostname=LOOPBACK, suppress_ragged_eofs=False)


def send_end(connection):
    if not isinstance(connection, ssl.SSLSocket):
        connection.shutdown(socket.SHUT_WR)
        return
    # unwrap sends close_notify. Without blocking it does not wait for the peer's, and the connection can still be read.
    select.select([], [connection], [], TIMEOUT)
    connection.setblocking(False)
    with suppress(ssl.SSLWantReadError):
        connection.unwrap()
    connection.settimeout(TIMEOUT)


def read_to_end(connection):
    data = bytearray()
    with suppress(ssl.SSLZeroReturnError):
        while piece := connection.recv(65_536):
            data += piece
    return bytes(data)


def transfer(sender, receiver):
    data = random.randbytes(4 << 20)
    with ThreadPoolExecutor(1) as pool:
        reading = pool.submit(read_to_end, receiver)
        sender.sendall(data)
        send_end(sender)
        assert_same_bytes(reading.result(), data)


@pytest.mark.parametrize("closes_first", ["caller", "callee"])
@pytest.mark.parametrize(("network", "address"), [(None, CONTROLLER), ("pod", POD)], ids=["direct", "tunnelled"])
def test_tls_carries_data_and_half_closes(site, network, address, closes_first):
    """One end sends and closes its half; the other answers only when it has seen that end."""
    with site.sandbox.network(network):
        listener = socket.create_server((address, 0))
    listener.settimeout(TIMEOUT)
    with listener, connect_with_tls(site, "apiserver") as caller:
        assert request_egress(caller, f"{address}:{listener.getsockname()[1]}") == "200 OK"
        with listener.accept()[0] as callee:
            callee.settimeout(TIMEOUT)
            first, second = (caller, callee) if closes_first == "caller" else (callee, caller)
            transfer(first, second)
            transfer(second, first)


def refusal(site, certificate):
    """The answer, or "" if the handshake fails. The server has to count the request."""
    def requests():
        return site.admin("server").counter("gotunnel_egress_requests_total")

    before, answer = requests(), ""
    # In TLS 1.3 the client learns of a refusal only when it reads, by an alert or by the reset that follows.
    with suppress(ssl.SSLError, ConnectionError), connect_with_tls(site, certificate) as connection:
        answer = request_egress(connection, "c1:10250")
    wait_for("the server counts the refusal", lambda: requests() > before)
    return answer


@pytest.mark.parametrize("certificate", [None, "foreign"])
def test_tls_handshake_needs_a_certificate_from_the_ca(site, certificate):
    assert refusal(site, certificate) == ""


def test_tls_refuses_a_name_that_is_not_in_client_names(site):
    answer = refusal(site, "kubelet")
    assert answer.startswith("403")
    assert "system:node:w1 is not in" in answer
