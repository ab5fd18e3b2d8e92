"""The pod network while links break, servers die and a pod floods it."""

import contextlib
import hashlib
import itertools
import random
import socket
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from . import podnet, tunnel
from .fault_checks import RENEWAL_INTERVAL, follow_leases, renewals
from .lab import TIMEOUT, WORKERS, CheckError, Lab, expect, run, wait_for
from .lifecycle_checks import wait_until_settled
from .pod_checks import wait_for_pod_network
from .podnet import PORT, TCP, UDP, Endpoint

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


def _send_with_resets(connection: socket.socket) -> tuple[bytes, int]:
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


def link_resets(lab: Lab) -> list[str]:
    source, target = podnet.pod("w1"), podnet.pod("w2")
    digest, size, started = hashlib.sha256(), 0, time.monotonic()
    with ThreadPoolExecutor(1) as sender, podnet.connection(source, target, (target.address, PORT), TIMEOUT) as (caller, called):
        sending = sender.submit(_send_with_resets, caller)
        while data := called.recv(MIB):
            digest.update(data)
            size += len(data)
        sent, resets = sending.result()
    seconds = time.monotonic() - started
    expect(size == TRANSFER_MIB * MIB and digest.digest() == sent, f"{size} bytes arrived, which are not those sent")
    expect(resets >= TRANSFER_MIB // MIB_BETWEEN_RESETS, f"only {resets} links were reset")
    wait_until_settled(lab)
    return [f"{TRANSFER_MIB} MiB in {seconds:.1f} s, {resets} links reset"]


def _seconds_until(attempt: Callable[[], object], since: float) -> float:
    while True:
        try:
            attempt()
            return time.monotonic() - since
        except CheckError as error:
            expect(time.monotonic() < since + podnet.REPLY_TIMEOUT, f"no recovery: {error}")
            time.sleep(0.01)


def _query_replicas(source: Endpoint) -> None:
    """Enough queries in a row that some go to the CoreDNS on the dead server's Node."""
    for _ in range(10):
        podnet.time_query(source, ATTEMPT)


def _kill_server(victim: str, survivor: str) -> str:
    w1, w2, other = podnet.pod("w1"), podnet.pod("w2"), podnet.pod(survivor)
    attempts: dict[str, Callable[[], object]] = {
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
    expect(max(times.values()) < RECOVERY, shown)
    return shown


def server_loss(lab: Lab) -> list[str]:
    """Each server in turn is killed and stays down, so only the other can bring the recovery."""
    report = []
    for victim, survivor in itertools.permutations(lab.controllers):
        report.append(_kill_server(victim, survivor))
        wait_until_settled(lab)
        wait_for_pod_network(lab)
    return report


@contextlib.contextmanager
def _narrow_uplink(worker: str) -> Iterator[None]:
    """Otherwise the link would be as fast as the flood, and nothing would queue."""
    run(worker, "tc", "qdisc", "add", "dev", "eth0", "root", "tbf", "rate", FLOOD_LINK, "burst", "64k", "latency", "50ms")
    try:
        yield
    finally:
        run(worker, "tc", "qdisc", "delete", "dev", "eth0", "root")


def _flood(source: Endpoint, target: Endpoint, is_over: Callable[[], bool]) -> tuple[int, int]:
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


def udp_flood(lab: Lab) -> list[str]:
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
    expect(received and tunnel.metric("w1", QUEUE_DROPS) > dropped, f"the flood did not fill the link: {shown}")
    expect(len(gaps) >= 2 and max(gaps) < LATE_RENEWAL and max(growth.values()) < FLOOD_MEMORY_MIB, shown)
    # The flood's flows have not expired yet, and must not lock others out.
    wait_for("DNS works after the flood", partial(podnet.time_query, source, 1), timeout=podnet.REPLY_TIMEOUT)
    return [shown]
