"""Paths that drop large packets, and paths whose bytes are paid for."""

import re
import time

import pytest
from tunnelkit.admin import output_of
from tunnelkit.commands import run

from .fronts import CLIENT, SERVERS, example

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "openssl", "ip")]

SERVER = f'  server_addrs: ["{SERVERS["c1"]}:17000"]\n'
DAY = 86_400


def add_filter(rule):
    """Applies an nftables rule to packets of Ethernet's size."""
    run("ip", "link", "set", "lo", "mtu", "1500", "gso_max_segs", "1")
    run("nft", f"table ip path {{ chain input {{ type filter hook input priority 0; {rule}; }}; }}")


@pytest.mark.parametrize(("provider", "direction", "mtu", "segment"), [
    ("boringssl", "dport", 1442, 1220),
    ("boringssl", "sport", 1442, 1220),
    ("boringssl", "dport", 1000, 536),
    ("openssl", "dport", 1492, 1220),  # Its ClientHello may be small.
])
def test_mtu_black_hole(site, provider, direction, mtu, segment):
    site.start_servers()
    add_filter(f"tcp {direction} 17000 meta length > {mtu} drop")
    site.start_client(f"client:\n{SERVER}  tls: {{provider: {provider}}}\n")
    with site.traffic(streams=1):
        log = site.log(CLIENT)
    assert "MTU" in log
    assert f"max_segment={segment}" in log


def test_metered_line(site, report):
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
        add_filter("; ".join(f"tcp {side} {{ {', '.join(ports)} }} counter" for side in ("sport", "dport")))
        time.sleep(seconds := 60)
        count = sum(map(int, re.findall(r"bytes (\d+)", output_of(["nft", "list table ip path"]))))
        daily = count * DAY // seconds
        report(f"{daily / 1e6:.1f} MB a day")
        assert 0 < daily < 5e6, f"two links and a silent connection take {daily} bytes a day"
        connection.sendall(b"x")
        assert connection.recv(1) == b"x"
        assert site.log(CLIENT).count("link lost") == 2
