"""The faults of the chaos harness that doctor sees only as missing answers. It must not blame anything else for them."""

import signal
import threading
from contextlib import contextmanager

import pytest
from tunnelkit.commands import run, wait_for
from tunnelkit.namespaces import private_namespaces
from tunnelkit.topology import INTERNET

from support.processes import supervised, temporary_directory

from .clinic import RoutedClinic, ip

pytestmark = [pytest.mark.root, pytest.mark.needs("nft", "nsenter", "cc")]

CUT = "packets pass in both directions"
SLOW = "the path is slow or loses packets"
SYMPTOMS = [
    CUT,
    SLOW,
    r"quorum .*if running, run gotunnelctl doctor there",
    r"quorum .*no leader, although",
    r"(quorum|redundancy).* depends on ",
    r"workers .*offline: w1; .*start each that is off",
    r"daemon : not ready: [^;]*; $",
]


@pytest.fixture(scope="module")
def shared_clinic(programs):
    with private_namespaces(), temporary_directory() as directory, supervised(directory) as children:
        yield RoutedClinic(directory, programs, children).set_up()


@pytest.fixture
def clinic(shared_clinic):
    return shared_clinic


@contextmanager
def dropping(clinic, *rules):
    """The router drops these packets."""
    chain = "".join(f"{rule} drop; " for rule in rules)
    clinic.nft(f"table ip fault {{ chain forward {{ type filter hook forward priority 0; {chain}}}; }}")
    try:
        yield
    finally:
        clinic.nft("delete table ip fault")


@contextmanager
def alternating(begin, end, seconds, pause):
    """Repeats a fault until the block ends."""
    def repeat():
        while not is_over.wait(pause):
            begin()
            is_over.wait(seconds)
            end()

    is_over = threading.Event()
    (thread := threading.Thread(target=repeat)).start()
    try:
        yield
    finally:
        is_over.set()
        thread.join()


@pytest.mark.parametrize(("rules", "asked"), [
    pytest.param(["iif c3 oif w1"], ["w1"], id="server-to-worker"),
    pytest.param(["iif w1 oif c3"], ["w1"], id="worker-to-server"),
    pytest.param(["iif c3 oif c1"], ["c1", "c3"], id="between-servers"),
    pytest.param(["iif c3", "oif c3"], ["c1", "c3", "w1"], id="server-cut-off"),
    pytest.param(["oif w1"], ["w1"], id="worker-cut-off"),
])
def test_cut(clinic, rules, asked):
    with dropping(clinic, *rules):
        for name in asked:
            clinic.finding(getattr(clinic, name), " port ", CUT)
        clinic.assert_only(*SYMPTOMS)
    clinic.assert_healthy()


def test_server_that_cannot_tell_whether_a_worker_is_off(clinic):
    with dropping(clinic, "iif c3", "oif c3"):
        clinic.finding(clinic.c3, "warning workers", "may be linked to c1, c2")
        clinic.assert_only(*SYMPTOMS)
    clinic.assert_healthy()


def test_server_that_cannot_reach_the_leader(clinic):
    leader = clinic.c1.ctl("status")["leader"]
    lonely, between = (machine for machine in clinic.controllers if machine.name != leader)
    with dropping(clinic, f"iif {leader} oif {lonely.name}", f"iif {lonely.name} oif {leader}"):
        clinic.finding(lonely, "fault quorum", "no leader", "reaches the leader")
        clinic.run(between, "cluster", "transfer", between.name)
        wait_for("it has a leader again", lambda: lonely.ctl("status")["leader"] == between.name)
    clinic.assert_healthy()


def test_flapping_link(clinic):
    with dropping(clinic), alternating(
            lambda: clinic.nft("add rule ip fault forward oif w1 drop"), lambda: clinic.nft("flush table ip fault"), 0.7, 0.7):
        clinic.assert_only(*SYMPTOMS)
    clinic.assert_healthy()


@pytest.mark.parametrize(("mbit", "delay_ms", "loss_percent", "words"), [
    pytest.param(4, 20, 2, None, id="usable"),
    pytest.param(100, 0, 40, "packets", id="loss"),
    pytest.param(100, 1200, 0, SLOW, id="delay"),
    pytest.param(0.03, 0, 0, SLOW, id="rate"),
])
def test_bad_line(clinic, mbit, delay_ms, loss_percent, words):
    """The routes end with the line."""
    ends = {"w1": "10.1.0.2", INTERNET: "10.1.0.1"}
    clinic.topology.line(clinic.children, "line", ends, mbit, 2 * delay_ms, 100_000, loss_percent)
    try:
        ip(f"-n w1 route add 10.0.0.0/16 dev cable src {clinic.host('w1')}", f"route add {clinic.host('w1')}/32 dev cable")
        if words:
            clinic.finding(clinic.w1, " port ", words)
        clinic.assert_only(*SYMPTOMS)
    finally:
        clinic.children.kill("line")
    clinic.assert_healthy()


def test_path_that_drops_large_packets(clinic):
    with dropping(clinic, "iif w1 meta length > 1400", "oif w1 meta length > 1400"):
        clinic.finding(clinic.w1, " mtu ", "ip link set DEVICE mtu 1400")
        ip("-n w1 link set eth0 mtu 1400")
        clinic.assert_healthy()
    ip("-n w1 link set eth0 mtu 1500")


def test_starved_server(clinic):
    process = clinic.children.process("c3")
    with alternating(lambda: process.send_signal(signal.SIGSTOP), lambda: process.send_signal(signal.SIGCONT), 2, 0.002):
        clinic.finding(clinic.w1, " port ", "short of CPU")
        clinic.assert_only(*SYMPTOMS, "short of CPU")
    clinic.assert_healthy()


def test_reset_links(clinic):
    def resumes():
        return clinic.w1.ctl("status")["sessions"]["resumes"]

    before = resumes()
    for name in clinic.topology.addresses:
        run(*clinic.topology.launcher(name), "ss", "--tcp", "--kill", "state", "established")
    wait_for("the worker has resumed", lambda: resumes() > before)
    clinic.assert_healthy()


def test_ring(clinic):
    """It comes last, because it adds two servers."""
    clinic.machines += [clinic.controller("c4"), clinic.controller("c5")]
    pairs = [("c1", "c3"), ("c1", "c4"), ("c2", "c4"), ("c2", "c5"), ("c3", "c5")]
    with dropping(clinic, *(f"iif {{ {one}, {other} }} oif {{ {one}, {other} }}" for one, other in pairs)):
        for name in ("c3", "c4"):
            clinic.finding(clinic.c1, f" port {clinic.host(name)}", CUT)
        clinic.assert_only(*SYMPTOMS)
    clinic.assert_healthy()
