"""The pod network while links break, servers die and a pod floods it."""

import contextlib
import hashlib
import itertools
import random
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial

import pytest
from labkit import tunnel
from labkit.lab import TIMEOUT, WORKERS, run, wait_for

from . import pod_network, podnet
from .health import RENEWAL_INTERVAL, follow_leases, renewals, wait_until_settled
from .labs import PODS, Stage
from .podnet import PORT, TCP, UDP

pytestmark = [pytest.mark.labs(PODS), pytest.mark.stage(Stage.DISRUPTIVE), pytest.mark.usefixtures("each_proxy_mode")]

MIB = 1 << 20
TRANSFER_MIB = 1024
MIB_BETWEEN_RESETS = 128

RECOVERY = 1.0
"""Seconds after a server's death within which new connections and queries must work."""
ATTEMPT = 0.25
"""Seconds after which a connection or query is given up and made again."""

FLOOD_MEMORY_MIB = 64
FLOOD_LINK = "5mbit"
QUEUE_DROPS = 'gotunnel_datagrams_dropped_total{reason="queue_full"}'
LATE_RENEWAL = RENEWAL_INTERVAL + 2
"""The kubelet adds up to 0.4 s of jitter to its interval."""


def _send_with_resets(connection):
    """Returns the data's digest and the number of links that were reset."""
    digest = hashlib.sha256()
    block, victims = random.randbytes(MIB - 8), itertools.cycle(WORKERS)
    with ThreadPoolExecutor(1) as background:
        # In the background, so that the links are full when they break.
        pending = []
        for index in range(TRANSFER_MIB):
            if index % MIB_BETWEEN_RESETS == MIB_BETWEEN_RESETS // 4:
                pending.append(background.submit(tunnel.reset_links, next(victims)))
            data = index.to_bytes(8, "big") + block
            digest.update(data)
            connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
    return digest.digest(), sum(reset.result() for reset in pending)


def test_transfer_survives_link_resets(lab, report):
    source, target = podnet.pod("w1"), podnet.pod("w2")
    digest, size, started = hashlib.sha256(), 0, time.monotonic()
    with ThreadPoolExecutor(1) as sender, podnet.connection(source, target, (target.address, PORT), TIMEOUT) as (caller, called):
        sending = sender.submit(_send_with_resets, caller)
        while data := called.recv(MIB):
            digest.update(data)
            size += len(data)
        sent, resets = sending.result()
    seconds = time.monotonic() - started
    assert size == TRANSFER_MIB * MIB
    assert digest.digest() == sent
    assert resets >= TRANSFER_MIB // MIB_BETWEEN_RESETS, f"only {resets} links were reset"
    wait_until_settled(lab)
    report(f"{TRANSFER_MIB} MiB in {seconds:.1f} s, {resets} links reset")


def _seconds_until(attempt, since):
    while True:
        try:
            attempt()
            return time.monotonic() - since
        except AssertionError as error:
            assert time.monotonic() < since + podnet.REPLY_TIMEOUT, f"no recovery: {error}"
            time.sleep(0.01)


def _query_replicas(source):
    """Enough queries in a row that some go to the CoreDNS on the dead server's Node."""
    for _ in range(10):
        podnet.time_query(source, ATTEMPT)


def _kill_server(victim, survivor):
    w1, w2, other = podnet.pod("w1"), podnet.pod("w2"), podnet.pod(survivor)
    attempts = {
        f"{source.name} to {target.name}": partial(podnet.exchange, TCP, source, target, (target.address, PORT), ATTEMPT)
        for source, target in ((w1, w2), (w2, other), (other, w1))
    }
    attempts["DNS"] = partial(_query_replicas, w1)
    tunnel.kill(victim)
    measure = partial(_seconds_until, since=time.monotonic())
    try:
        with ThreadPoolExecutor(len(attempts)) as pool:
            times = dict(zip(attempts, pool.map(measure, attempts.values()), strict=True))
    finally:
        run(victim, "systemctl", "start", "gotunnel-server")
    shown = f"without {victim}: " + ", ".join(f"{name} {seconds:.2f} s" for name, seconds in times.items())
    assert max(times.values()) < RECOVERY, shown
    return shown


def test_other_server_takes_over_within_a_second(lab, report):
    """Each server in turn is killed and stays down, so only the other can bring the recovery."""
    for victim, survivor in itertools.permutations(lab.controllers):
        report(_kill_server(victim, survivor))
        wait_until_settled(lab)
        pod_network.wait_until_connected(lab)


@contextlib.contextmanager
def _narrow_uplink(worker):
    """Otherwise the link would be as fast as the flood, and nothing would queue."""
    run(worker, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", FLOOD_LINK, "burst", "64k", "latency", "50ms")
    try:
        yield
    finally:
        run(worker, "tc", "qdisc", "delete", "dev", "eth0", "root")


def _flood(source, target, is_over):
    """About 100 Mbit/s, from more ports than a client may have flows. Returns the datagrams sent and received."""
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
            time.sleep(0.001)
    return sent, received


def test_udp_flood_does_not_starve_the_kubelet(lab, report):
    source, target = podnet.pod("w1"), podnet.pod("c1")
    daemons = ("w1", *lab.controllers)
    before = {host: tunnel.resident_mib(host) for host in daemons}
    dropped = tunnel.metric("w1", QUEUE_DROPS)
    with follow_leases("c1") as leases, _narrow_uplink("w1"):
        first = wait_for("w1 renews its lease", partial(renewals, leases, "w1"))[-1]
        deadline = first + 2 * LATE_RENEWAL + 1
        sent, received = _flood(source, target, lambda: len(renewals(leases, "w1")) > 2 or time.monotonic() > deadline)
        growth = {host: tunnel.resident_mib(host) - before[host] for host in daemons}
        gaps = [b - a for a, b in itertools.pairwise(renewals(leases, "w1"))]
    shown = (
        f"{sent} datagrams sent, {received} arrived; lease renewals after {', '.join(f'{gap:.1f} s' for gap in gaps)}; memory "
        + ", ".join(f"{host} {mib:+d} MiB" for host, mib in growth.items())
    )
    assert received, shown
    assert tunnel.metric("w1", QUEUE_DROPS) > dropped, f"the flood did not fill the link: {shown}"
    assert len(gaps) >= 2, shown
    assert max(gaps) < LATE_RENEWAL, shown
    assert max(growth.values()) < FLOOD_MEMORY_MIB, shown
    # The flood's flows have not expired yet, and must not lock others out.
    wait_for("DNS works after the flood", partial(podnet.time_query, source, 1), timeout=podnet.REPLY_TIMEOUT)
    report(shown)
