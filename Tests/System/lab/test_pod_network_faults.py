"""The pod network while links break, servers die and a pod floods it."""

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

from . import flood, podnet, workloads
from .health import wait_until_settled
from .labs import PODS, Stage
from .podnet import PORT, TCP

pytestmark = [pytest.mark.labs(PODS), pytest.mark.stage(Stage.DISRUPTIVE), pytest.mark.usefixtures("each_proxy_mode")]

MIB = 1 << 20
TRANSFER_MIB = 1024
MIB_BETWEEN_RESETS = 128

ATTEMPT = 0.25
"""Seconds after which a connection or query is given up and made again."""

QUEUE_DROPS = 'gotunnel_datagrams_dropped_total{reason="queue_full"}'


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
    return f"without {victim}: " + ", ".join(f"{name} {seconds:.2f} s" for name, seconds in times.items())


def test_other_server_takes_over(lab, report):
    """Each server in turn is killed and stays down, so only the other can bring the recovery."""
    for victim, survivor in itertools.permutations(lab.controllers):
        report(_kill_server(victim, survivor))
        wait_until_settled(lab)
        workloads.wait_until_connected(lab)


def test_udp_flood_does_not_starve_the_kubelet(lab, report):
    source = podnet.pod("w1")
    dropped = tunnel.metric("w1", QUEUE_DROPS)
    with flood.narrow_link("w1", "eth0"):
        # At this rate it uses more ports than a client may have flows.
        report(flood.assert_harmless(lab, source, podnet.pod("c1"), mbit=120))
    assert tunnel.metric("w1", QUEUE_DROPS) > dropped, "the flood did not fill the queue"
    # The flood's flows have not expired yet, and must not lock others out.
    wait_for("DNS works after the flood", partial(podnet.time_query, source, 1), timeout=podnet.REPLY_TIMEOUT)
