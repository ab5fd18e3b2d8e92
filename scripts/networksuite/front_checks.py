"""HAProxy as balancer, SNI router and PROXY sender, nginx as a WebSocket front, and fronts that end TLS without it."""

import json
import re
import shlex
import socket
import ssl
import subprocess
from contextlib import ExitStack, suppress
from functools import reduce

from tunnelkit.admin import AdminSocket
from tunnelkit.mixed import TIMEOUT

from .site import CLIENT, FRONT, FRONT_INSIDE, FRONT_NAME, SERVERS, WEBSITE, WORKER, Site, example, expect

URL = f"wss://{FRONT_NAME}/gotunnel"


def dialling(address: str) -> str:
    return f'client:\n  server_addrs: ["{address}"]\n'


def expect_source(site: Site, address: str, name: str = CLIENT) -> None:
    site.wait(f"{name} is ready", site.admin(name).is_ready)
    seen = next(row["addr"] for row in site.get("c1", "/v1/clients") if row["name"] == name)
    expect(seen.startswith(f"{address}:"), f"the server sees {name} at {seen}, not at {address}")


def expect_refusal(site: Site, address: str, reason: str, **environment: str) -> None:
    site.start_client(dialling(address), **environment)
    site.wait_for_log(CLIENT, reason)
    expect("wrong token" not in site.log(CLIENT) and "unknown token" not in site.log("c1"), "the token is blamed")
    site.children.stop(CLIENT)


def balancer(site: Site) -> None:
    site.start_servers(example("balancer server"), count=3)
    site.start_haproxy(example("balancer"), 17443)
    site.start_client(example("balancer client"))
    site.wait("the client has links to two servers",
              lambda: sum(site.get(name, "/v1/status")["sessions"]["linked"] for name in SERVERS) == 2)
    with site.traffic() as progress:
        # A new HAProxy starts its round robin again. In this order, the first resume reaches a server without a session.
        site.children.kill("haproxy")
        site.start_haproxy(re.sub(r"(?s)( +server c1 .*)( {4}server c3 .*\n)", r"\2\1", example("balancer")), 17443)
        progress()


def sni_router(site: Site) -> None:
    site.start_servers()
    site.start_front("website", ["openssl", "s_server", "-www", "-accept", f"{WEBSITE}:4443", "-cert", site.certificate,
                                 "-key", site.key], 4443)
    # On one machine, the website cannot have the router's port. Without the second rule, only the dialled name can match.
    router = example("sni").replace(f"{WEBSITE}:443", f"{WEBSITE}:4443")
    site.start_haproxy(re.sub(r".*-m end.*\n", "", router), 443)
    site.start_client(example("sni client"))
    site.connect().close()
    expect(ssl.get_server_certificate(("other.example.org", 443), timeout=TIMEOUT) == site.certificate.read_text(),
           "another name does not lead to the website")
    site.children.stop("haproxy")
    site.start_haproxy(router, 443)
    site.start_client(dialling(f"{FRONT}:443"), "by-address")
    expect_source(site, FRONT_INSIDE, "by-address")


def proxy_protocol(site: Site) -> None:
    site.start_servers(example("proxy protocol server"))
    for option in ("send-proxy-v2", "send-proxy"):
        site.start_haproxy(example("proxy protocol").replace("send-proxy-v2", option), 17443)
        site.start_client(dialling(f"{FRONT_NAME}:17443"))
        site.connect().close()
        expect_source(site, WORKER)
        site.children.stop_together([CLIENT, "haproxy"])
    site.start_client(dialling(f"{SERVERS['c1']}:17000"))
    expect_source(site, FRONT_INSIDE)


def proxy_protocol_needs_a_listed_front(site: Site) -> None:
    site.start_servers()
    site.start_haproxy(example("proxy protocol"), 17443)
    site.start_client(dialling(f"{FRONT_NAME}:17443"))
    site.wait_for_log("c1", "not in server.proxy_protocol_from")
    expect(not site.admin(CLIENT).is_ready(), "the client has a link")
    configuration = site.directory / "c1.yaml"
    configuration.write_text(configuration.read_text().replace("server:\n", example("proxy protocol server")))
    site.ctl("reload", "--socket", site.admin("c1").path)
    expect_source(site, WORKER)


