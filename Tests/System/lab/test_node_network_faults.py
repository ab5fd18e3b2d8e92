"""The node network while servers die, controllers are cut off, and a pod floods it."""

import contextlib
import itertools

import pytest
from labkit import tunnel
from labkit.lab import ORDINARY_NODE, WORKERS, wait_for
from labkit.probes import Probe

from . import flood, podnet
from .faults import server_down, silent_cut
from .health import read_log, wait_until_settled
from .labs import CALICO, FLANNEL, QUICK, Stage
from .stream import follow

pytestmark = [pytest.mark.labs(CALICO, FLANNEL), pytest.mark.stage(Stage.DISRUPTIVE)]

COUNTER = "n=0; while :; do echo $((n += 1)); usleep 50000; done"


@pytest.fixture(autouse=True)
def _settled(lab):
    wait_until_settled(lab)


def _shown(pauses):
    return "longest pause: " + ", ".join(f"{host} {seconds:.2f} s" for host, seconds in pauses.items())


@pytest.mark.parametrize("fault", [server_down, silent_cut])
@pytest.mark.parametrize("peer", ["w2", ORDINARY_NODE])
def test_transfer_survives_the_loss_of_each_controller(lab, peer, fault, report):
    """It must go on while the fault lasts, so only the other servers can bring the recovery."""
    pauses = {}
    with podnet.transfer(podnet.pod("w1"), podnet.pod(peer)) as running:
        for victim in lab.controllers:
            pauses[victim] = running.pause_during(fault(victim))
            wait_until_settled(lab)
    report(_shown(pauses))


def test_controller_whose_server_is_down_reaches_the_workers(lab, report):
    pauses = {}
    for victim in lab.controllers:
        with podnet.transfer(podnet.pod(victim), podnet.pod("w1")) as running:
            pauses[victim] = running.pause_during(_down_but_reading_logs(victim))
            wait_until_settled(lab)
    report(_shown(pauses))


@contextlib.contextmanager
def _down_but_reading_logs(host):
    with server_down(host):
        yield
        for worker in WORKERS:
            read_log(Probe(worker).name, host)
        assert tunnel.pid(host) == "0", f"the server of {host} has come back"


def _crash_and_wait_for_restart(host):
    crashed = tunnel.pid(host)
    tunnel.crash(host)
    wait_for("another server runs", lambda: tunnel.pid(host) not in (crashed, "0"))


@pytest.mark.labs(QUICK, CALICO, FLANNEL)
def test_exec_survives_a_crash_of_its_server(lab, report):
    pauses = {}
    for host in lab.controllers:
        with follow("exec", Probe("w1").name, "--", "sh", "-c", COUNTER, via=host) as lines:
            lines.take()
            _crash_and_wait_for_restart(host)
            wait_until_settled(lab)
            for _ in range(len(lines.received) + 5):
                lines.take()
            times, numbers = zip(*lines.received, strict=True)
        assert list(numbers) == [str(number + 1) for number in range(len(numbers))]
        pauses[host] = max(later - earlier for earlier, later in itertools.pairwise(times))
    report(_shown(pauses))


@pytest.mark.labs(FLANNEL)
@pytest.mark.parametrize(
    ("source", "target", "narrow"),
    [("w1", "c1", ("w1", "eth0")), ("c1", "w1", ("nat1", "w1")), ("w2", "w1", ("nat1", "w1"))],
    ids=["from-worker", "from-controller", "relayed"],
)
def test_flood_delays_no_lease(lab, source, target, narrow, report):
    with flood.narrow_link(*narrow):
        report(flood.assert_harmless(lab, podnet.pod(source), podnet.pod(target), mbit=25))
