"""Two HAProxy in a row with TLS between them: what one would use without a tunnel."""

from tunnelkit.network import LOOPBACK, free_ports, is_listening, make_certificate
from tunnelkit.processes import wait_until

from . import cable
from .files import file_limit
from .measure import Site
from .programs import find_program

CIPHER = "TLS_AES_128_GCM_SHA256"
"""What gotunnel's links agree on as well, where processors have instructions for AES."""


def start_pair(site: Site, targets: list[int], ends: cable.Network | None = None) -> tuple[list[int], list]:
    """Returns a port that leads to each of the target ports, and the two processes, the client's side first.

    Each TCP connection gets a TLS connection of its own. Defaults but for the cipher and limits: as many threads as
    processors, TLS sessions resumed between the two (which spares HAProxy most full handshakes), certificates of the
    kind that gotunnel makes (ECDSA P-256). With `ends`, one runs at each end of that cable, and they listen a moment later.
    """
    ports = free_ports(2 * len(targets))
    fronts, links = ports[:len(targets)], ports[len(targets):]
    certificate, key = make_certificate(site.directory, "haproxy")
    bundle = site.directory / "haproxy.pem"
    bundle.touch(mode=0o600)
    bundle.write_text(certificate.read_text() + key.read_text())
    between = cable.FAR if ends else LOOPBACK
    texts = {
        "haproxy-front": _configuration(fronts, links, LOOPBACK, between, "", f"ssl verify required ca-file {certificate}"),
        "haproxy-back": _configuration(links, targets, between, LOOPBACK, f"ssl crt {bundle}", ""),
    }
    relays = []
    for (name, text), within in zip(texts.items(), (ends.near, ends.far) if ends else ((), ())):
        path = site.directory / f"{name}.cfg"
        path.write_text(text)
        # OpenSSL's own defaults (X25519): where the machine's file prefers P-384, a handshake costs HAProxy several times as much.
        command = ["env", "OPENSSL_CONF=/dev/null", find_program("haproxy"), "-db", "-f", path]
        relays.append(site.children.start(name, [*within, *command]))
    for port in [] if ends else ports:
        wait_until(f"haproxy listens on {port}", lambda port=port: is_listening(port), site.children)
    return fronts, relays


def _configuration(ports: list[int], targets: list[int], host: str, target_host: str, bind_options: str, server_options: str) -> str:
    """A TCP proxy from each port to its target."""
    connections = min(12_000, file_limit() // 2 - 50)
    lines = [
        "global",
        f"    maxconn {connections}",
        f"    ssl-default-bind-ciphersuites {CIPHER}",
        "    ssl-default-bind-options ssl-min-ver TLSv1.3",
        f"    ssl-default-server-ciphersuites {CIPHER}",
        "    ssl-default-server-options ssl-min-ver TLSv1.3",
        "defaults",
        "    mode tcp",
        f"    maxconn {connections}",
        "    backlog 4096",
        "    timeout connect 5s",
        "    timeout client 1h",
        "    timeout server 1h",
    ]
    for port, target in zip(ports, targets):
        lines += [
            f"listen from-{port}",
            f"    bind {host}:{port} {bind_options}".rstrip(),
            f"    server backend {target_host}:{target} {server_options}".rstrip(),
        ]
    return "\n".join(lines) + "\n"
