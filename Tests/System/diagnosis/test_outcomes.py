"""One fault, drawn by a seed. An operator follows one controller's advice, and then everything has to work.

DIAGNOSIS_SEEDS=7 or 0-9,17 chooses other seeds. Consecutive ones cover all kinds of `faults.py`.
"""

import random
import re
import time
from collections import Counter
from contextlib import ExitStack
from enum import Enum

import pytest

from support.terminal import screen

from .faults import KINDS, LIMITS
from .installation import CONTROLLERS, COREDNS, PATIENCE, installation
from .machine import FIREWALLS
from .operator import Operator
from .rules import PROGRAMS
from .seeds import seeds

pytestmark = [pytest.mark.root, pytest.mark.needs(*PROGRAMS, "conntrack", "socat", "rsync", "cc", "systemctl")]
SEEDS = seeds("0-1")
ROUNDS, PAUSE = 3, 2
NET_ADMIN = f"{1 << 12:016x}"
NOTICE_SECONDS = 12
"""In this time a fault has to show. A silent link is dropped after 8 s at most."""
REDUNDANCY_SECONDS = 15
"""A daemon reports a lack of redundancy only after it has lasted this long."""


class Outcome(Enum):
    MENDED = "the advice has mended it"
    HARMLESS = "nothing was to be done, and everything works"
    HONEST = "the controller still complains"
    SILENT = "the controller is content, but not everything works"
    FALSE_ALARM = "the controller complains of a healthy cluster"


class Bench:
    """Keeps one installation for all seeds, unless one leaves it broken."""

    def __init__(self, programs):
        self._programs, self._stack, self._site = programs, ExitStack(), None
        self.outcomes = Counter()

    def healthy_site(self):
        if self._site and self._site.failures():
            print("The seed before has left the installation broken.")
            self.close()
        if not self._site:
            self._site = self._stack.enter_context(installation(self._programs))
            assert self._site.failures() == []
        return self._site

    def close(self):
        self._site = None
        self._stack.close()

    def summary(self):
        counts = ", ".join(f"{self.outcomes[outcome]} {outcome.name}" for outcome in Outcome)
        harmful = self.outcomes.total() - self.outcomes[Outcome.HARMLESS]
        share = f"{self.outcomes[Outcome.MENDED]} of the {harmful} that were not harmless are mended"
        return f"{self.outcomes.total()} of {len(SEEDS)} seeds were judged: {counts}; {share}"


@pytest.fixture(scope="module")
def bench(programs, pytestconfig):
    if not (FIREWALLS / "installed").exists() or not COREDNS.exists():
        pytest.skip("ufw or CoreDNS is not unpacked; run scripts/setup kubernetes")
    bench = Bench(programs)
    try:
        yield bench
    finally:
        bench.close()
        plugins = pytestconfig.pluginmanager
        with plugins.get_plugin("capturemanager").global_and_fixture_disabled():
            plugins.get_plugin("terminalreporter").write_line(f"\n{bench.summary()}")


def lasting_complaints(operator):
    """For a moment after a boot, a complaint is true."""
    deadline = time.monotonic() + PATIENCE
    while (complaints := operator.look()) and time.monotonic() < deadline:
        time.sleep(PAUSE)
    return complaints


def follow_advice(site, operator, fault):
    """Returns whether anything was done, and the complaints that remain."""
    rounds, last_change = 0, time.monotonic()
    while True:
        waited = time.monotonic() - last_change - (REDUNDANCY_SECONDS if fault.concerns_redundancy else 0)
        complaints = operator.look()
        is_content = not complaints and (rounds > 0 or waited > NOTICE_SECONDS)
        if rounds < ROUNDS and operator.act(complaints, fault):
            rounds, last_change = rounds + 1, time.monotonic()
            site.failures(patience=PAUSE)
        elif is_content or waited > PATIENCE:
            return rounds > 0, complaints
        else:
            time.sleep(PAUSE)


