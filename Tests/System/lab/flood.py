"""A pod that sends far more than a worker's link can carry."""

import contextlib
import itertools
import time
from functools import partial

from labkit import tunnel
from labkit.lab import run, wait_for

from .health import RENEWAL_INTERVAL, follow_leases, renewals
from .podnet import PORT, UDP

MEMORY_GROWTH_MIB = 64
LATE_RENEWAL = RENEWAL_INTERVAL + 2
"""The kubelet adds up to 0.4 s of jitter to its interval."""


@contextlib.contextmanager
def narrow_link(host, interface):
    """Limits what `host` sends. Otherwise the link would be as fast as the flood, and nothing would queue."""
    run(host, "tc", "qdisc", "add", "dev", interface, "root", "tbf", "rate", "5mbit", "burst", "3k", "latency", "100ms")
    try:
        yield
    finally:
        run(host, "tc", "qdisc", "delete", "dev", interface, "root")


def _flood(source, target, mbit, is_over):
    """Every 120 kbit come from a new port. Returns the datagrams sent and received."""
    sent = received = 0
    with target.socket(UDP, PORT, timeout=0) as sink:
        while not is_over():
            with source.socket(UDP) as flooder:
                for _ in range(12):
                    flooder.sendto(bytes(1250), (target.address, PORT))
            sent += 12
            with contextlib.suppress(BlockingIOError):
                while sink.recv(1):
                    received += 1
            time.sleep(0.12 / mbit)
    return sent, received


def assert_harmless(lab, source, target, mbit):
    """Floods for two renewals of w1's lease, which must be on time. Returns a measurement."""
    before = {host: tunnel.resident_mib(host) for host in lab.nodes}
    with follow_leases("c1") as leases:
        first = wait_for("w1 renews its lease", partial(renewals, leases, "w1"))[-1]
        deadline = first + 2 * LATE_RENEWAL + 1
        sent, received = _flood(source, target, mbit, lambda: len(renewals(leases, "w1")) > 2 or time.monotonic() > deadline)
        growth = {host: tunnel.resident_mib(host) - before[host] for host in lab.nodes}
        gaps = [b - a for a, b in itertools.pairwise(renewals(leases, "w1"))]
    shown = (
        f"{sent} datagrams sent, {received} arrived; lease renewals after {', '.join(f'{gap:.1f} s' for gap in gaps)}; memory "
        + ", ".join(f"{host} {mib:+d} MiB" for host, mib in growth.items())
    )
    assert 0 < received < sent / 2, f"the flood did not fill the link: {shown}"
    assert len(gaps) >= 2, shown
    assert max(gaps) < LATE_RENEWAL, shown
    assert max(growth.values()) < MEMORY_GROWTH_MIB, shown
    return shown
