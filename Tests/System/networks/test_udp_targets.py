"""UDP targets that send bursts, stop, listen only on IPv6, stay silent, or want the caller's address."""

import signal
import socket
import time
from contextlib import ExitStack
from pathlib import Path

import pytest
from tunnelkit.admin import output_of
from tunnelkit.commands import TIMEOUT
from tunnelkit.network import LOOPBACK

from .fronts import CLIENT, SERVERS, dialling

pytestmark = [pytest.mark.root, pytest.mark.needs("openssl", "ip", "ss")]

SERVER = dialling(f"{SERVERS['c1']}:17000")
TARGET, FORWARD, MAPPED = 5300, 5353, 20053
SERVICE_FORWARD = f'{{listen: "{LOOPBACK}:{FORWARD}", service: u, protocol: udp}}'


@pytest.fixture
def udp(site):
    """Makes sockets in the site's network: a target's if given a port, else a caller's."""
    with ExitStack() as sockets:
        def make(port=0, host=LOOPBACK):
            made = sockets.enter_context(socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET, socket.SOCK_DGRAM))
            made.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 << 20)
            made.settimeout(TIMEOUT)
            made.bind((host, port))
            return made

        yield make


def expose(site, keys="", host=LOOPBACK, servers=1):
    """Returns the mapped port of the last server. With two, that one has to relay."""
    site.start_servers(count=servers)
    site.start_client(f'{SERVER}  links: 1\n  exposures: [{{name: u, target: "{host}:{TARGET}", remote_port: {MAPPED}, '
                      f"protocol: udp, {keys}}}]\n")
    site.wait("the port is mapped", lambda: len(output_of(["ss", "-Hlun", f"sport = :{MAPPED}"]).splitlines()) == servers)
    return SERVERS[f"c{servers}"], MAPPED


def offer(site, keys):
    """Returns the forward to a service with these keys."""
    site.start_servers(services=f"u: {{protocol: udp, {keys}}}")
    site.start_client(SERVER, forwards=SERVICE_FORWARD)
    site.connect().close()
    return LOOPBACK, FORWARD


def has_flow():
    return bool(output_of(["ss", "-Hun", f"dport = :{TARGET}"]))


def test_burst_from_a_target(site, udp):
    if int(Path("/proc/sys/net/core/rmem_max").read_text()) < 1 << 20:
        pytest.skip("needs net.core.rmem_max of 1 MiB")
    target, caller = udp(TARGET), udp()
    caller.sendto(b"play", expose(site))
    target.connect(target.recvfrom(99)[1])
    site.children.process(CLIENT).send_signal(signal.SIGSTOP)
    for number in range(200):
        target.send(bytes([number]) * 1316)
    site.children.process(CLIENT).send_signal(signal.SIGCONT)
    assert [caller.recv(2000)[0] for _ in range(200)] == list(range(200))


def test_name_whose_target_listens_only_on_ipv6(site, udp):
    with (site.directory / "hosts").open("a") as hosts:
        hosts.write(f"{LOOPBACK} both.example.org\n::1 both.example.org\n")
    target, caller = udp(TARGET, "::1"), udp()
    caller.sendto(b"query", expose(site, host="both.example.org"))
    query, source = target.recvfrom(99)
    target.sendto(b"answer", source)
    assert (query, caller.recv(99)) == (b"query", b"answer")


def test_closed_port_marks_a_target_down_until_it_is_back(site, udp):
    first = udp(TARGET)
    forward = offer(site, f'targets: ["{LOOPBACK}:{TARGET}", "{LOOPBACK}:{TARGET + 1}"]')
    site.wait("the target is down", lambda: udp().sendto(b"early", forward) and "port unreachable" in site.log("c1"))
    for _ in range(10):
        udp().sendto(b"late", forward)
        while first.recv(99) != b"late":
            pass
    time.sleep(4)
    assert "service target is healthy" not in site.log("c1"), "a probe of the closed port passed"
    second = udp(TARGET + 1)
    site.wait_for_log("c1", "service target is healthy")
    for _ in range(2):
        udp().sendto(b"again", forward)
    assert [second.recv(99), second.recv(99)] == [b"", b"again"]


@pytest.mark.parametrize("kind", ["exposure", "service"])
def test_short_idle_timeout(site, udp, kind):
    target = udp(TARGET)
    keys = "idle_timeout: 1s"
    udp().sendto(b"x", expose(site, keys) if kind == "exposure" else offer(site, f'targets: ["{LOOPBACK}:{TARGET}"], {keys}'))
    target.recv(99)
    assert has_flow()
    site.wait("the flow ends", lambda: not has_flow())


def test_long_idle_timeout_holds_across_a_relay(site, udp):
    target, caller = udp(TARGET), udp()
    address = expose(site, "idle_timeout: 10m", servers=2)
    caller.sendto(b"subscribe", address)
    source = target.recvfrom(99)[1]
    time.sleep(125)
    target.sendto(b"event", source)
    assert caller.recv(99) == b"event"


@pytest.mark.parametrize("kind", ["exposure", "service"])
def test_every_datagram_has_a_proxy_header(site, udp, kind):
    target, caller = udp(TARGET), udp()
    keys = "proxy_protocol: v2"
    address = expose(site, keys) if kind == "exposure" else offer(site, f'targets: ["{LOOPBACK}:{TARGET}"], {keys}')
    header = (b"\r\n\r\n\0\r\nQUIT\n\x21\x12\0\x0c" + socket.inet_aton(LOOPBACK) + socket.inet_aton(address[0])
              + caller.getsockname()[1].to_bytes(2) + address[1].to_bytes(2))
    for payload in (b"one", b"two"):
        caller.sendto(payload, address)
        datagram, source = target.recvfrom(99)
        assert datagram == header + payload
    target.sendto(b"answer", source)
    assert caller.recv(99) == b"answer"
