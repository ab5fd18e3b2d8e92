"""Each controller fails in turn. Workers must keep renewing their leases, and stay reachable through the others."""

import itertools
import time

import pytest
from labkit import manual, tunnel
from labkit.lab import WORKERS, wait_for
from labkit.probes import Probe

from .faults import server_crash, silent_cut
from .health import RENEWAL_INTERVAL, follow_leases, read_log, renewals, wait_until_settled
from .labs import ADDRESS, Stage

pytestmark = [pytest.mark.labs(ADDRESS), pytest.mark.stage(Stage.DISRUPTIVE)]

GRACE_PERIOD = 50
"""Seconds without a renewal after which Kubernetes marks a Node NotReady."""

LOGS_FROM, LOGS_UNTIL = 5, 12
"""Seconds after the fault between which `kubectl logs` is tried, and must succeed every time."""


def _carried(server):
    """For each connection to the apiserver that runs through this server, its worker."""
    return [row["client"] for row in tunnel.query(server, "streams") if row["target"] == "apiserver"]


def _read_logs(survivors):
    """Returns the seconds that the slowest request took."""
    slowest = 0.0
    for via, worker in itertools.product(survivors, WORKERS):
        started = time.monotonic()
        read_log(Probe(worker).name, via)
        slowest = max(slowest, time.monotonic() - started)
    return slowest


def _sleep_until(moment):
    time.sleep(max(0.0, moment - time.monotonic()))


def _inject(lab, fault, victim):
    survivors = [host for host in lab.controllers if host != victim]
    with follow_leases(survivors[0]) as leases:
        # Each apiserver then holds a connection to each kubelet, which it will try to use again.
        _read_logs(survivors)
        carried = _carried(victim)
        timed = max(WORKERS, key=carried.count)
        wait_for("both workers renew their leases", lambda: all(renewals(leases, name) for name in WORKERS))
        # The worst moment is just before a renewal: that one then waits for all of the failover.
        _sleep_until(renewals(leases, timed)[-1] + RENEWAL_INTERVAL - 1)
        with fault(victim):
            began = time.monotonic()
            _sleep_until(began + LOGS_FROM)
            slowest = _read_logs(survivors)
            while time.monotonic() < began + LOGS_UNTIL:
                slowest = max(slowest, _read_logs(survivors))
            wait_for(
                "both workers renew their leases during the fault",
                lambda: all(renewals(leases, name)[-1] > began + 1 for name in WORKERS),
                timeout=GRACE_PERIOD,
            )
        gaps = {name: max(b - a for a, b in itertools.pairwise(renewals(leases, name))) for name in WORKERS}
    assert max(gaps.values()) < GRACE_PERIOD, f"gaps between renewals with {victim} down: {gaps}"
    shown = ", ".join(f"{name} {gaps[name]:.1f} s ({carried.count(name)} connections hit)" for name in WORKERS)
    return f"{victim}: longest gap between lease renewals {shown}; slowest kubectl logs {slowest:.1f} s"


@pytest.mark.parametrize("fault", [server_crash, silent_cut], ids=["server-crash", "controller-cut"])
def test_workers_stay_ready_and_reachable(lab, fault, report):
    wait_until_settled(lab)
    before = {worker: manual.ready_condition(worker)["lastTransitionTime"] for worker in WORKERS}
    remaining = list(lab.controllers)
    while remaining:
        # The busiest first: its connections move to another, so that most faults hit some.
        victim = max(remaining, key=lambda host: len(_carried(host)))
        remaining.remove(victim)
        report(_inject(lab, fault, victim))
        wait_until_settled(lab)
        for worker in WORKERS:
            ready = manual.ready_condition(worker)
            assert ready["status"] == "True", f"{worker} is not Ready after the fault of {victim}"
            assert ready["lastTransitionTime"] == before[worker], f"{worker} did not stay Ready with {victim} down"
