"""HAProxy as balancer, SNI router and PROXY sender, and fronts that end TLS."""

import re
import ssl

import pytest
from tunnelkit.commands import TIMEOUT

from .fronts import (
    CLIENT,
    FRONT,
    FRONT_INSIDE,
    FRONT_NAME,
    SERVERS,
    WEBSITE,
    WORKER,
    assert_refusal,
    assert_source,
    dialling,
    example,
)

pytestmark = [pytest.mark.root, pytest.mark.needs("haproxy", "nginx", "openssl", "ip")]


def test_balancer_is_restarted_under_traffic(site):
    site.start_servers(example("balancer server"), count=3)
    site.start_haproxy(example("balancer"), 17443)
    site.start_client(example("balancer client"))
    site.wait("the client has links to two servers",
              lambda: sum(site.get(name, "/v1/status")["sessions"]["linked"] for name in SERVERS) == 2)
    with site.traffic() as transfer:
        # A new HAProxy starts its round robin again. In this order, the first resume reaches a server without a session.
        site.children.kill("haproxy")
        site.start_haproxy(re.sub(r"(?s)( +server c1 .*)( {4}server c3 .*\n)", r"\2\1", example("balancer")), 17443)
        transfer.progress()


def test_sni_router(site):
    site.start_servers()
    site.start_front("website", ["openssl", "s_server", "-www", "-accept", f"{WEBSITE}:4443", "-cert", site.certificate,
                                 "-key", site.key], 4443)
    # On one machine, the website cannot have the router's port. Without the second rule, only the dialled name can match.
    router = example("sni").replace(f"{WEBSITE}:443", f"{WEBSITE}:4443")
    site.start_haproxy(re.sub(r".*-m end.*\n", "", router), 443)
    site.start_client(example("sni client"))
    site.connect().close()
    assert ssl.get_server_certificate(("other.example.org", 443), timeout=TIMEOUT) == site.certificate.read_text(), (
        "another name does not lead to the website")
    site.children.stop("haproxy")
    site.start_haproxy(router, 443)
    site.start_client(dialling(f"{FRONT}:443"), "by-address")
    assert_source(site, FRONT_INSIDE, "by-address")


def test_proxy_protocol_gives_the_source(site):
    site.start_servers(example("proxy protocol server"))
    for option in ("send-proxy-v2", "send-proxy"):
        site.start_haproxy(example("proxy protocol").replace("send-proxy-v2", option), 17443)
        site.start_client(dialling(f"{FRONT_NAME}:17443"))
        site.connect().close()
        assert_source(site, WORKER)
        site.children.stop_together([CLIENT, "haproxy"])
    site.start_client(dialling(f"{SERVERS['c1']}:17000"))
    assert_source(site, FRONT_INSIDE)


def test_proxy_protocol_needs_a_listed_front(site):
    site.start_servers()
    site.start_haproxy(example("proxy protocol"), 17443)
    site.start_client(dialling(f"{FRONT_NAME}:17443"))
    site.wait_for_log("c1", "not in server.proxy_protocol_from")
    assert not site.admin(CLIENT).is_ready(), "the client has a link"
    configuration = site.machine("c1").configuration
    configuration.write_text(configuration.read_text().replace("server:\n", example("proxy protocol server")))
    site.ctl("reload", "--socket", site.admin("c1").path)
    assert_source(site, WORKER)


@pytest.mark.parametrize(("bind", "server", "reason"), [
    pytest.param("alpn gotunnel/1", "ssl verify none alpn gotunnel/1", "a front or proxy ends TLS and re-encrypts it", id="alpn"),
    pytest.param("alpn gotunnel/1", "ssl verify none", "if a front ends TLS", id="alpn-to-tls"),
    pytest.param("alpn gotunnel/1", "", "if a front ends TLS", id="alpn-to-plain"),
    pytest.param("", "ssl verify none", "if a front ends TLS", id="to-tls"),
    pytest.param("", "", "Its certificate is issued by", id="to-plain"),
])
def test_haproxy_that_ends_tls_is_named_as_the_cause(site, bind, server, reason):
    site.start_servers()
    (pem := site.directory / "front.pem").write_text(site.certificate.read_text() + site.key.read_text())
    front = example("proxy protocol").replace(":17443", f":17443 ssl crt {pem} {bind}").replace("send-proxy-v2", server)
    site.start_haproxy(front, 17443)
    assert_refusal(site, f"{FRONT_NAME}:17443", reason)


def test_nginx_that_ends_tls_is_named_as_the_cause(site):
    site.start_servers()
    site.start_nginx(example("websocket"))
    assert_refusal(site, f"{FRONT_NAME}:443", "if a front ends TLS")