def first_failures(site, fault, chance):
    """The faulty machine boots last, because that may end its fault."""
    if failures := site.failures():
        return "as it is", failures
    others = [name for name in CONTROLLERS if name != fault.machine]
    for name in (*(others if fault.concerns_redundancy else [chance.choice(others)]), fault.machine):
        with site.without(name):
            if name in CONTROLLERS and (failures := site.failures()):
                return f"without {name}", failures
    if failures := site.failures():
        return f"after a reboot of {fault.machine}", failures
    return None


def judge(site, operator, fault, chance):
    has_acted, complaints = follow_advice(site, operator, fault)
    if complaints:
        for complaint in complaints:
            operator.note(f"It remains: {complaint}")
        operator.note(f"It fails: {', '.join(site.failures(patience=PAUSE)) or 'nothing'}")
        return Outcome.HONEST
    operator.note("The controller is content.")
    if failed := first_failures(site, fault, chance):
        operator.note(f"It fails {failed[0]}: {', '.join(failed[1])}")
        return Outcome.SILENT
    operator.note("Every probe succeeds.")
    if fault.must_be_named and not operator.has_undone:
        operator.note("No probe fails, but the fault is still there.")
        return Outcome.SILENT
    return Outcome.MENDED if has_acted else Outcome.HARMLESS


@pytest.mark.parametrize("name", ["c1", "w1"])
def test_the_daemons_have_only_what_their_units_grant(bench, name):
    machine = bench.healthy_site()[name]
    status = machine.shell(f"cat /proc/$(systemctl show --value --property=MainPID {machine.unit})/status")
    fields = dict(line.split()[:2] for line in status.splitlines() if len(line.split()) > 1)
    assert (fields["Uid:"], fields["CapEff:"], fields["Seccomp:"]) == (machine.shell("id -u gotunnel").strip(), NET_ADMIN, "2")


def test_a_healthy_report_on_all_machines_fits_the_screen(bench):
    site = bench.healthy_site()
    assert lasting_complaints(Operator(site, "c1")) == []
    text = screen(site["c1"].sandbox.command("gotunnelctl", "doctor", "--nodes"))
    print(text)
    assert "0 faults, 0 warnings" in text and "left out" not in text


def test_a_machine_that_is_off_has_lost_its_kernels_state(bench):
    site = bench.healthy_site()
    site["w2"].shell("iptables-legacy -P OUTPUT DROP; ip route add throw 10.9.0.0/16 table 52; ip rule add lookup 52")
    with site.without("w2"):
        state = site["w2"].shell("nft list ruleset; iptables-legacy -S; ip rule; ip -4 route show table all; ip link")
    assert not re.search(r"gotunnel|flannel|DROP|(table|lookup) \d", state), state


@pytest.mark.parametrize(("seed", "kind"), [
    pytest.param(seed, kind, id=f"{seed}-{kind.__name__}") for seed in SEEDS for kind in [KINDS[seed % len(KINDS)]]])
def test_one_controllers_advice_makes_everything_work(bench, seed, kind, report):
    chance = random.Random(f"outcome {seed}")
    site, seat = bench.healthy_site(), chance.choice(CONTROLLERS)
    if alarms := lasting_complaints(Operator(site, seat)):
        bench.outcomes[Outcome.FALSE_ALARM] += 1
        bench.close()
        pytest.fail("\n".join([Outcome.FALSE_ALARM.value, *map(str, alarms)]), pytrace=False)
    operator = Operator(site, seat)
    try:
        fault = kind(site, chance)
        outcome = judge(site, operator, fault, chance)
        if not operator.has_undone:
            fault.undo()
        site[fault.machine].is_spoilt |= outcome in (Outcome.HONEST, Outcome.SILENT)
        site.restore()
    except BaseException:
        print(operator.diary)
        bench.close()
        raise
    bench.outcomes[outcome] += 1
    heading = f"{outcome.name}: {kind.__name__} on {fault.machine}, seen from {seat}"
    print(f"\n{heading} {fault.detail}\n{operator.diary}")
    is_unmended = outcome in (Outcome.SILENT, Outcome.HONEST)
    if is_unmended and kind not in LIMITS:
        pytest.fail(f"{heading}: {outcome.value}", pytrace=False)
    report(heading + (f"; a known limit: {LIMITS[kind]}" if is_unmended else ""))
