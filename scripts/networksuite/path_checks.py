"""Paths that drop large packets, and paths whose bytes are paid for."""

import re
import time
from collections.abc import Iterator
from contextlib import contextmanager

from tunnelkit.admin import output_of

from .site import CLIENT, SERVERS, Site, example, expect

SERVER = f'  server_addrs: ["{SERVERS["c1"]}:17000"]\n'
DAY = 86_400


@contextmanager
def filtered(rule: str) -> Iterator[None]:
    """Applies an nftables rule to packets of Ethernet's size."""
    output_of(["ip", "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1"])
    output_of(["nft", f"table ip path {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}"])
    try:
        yield
    finally:
        output_of(["nft", "delete table ip path"])
        output_of(["ip", "link", "set", "lo", "mtu", "65536", "gso_max_segs", "65535"])


def mtu_black_hole(site: Site) -> None:
    site.start_servers()
    for provider, direction, mtu, segment in (
        ("boringssl", "dport", 1442, 1220), ("boringssl", "sport", 1442, 1220), ("boringssl", "dport", 1000, 536),
        # Its ClientHello may be small.
        ("openssl", "dport", 1492, 1220),
    ):
        with filtered(f"tcp {direction} 17000 meta length > {mtu} drop"):
            site.start_client(f"client:\n{SERVER}  tls: {{provider: {provider}}}\n")
            with site.traffic(streams=1):
                log = site.log(CLIENT)
            expect("MTU" in log and f"max_segment={segment}" in log, f"no word of a segment size of {segment} in the log")
            site.children.stop(CLIENT)


def metered_line(site: Site) -> None:
    site.start_servers(count=2)
    site.start_client(example("metered") + SERVER)
    site.wait("the client has two links", lambda: site.admin(CLIENT).is_ready()
              and site.get(CLIENT, "/v1/status")["sessions"]["linked"] == 2)
    with site.connect() as connection:
        # An upgraded server must learn the timing again.
        for name in ("c1", "c2"):
            site.ctl("upgrade", "--socket", site.admin(name).path)
        site.wait("both sessions are resumed", lambda: site.log(CLIENT).count("session resumed") == 2)
        time.sleep(2)
        ports = re.findall(r":(\d+)", " ".join(site.get(name, "/v1/clients")[0]["addr"] for name in ("c1", "c2")))
        with filtered("; ".join(f"tcp {side} {{ {', '.join(ports)} }} counter" for side in ("sport", "dport"))):
            time.sleep(seconds := 60)
            count = sum(map(int, re.findall(r"bytes (\d+)", output_of(["nft", "list table ip path"]))))
        daily = count * DAY // seconds
        print(f"      {daily / 1e6:.1f} MB a day")
        expect(0 < daily < 5e6, f"two links and a silent connection take {daily} bytes a day")
        connection.sendall(b"x")
        expect(connection.recv(1) == b"x" and site.log(CLIENT).count("link lost") == 2, "the silent connection or a link broke")


CHECKS = [mtu_black_hole, metered_line]
