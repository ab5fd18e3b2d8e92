"""Measures the pod network beside wireguard-go, between the same pods. Both workers are behind NAT, so c1 relays in both."""

import contextlib
import json
import os
import statistics
import subprocess

import pytest
from labkit import tunnel
from labkit.lab import DIRECTORY, SOURCES, WORKERS, host_path, run, spawn, wait_for

from . import pod_network, podnet, vpn, workloads
from .labs import WIREGUARD

pytestmark = [pytest.mark.labs(WIREGUARD), pytest.mark.needs("cc", "iperf3", "wg", vpn.WIREGUARD_GO)]

SECONDS = 6
WARM_UP = 2
QUERIES = 100
NODES = ("c1", *WORKERS)

LOSSY_MBIT, LOSSY_ROUND_TRIP_MS, LOSSY_PERCENT = 200, 40, 0.5

COLUMNS = "{:<14} {:<20} {:>12} {:>9} {:>12} {:>9} {:>11} {:>7}"


@contextlib.contextmanager
def _lossy_uplink():
    """Puts bench/link.c between w1 and its router, because not every kernel has netem. Its routes end with it."""
    program = DIRECTORY / "link"
    subprocess.run(["cc", "-O2", "-o", program, SOURCES / "bench/link.c"], check=True)
    queue_bytes = LOSSY_MBIT * 1_000_000 // 8 * LOSSY_ROUND_TRIP_MS // 1000
    ends = ("/run/netns/kl-w1:192.168.2.10", "/run/netns/kl-nat1:192.168.2.1")
    command = map(str, (program, *ends, LOSSY_MBIT, LOSSY_ROUND_TRIP_MS / 2, queue_bytes, LOSSY_PERCENT, 1))
    with spawn(list(command), stdout=subprocess.PIPE) as cable:
        assert cable.stdout
        assert cable.stdout.readline() == "ready\n"
        run("w1", "ip", "route", "add", "203.0.113.0/24", "dev", "cable", "src", "192.168.1.10")
        run("nat1", "ip", "route", "add", "192.168.1.10/32", "dev", "cable")
        yield


@contextlib.contextmanager
def _wireguard():
    with contextlib.ExitStack() as cleanup:
        vpn.connect(cleanup, {worker: [podnet.pod_cidr(worker)] for worker in WORKERS}, "10.244.0.0/16")
        yield


def _cpu_seconds(daemon):
    """Of the tunnel's processes on all nodes, in user space and in the kernel."""
    ticks = 0
    for node in NODES:
        pid = tunnel.pid(node) if daemon == "gotunnel" else host_path(node, "/run/wireguard.pid").read_text().strip()
        ticks += sum(map(int, host_path(node, f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[11:13]))
    return ticks / os.sysconf("SC_CLK_TCK")


def _transfer(daemon, source, target, congestion):
    """Mbit/s as the receiver counts them after the warm-up, and CPU seconds per GB for the whole transfer."""
    server = ["nsenter", f"--net={target.namespace}", "iperf3", "--server", "--one-off", "--forceflush"]
    client = ["nsenter", f"--net={source.namespace}", "iperf3", "--client", target.address, "--congestion", congestion]
    with spawn([*server, "--json"], stdout=subprocess.PIPE) as receiver:
        listening = ["nsenter", f"--net={target.namespace}", "ss", "-Hlt", "sport", "=", ":5201"]
        wait_for("iperf3 listens", lambda: subprocess.check_output(listening))
        cpu = _cpu_seconds(daemon)
        sender = subprocess.run([*client, "--time", str(WARM_UP + SECONDS)], capture_output=True, timeout=90, check=False)
        assert sender.returncode == 0, f"iperf3 through {daemon}: {sender.stderr!r}"
        cpu = _cpu_seconds(daemon) - cpu
        intervals = [interval["sum"] for interval in json.loads(receiver.communicate(timeout=30)[0])["intervals"]]
    steady = intervals[WARM_UP : WARM_UP + SECONDS]
    mbit = sum(interval["bytes"] for interval in steady) * 8e-6 / sum(interval["seconds"] for interval in steady)
    return [f"{mbit:.1f}", f"{cpu * 1e9 / sum(interval['bytes'] for interval in intervals):.1f}"]


def _dns_latency(source):
    """The median and the slowest in ms. A query without an answer is repeated after 1 s, and that counts."""
    times = []
    for _ in range(QUERIES):
        for lost in range(5):
            with contextlib.suppress(AssertionError):
                times.append(lost + podnet.time_query(source, 1))
                break
    assert len(times) == QUERIES, "a query got no answer in five attempts"
    return [f"{statistics.median(times) * 1000:.2f}", f"{max(times) * 1000:.1f}"]


def _measure(lab, daemon, algorithms):
    """`algorithms` are the pods' congestion controls, which matter only where their own TCP crosses the link."""
    workloads.wait_until_connected(lab)
    c1, w1, w2 = map(podnet.pod, NODES)
    rows = []
    for link in ("clean", f"{LOSSY_ROUND_TRIP_MS} ms, {LOSSY_PERCENT} %"):
        with contextlib.nullcontext() if link == "clean" else _lossy_uplink():
            # A link must not begin with what it has learned about the other path.
            if daemon == "gotunnel":
                tunnel.reset_links("w1")
            workloads.wait_until_connected(lab)
            dns = _dns_latency(w1)
            for algorithm in algorithms:
                name = f"{daemon}, {algorithm}" if len(algorithms) > 1 else daemon
                rows.append([link, name, *_transfer(daemon, w1, c1, algorithm), *_transfer(daemon, w1, w2, algorithm), *dns])
    return rows


def test_speed_beside_wireguard(lab, report):
    rows = _measure(lab, "gotunnel", ("cubic",))
    pod_network.disable(lab)
    with _wireguard():
        rows += _measure(lab, "wireguard-go", ("cubic", "bbr"))
    pod_network.enable(lab)
    rows.sort(key=lambda row: row[0] != "clean")
    header = ["w1's link", "tunnel", "to c1 Mbit/s", "CPU s/GB", "to w2 Mbit/s", "CPU s/GB", "DNS p50 ms", "max ms"]
    for row in (header, *rows):
        report(COLUMNS.format(*row))
