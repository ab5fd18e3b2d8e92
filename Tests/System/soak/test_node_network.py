"""Pauses, file descriptors and kernel rules during an hour of traffic, joins, revocations and kills.

Memory is only reported, because an hour does not pass the retention times. test_heap.py judges it.
"""

import os
import statistics
import time
from contextlib import ExitStack
from typing import NamedTuple

import pytest
from tunnelkit.commands import wait_for
from tunnelkit.hosts import ruleset, run, transfer_from
from tunnelkit.processes import anonymous_memory_bytes

from support.processes import new_world

pytestmark = pytest.mark.root
MINUTES = float(os.environ.get("SOAK_MINUTES", "60"))
ROUND_SECONDS = 30
SERVERS, CLIENTS = ("c1", "c2", "c3"), ("w1", "w2", "w3", "w4", "n1")
VICTIMS = ("c2", "w2", "c3", "w4")
"""The others run from start to end, so that a leak would add up."""
TRANSFERS = [("w1", "w2"), ("w1", "w3"), ("w1", "w4"), ("c1", "w3"), ("n1", "w1")]
FEWEST_ROUNDS = 8
HEARTBEAT_TIMEOUT = 4
FIRST_RETRANSMISSION = 0.2
"""Both in seconds."""


class Usage(NamedTuple):
    memory: int
    descriptors: int
    paired: int
    """Those of the descriptors that form socket pairs. Each event loop opens one when its `LoopMailbox` is first used."""
    rules: int
    """Lines of nftables, routing rules and routes."""


def set_up(world):
    for number, name in enumerate((*SERVERS, "n1"), start=11):
        world.host(name, f"10.0.0.{number}")
    world.site("home", "198.51.100.11", w1="192.168.1.11", w2="192.168.1.12", near="192.168.1.13")
    world.site("office", "198.51.100.12", w4="192.168.7.11")
    world.host("w3", "192.0.2.7")
    world.host("cloud", "192.0.2.8")
    world.init(*SERVERS)
    world.put_node("n1", world.addresses["n1"])
    options = {"w3": ["--dial", world.addresses["w3"]], "n1": ["--node-ip", world.addresses["n1"]]}
    for name in sorted(CLIENTS, key=lambda name: name != "n1"):
        world.join(name, *options.get(name, []))
    for pair in TRANSFERS:
        world.wait_until_connected(*pair)


def allowed_pause(downtime):
    """Once both ends run, packets leave a dead link at its heartbeat's timeout at the latest.

    TCP doubles its wait with each retransmission, so it can take as long again to notice.
    """
    return 2 * (downtime + HEARTBEAT_TIMEOUT) + FIRST_RETRANSMISSION


def play_round(world, number, transfers):
    """A new worker joins, links to w1 and is revoked; then one daemon is killed. Returns the longest pause."""
    name, host = f"guest{number}", ("near", "cloud")[number % 2]
    options = ["--dial", world.addresses[host]] if host == "cloud" else []
    world.machine(name, "client", host).set_up("join", world["c1"].invite(name, *options))
    wait_for("w1 reaches it", lambda: world.type("w1", "ping", name).returncode == 0 and world.is_direct("w1", name))
    world["c1"].ctl("revoke", name)
    wait_for("w1 has closed the link", lambda: not world.is_direct("w1", name))
    world[name].stop()
    world[name].ctl("leave", "--keep-token", "--yes")
    victim = VICTIMS[number % len(VICTIMS)]
    killed = world.children.kill(victim)
    world[victim].start()
    downtime = time.monotonic() - killed
    for client in CLIENTS:
        world.wait_for_links(client, len(SERVERS))
    pauses = {ends: transfer.progress() for ends, transfer in zip(TRANSFERS, transfers, strict=True)}
    for ends, pause in pauses.items():
        assert pause < allowed_pause(downtime if victim in ends else 0), f"{ends} in round {number}, which killed {victim}"
    return max(pauses.values())


def paired_sockets(name, pid):
    rows = [line.split() for line in run(name, "ss -Hxp").splitlines() if f"pid={pid}," in line]
    inodes, peers = {row[5] for row in rows}, {row[7] for row in rows}
    return len(inodes & peers)


def usage(world, name):
    process = world.children.process(name)
    rules = ruleset(name, "--stateless --terse") + run(name, "ip -4 rule", "ip -4 route show table all")
    # A session has at most one lane, which comes and goes with its load.
    descriptors = len(os.listdir(f"/proc/{process.pid}/fd")) - int(world[name].admin.counter("gotunnel_lanes"))
    return Usage(anonymous_memory_bytes(process), descriptors, paired_sockets(name, process.pid), len(rules.splitlines()))


def settled_usage(world):
    """The median of several samples leaves out short-lived sockets, such as those of health checks."""
    samples = []
    for _ in range(20):
        time.sleep(1)
        samples.append({name: usage(world, name) for name in (*SERVERS, *CLIENTS)})
    return {name: Usage(*map(statistics.median_low, zip(*(sample[name] for sample in samples), strict=True)))
            for name in samples[0]}


def test_nothing_adds_up(programs, report):
    with new_world(programs) as world, ExitStack() as stack:
        set_up(world)
        transfers = [stack.enter_context(transfer_from(source, world.node(target), count=1)) for source, target in TRANSFERS]
        pauses = [play_round(world, number, transfers) for number in range(len(VICTIMS))]
        before, began = settled_usage(world), time.monotonic()
        while (now := time.monotonic()) < began + MINUTES * 60 or len(pauses) < len(VICTIMS) + FEWEST_ROUNDS:
            pauses.append(play_round(world, len(pauses), transfers))
            time.sleep(max(0, now + min(ROUND_SECONDS, MINUTES * 60 / FEWEST_ROUNDS) - time.monotonic()))
        after = settled_usage(world)
    megabytes = sum(transfer.echoed_bytes for transfer in transfers) / 1e6
    report(f"{len(pauses)} joins, revocations and kills; {megabytes:.0f} MB echoed; longest pause {max(pauses):.1f} s")
    changes = [(name, before[name], after[name]) for name in before]
    for name, old, new in changes:
        line = (f"{name}: memory {old.memory / 2**20:.1f} -> {new.memory / 2**20:.1f} MiB, "
                f"file descriptors {old.descriptors} -> {new.descriptors} (in pairs {old.paired} -> {new.paired}), "
                f"kernel rules {old.rules} -> {new.rules}")
        print(line)
        report(line)
    for name, old, new in changes:
        assert new.descriptors - new.paired <= old.descriptors - old.paired, name
        assert new.paired <= 2 * (os.cpu_count() if name in SERVERS else 1), name
        assert new.rules == old.rules, name