def client_hello(meant_for: str) -> bytes:
    """With the hint of docs/protocol.md, in which a server is the FNV-1a hash of its name."""
    digest = reduce(lambda value, byte: (value ^ byte) * 0x100000001B3 % 2**64, meant_for.encode(), 0xCBF29CE484222325)
    outgoing, context = ssl.MemoryBIO(), ssl.create_default_context()
    context.set_alpn_protocols(["gotunnel/1", f"gotunnel-hint/0/{digest:x}"])
    with suppress(ssl.SSLWantReadError):
        context.wrap_bio(ssl.MemoryBIO(), outgoing, server_hostname=FRONT_NAME).do_handshake()
    return outgoing.read()


def expect_limit_by_source(site: Site, server: str, first: tuple[str, int], then: tuple[str, int]) -> None:
    """One source fills its share of `server` with stalled handshakes at `first`. At `then` it waits, and another does not."""
    with ExitStack() as stack:
        def hello(source: str, address: tuple[str, int]) -> socket.socket:
            connection = stack.enter_context(socket.create_connection(address, TIMEOUT, (source, 0)))
            connection.sendall(client_hello(server))
            return connection

        for connection in [hello(WEBSITE, first) for _ in range(64)]:
            expect(connection.recv(1), "no ServerHello within the source's share")
        waiting = hello(WEBSITE, then)
        expect(hello(WORKER, then).recv(1), "no ServerHello for another source")
        waiting.setblocking(False)
        try:
            waiting.recv(1)
            expect("not authenticated within" in site.log(server), "a source had more than its share of handshakes")
        except BlockingIOError:
            connection.close()
            waiting.settimeout(TIMEOUT)
            expect(waiting.recv(1), "the waiting connection did not get the free slot")


def handshake_limit_follows_the_source(site: Site) -> None:
    site.start_servers(example("proxy protocol server"))
    site.start_haproxy(example("proxy protocol"), 17443)
    expect_limit_by_source(site, "c1", (FRONT, 17443), (FRONT, 17443))


def handshake_limit_follows_a_forwarded_link(site: Site) -> None:
    site.start_servers(count=2)
    site.wait("the servers have a leader", lambda: all(site.get(name, "/v1/status")["leader"] for name in ("c1", "c2")))
    expect_limit_by_source(site, "c2", (SERVERS["c2"], 17000), (SERVERS["c1"], 17000))


def websocket(site: Site) -> None:
    site.start_servers(example("websocket server"))
    site.start_nginx(example("websocket"))
    site.start_client(example("websocket client"))
    with site.traffic() as progress:
        expect_source(site, WORKER)
        site.children.kill("nginx")
        site.wait_for_log(CLIENT, "link lost")
        site.start_nginx(example("websocket"))
        progress()
        for name in ("c1", CLIENT):
            site.ctl("upgrade", "--socket", site.admin(name).path)
            progress()
    # Enough names for every event loop, so that links have to move between loops.
    site.children.stop(CLIENT)
    for name in ("a", "b", "c", "d"):
        site.start_client(dialling(f"wss://{FRONT}/gotunnel"), name)
        expect_source(site, WORKER, name)


def websocket_balancer(site: Site) -> None:
    """After its restart the front knows only a server without the session, which has to forward the link."""
    site.start_servers(example("websocket server"), count=2)
    site.start_nginx(example("websocket"))
    site.start_client(example("websocket client") + "  links: 1\n")
    with site.traffic() as progress:
        site.children.kill("nginx")
        site.start_nginx(example("websocket").replace(SERVERS["c1"], SERVERS["c2"]))
        progress()
        expect_source(site, WORKER)


