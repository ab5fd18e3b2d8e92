"""A controller and a worker boot without their daemons, under a wiretap."""

import json

import pytest
from tunnelkit import distribution
from tunnelkit.commands import wait_for
from tunnelkit.topology import INTERNET
from tunnelkit.wiretap import Wiretap, record

from .cluster import serve_kubernetes
from .machine import ADDRESSES, FILES, ROUTER, TIMEOUT

pytestmark = pytest.mark.root

WORKER = "198.19.0.1"
SECRETS = {"c1": [(WORKER, 8472)], "w1": [(ADDRESSES["c1"], 8472), (ADDRESSES["c1"], 5000), ("198.19.0.2", 8472)]}
DAEMONS = {"c1": "gotunnel-server", "w1": "gotunnel-client"}
SENDER = """[Unit]
DefaultDependencies=no
After=local-fs.target
[Service]
ExecStart=/bin/bash /etc/sender
[Install]
WantedBy=sysinit.target
"""
"""It runs before the machine has a network, so it misses no moment of the boot."""


def install_sender(guest):
    def send(label, address, port):
        escaped = "".join(f"\\x{byte:02x}" for byte in record(label))
        return f"printf '{escaped}' >/dev/udp/{address}/{port}"

    lines = [send(f"{guest.name} to {address}:{port}", address, port) for address, port in SECRETS[guest.name]]
    lines.append(send(f"control of {guest.name}", ROUTER, 9))
    guest.write("/etc/sender", "exec 2>/dev/null\nwhile sleep 0.3; do\n" + "\n".join(lines) + "\ndone\n")
    guest.write("/etc/systemd/system/sender.service", SENDER)
    guest.run("systemctl enable --now sender")


def labels(tap):
    """Of the records since the last call, and of further rounds of both senders."""
    seen = tap.take()
    for _ in range(3):
        controls = {f"control of {name}" for name in DAEMONS}

        def have_all_sent(awaited=controls):
            seen.update(latest := tap.take())
            awaited.difference_update(sighting.label for sighting in latest)
            return not awaited

        wait_for("both senders have sent", have_all_sent, TIMEOUT)
    return {sighting.label for sighting in seen if not sighting.label.startswith("control")}


def test_nothing_leaves_unencrypted_from_the_first_moment_of_a_boot(world, power_on, directory):
    guests = {"c1": power_on("c1", "bookworm"), "w1": power_on("w1", "trixie")}
    c1, w1 = guests.values()
    for guest in guests.values():
        guest.wait_for_boot()
        # Debian's file for that service begins with "flush ruleset".
        guest.run("systemctl enable nftables")
        install_sender(guest)
    with Wiretap(str(world.namespace(INTERNET))) as tap:
        assert len(labels(tap)) == sum(map(len, SECRETS.values()))
    serve_kubernetes(c1, c1.address, [distribution.controller_node("c1", c1.address)], directory, world.children)
    c1.run(f"cd {FILES}; dpkg --install gotunnel-common_*.deb gotunnel-server_*.deb")
    c1.run(f"gotunnelctl init --kubeconfig /etc/admin.yaml --advertise {c1.address} --yes")
    w1.install_client()
    w1.run(f"gotunnelctl join {json.loads(c1.run('gotunnelctl invite w1 --json'))['invitation']} --yes")
    w1.wait_until("w1 knows the programs of c1", f"ip route get {c1.address} ipproto udp dport 5000 | grep -q gotunnel0")

    with Wiretap(str(world.namespace(INTERNET))) as tap:
        for name, guest in guests.items():
            guest.run(f"systemctl mask {DAEMONS[name]}")
            guest.reboot()
        for guest in guests.values():
            guest.wait_for_boot()
        assert labels(tap) == set()
        for name, guest in guests.items():
            assert guest.run(f"systemctl is-active {DAEMONS[name]}-protect") == "active\n"
            assert "ordering cycle" not in guest.run("journalctl --boot")
            guest.run("nft flush ruleset")
        assert labels(tap) == set()
        # SSH is how the operator would mend the controller.
        assert w1.run(f"head -c 7 </dev/tcp/{c1.address}/22") == "SSH-2.0"
        for name, guest in guests.items():
            guest.run(f"systemctl unmask {DAEMONS[name]}; systemctl start {DAEMONS[name]}")
        c1.wait_until("the tunnel works again", f"timeout 10 head -c 7 </dev/tcp/{WORKER}/22")
        assert labels(tap) == set()