def websocket_errors(site: Site) -> None:
    site.start_servers()
    site.start_nginx(example("websocket").replace("    location", "    location / { return 404; }\n    location"))
    expect_refusal(site, f"wss://{FRONT_NAME}/other", "the front answered 404")
    for host in ("other.example.org", "a.b.wild.example.org", WEBSITE):
        expect_refusal(site, f"wss://{host}/gotunnel", f"certificate is not for {host}")
    expect_refusal(site, URL, "not from a CA of this system", SSL_CERT_FILE=str(site.make_certificate("other")[0]))
    site.start_client(dialling("wss://a.wild.example.org/gotunnel"))
    # The front is not in proxy_protocol_from, so its X-Forwarded-For does not count.
    expect_source(site, FRONT_INSIDE)
    site.children.stop_together([CLIENT, "nginx"])
    site.start_nginx(re.sub(r".*Upgrade.*\n", "", example("websocket")))
    expect_refusal(site, URL, "the front answered 502")


def websocket_enrolment(site: Site) -> None:
    """init, invite, join, doctor and leave, and a client that starts with only the URL that it has learned."""
    site.start_nginx(example("websocket"))
    controller, worker = site.directory / "c", site.directory / "w"

    def start(name: str, output: str) -> AdminSocket:
        role, configuration = re.findall(r"gotunnel-(server|client) --config (\S+)", output)[0]
        site.children.start(name, [site.programs / f"gotunnel-{role}", "--config", configuration])
        return AdminSocket(site.directory / name / f"run/gotunnel/{role}.sock")

    server = start("c", site.ctl(*shlex.split(example("websocket init"))[1:], "--root", controller))
    site.wait("the server is ready", server.is_ready)
    invitation = re.findall(r"gtj1_\S+", site.ctl("invite", "w1", "--socket", server.path))[0]
    joined = site.ctl("join", invitation, "--name", "w1", "--root", worker)
    site.wait("the worker is ready", start("w", joined).is_ready)
    configuration = next(worker.glob("etc/**/client.yaml"))
    for path in (configuration, next(controller.glob("etc/**/server.yaml"))):
        report = subprocess.run([site.programs / "gotunnelctl", "doctor", "--config", path], capture_output=True, text=True,
                                timeout=TIMEOUT).stdout
        expect(re.search(rf"(?m)^ +ok +identity +{URL}", report), f"doctor does not identify the server:\n{report}")

    site.wait("the URL is stored", lambda: any(URL in path.read_text() for path in worker.glob("var/**/servers.json")))
    site.children.stop("w")
    stored = json.loads(next(worker.glob("var/**/servers.json")).read_text())
    expect(stored["format"] == 1 and stored["announcers"][0]["servers"][0]["addresses"] == [], f"0.1.0 cannot read {stored}")
    written = configuration.read_text()
    configuration.write_text(written.replace(URL, f"{FRONT}:1"))
    site.wait("the worker links through the learned URL", start("w", joined).is_ready)
    site.children.stop("w")
    configuration.write_text(written)
    site.ctl("leave", "--yes", "--root", worker)
    site.wait_for_log("c", "left")


def front_that_ends_tls(site: Site) -> None:
    site.start_servers()
    (pem := site.directory / "front.pem").write_text(site.certificate.read_text() + site.key.read_text())
    alpn = "alpn gotunnel/1"
    for bind, server, reason in [
        (alpn, f"ssl verify none {alpn}", "a front or proxy ends TLS and re-encrypts it"),
        (alpn, "ssl verify none", "if a front ends TLS"),
        (alpn, "", "if a front ends TLS"),
        ("", "ssl verify none", "if a front ends TLS"),
        ("", "", "if a front ends TLS"),
    ]:
        front = example("proxy protocol").replace(":17443", f":17443 ssl crt {pem} {bind}").replace("send-proxy-v2", server)
        site.start_haproxy(front, 17443)
        expect_refusal(site, f"{FRONT_NAME}:17443", reason)
        site.children.stop("haproxy")
    site.start_nginx(example("websocket"))
    expect_refusal(site, f"{FRONT_NAME}:443", "if a front ends TLS")


CHECKS = [balancer, sni_router, proxy_protocol, proxy_protocol_needs_a_listed_front, handshake_limit_follows_the_source,
          handshake_limit_follows_a_forwarded_link, websocket, websocket_balancer, websocket_errors, websocket_enrolment,
          front_that_ends_tls]
