"""A worker's connections to the apiserver while each server is killed, and while each controller loses power.

The tests do not ask which controller carries a connection. They hold it until it ends, and so its controller's turn comes.
"""

import contextlib
import itertools
import time
from dataclasses import dataclass

import pytest
from labkit.lab import ORDINARY_NODE, get, kubectl, wait_for

from . import callers
from .callers import LEASE, STREAMS, TICK, Leader, Stream, Way
from .faults import server_down, silent_cut
from .health import wait_until_settled
from .labs import FLANNEL, K3S, Stage

pytestmark = [pytest.mark.labs(FLANNEL, K3S), pytest.mark.stage(Stage.DISRUPTIVE)]

WORKER = "w1"
OUTAGE = 8
LEASE_DURATION = 15
"""Seconds without a renewal after which another candidate may take a lease."""
DEAD_CONNECTION = 45
"""Seconds of silence after which client-go gives up an HTTP/2 connection."""
SILENCE = 4
"""Seconds without progress after which a connection is taken to hang."""

GOES_ON, RECONNECTED, ENDED, HANGS = "goes on", "reconnected", "ended", "hangs"


@dataclass(frozen=True)
class Outcome:
    """What one fault did to one caller."""

    caller: callers.Caller
    state: str
    seconds: float
    """The longest pause, or the time from the fault to the caller's end."""
    last_words: list[str]

    def __str__(self):
        forms = {GOES_ON: "{:.1f}", RECONNECTED: "{:.1f} (reconnected)", ENDED: "ended after {:.1f}", HANGS: "hangs > {:.1f}"}
        return f"{self.caller.kind} {forms[self.state].format(self.seconds)}"


@pytest.fixture(scope="module")
def ways(lab):
    """Those that may lead to any apiserver, and those that name a controller."""
    wait_until_settled(lab)
    # An agent of k3s balances between the servers by itself.
    endpoint = "127.0.0.1:6444" if lab == K3S else f"{lab.endpoint}:6443"
    nodes = (WORKER, ORDINARY_NODE) if lab.ordinary_node else (WORKER,)
    to_any = [way for node in nodes for way in (Way(node, "endpoint", endpoint), callers.from_pod(node))]
    to_one = [Way(WORKER, host, f"10.0.0.1{host[1:]}:6443") for host in lab.controllers]
    with callers.prepared(to_any + to_one):
        yield to_any, to_one


@pytest.fixture
def held(ways):
    to_any, to_one = ways
    everyone = [*map(Leader, to_any), *(Stream(way, kind) for way in to_any for kind in STREAMS)]
    everyone += [Stream(way, "watch") for way in to_one]
    with contextlib.ExitStack() as running:
        for caller in everyone:
            running.callback(caller.stop)
            caller.start()
        yield everyone


def _wait_for_progress(held, leases):
    """Of each caller that has not ended."""
    since = time.monotonic()
    for caller in held:
        wait_for(f"{caller} goes on", lambda c=caller: c.lines.ended or max(c.progress(leases), default=0) > since)


def _hangs(caller, leases):
    return not caller.lines.ended and time.monotonic() - caller.progress(leases)[-1] > SILENCE


def _outcome(caller, leases, began, sockets):
    if caller.kind != LEASE:
        caller.assert_complete()
    if caller.lines.ended:
        return Outcome(caller, ENDED, caller.lines.ended - began, caller.last_words())
    times = [*caller.progress(leases), time.monotonic()]
    pause = max(later - earlier for earlier, later in itertools.pairwise(times) if later > began)
    if _hangs(caller, leases):
        return Outcome(caller, HANGS, pause, caller.last_words())
    is_new = caller.kind == LEASE and not sockets[caller] & caller.sockets()
    return Outcome(caller, RECONNECTED if is_new else GOES_ON, pause, caller.last_words())


@contextlib.contextmanager
def _ready(lab, held, victim):
    """Yields the renewals and the leaders' sockets, once every caller makes progress."""
    with callers.observed(next(host for host in lab.controllers if host != victim)) as leases:
        _wait_for_progress(held, leases)
        ended = [f"{caller}: {caller.last_words()}" for caller in held if caller.lines.ended]
        assert not ended, "\n".join([f"these ended before the fault of {victim}", *ended])
        yield leases, {caller: caller.sockets() for caller in held if caller.kind == LEASE}


def _restart_broken(outcomes):
    for outcome in outcomes:
        if outcome.state in (ENDED, HANGS):
            outcome.caller.start()


def _table(outcomes):
    lines = []
    for victim, of_fault in outcomes.items():
        for way in dict.fromkeys(outcome.caller.way for outcome in of_fault):
            shown = ", ".join(str(outcome) for outcome in of_fault if outcome.caller.way == way)
            lines.append(f"{victim} down, {way.node} to {way.name}: {shown}")
    return [f"longest pauses in seconds; a lease is renewed every 2, and a stream has a line every {TICK}", *lines]


def _judge(outcomes, is_allowed, report):
    """At the end, so that a failure has all figures too."""
    table = _table(outcomes)
    wrong = [
        f"with {victim} down, {outcome.caller}: {outcome}; {outcome.last_words}"
        for victim, of_fault in outcomes.items()
        for outcome in of_fault
        if outcome.caller.way.node == WORKER
        and not (is_allowed(outcome) and (outcome.caller.kind != LEASE or outcome.seconds < LEASE_DURATION))
    ]
    if wrong:
        pytest.fail("\n".join(wrong + table), pytrace=False)
    for line in table:
        report(line)


def test_connections_outlast_each_server(lab, held, report):
    """They must go on while the server is down, and also when it returns."""
    outcomes = {}
    for victim in lab.controllers:
        with _ready(lab, held, victim) as (leases, sockets):
            began = time.monotonic()
            with server_down(victim):
                time.sleep(OUTAGE)
                hanging = {caller: _outcome(caller, leases, began, sockets) for caller in held if _hangs(caller, leases)}
            wait_until_settled(lab)
            _wait_for_progress([caller for caller in held if caller not in hanging], leases)
            outcomes[victim] = [hanging.get(caller) or _outcome(caller, leases, began, sockets) for caller in held]
        _restart_broken(outcomes[victim])
    _judge(outcomes, lambda outcome: outcome.state == GOES_ON, report)


def _wait_for_the_cluster(lab):
    wait_until_settled(lab)
    wait_for("the ClusterIP leads to every apiserver",
             lambda: len(get("endpointslice", "kubernetes")["endpoints"]) == len(lab.controllers))
    kubectl("wait", "--for=condition=Ready", "nodes", "--all", "--timeout=170s")


def test_leaders_outlast_each_controller(lab, held, report):
    """A stream from the dead apiserver must end. The first cut that hits the ordinary Node lasts until client-go notices."""
    outcomes, has_waited = {}, False
    ordinary = [caller for caller in held if caller.way.node == ORDINARY_NODE]
    for victim in lab.controllers:
        with _ready(lab, held, victim) as (leases, sockets), silent_cut(victim):
            began = time.monotonic()
            time.sleep(LEASE_DURATION)
            if not has_waited and any(_hangs(caller, leases) for caller in ordinary):
                time.sleep(began + DEAD_CONNECTION + 2 - time.monotonic())
                has_waited = True
            outcomes[victim] = [_outcome(caller, leases, began, sockets) for caller in held]
        _wait_for_the_cluster(lab)
        _restart_broken(outcomes[victim])

    def is_allowed(outcome):
        return outcome.state in (GOES_ON, RECONNECTED if outcome.caller.kind == LEASE else ENDED)

    _judge(outcomes, is_allowed, report)
    hit = {outcome.caller for outcome in itertools.chain(*outcomes.values()) if outcome.state != GOES_ON}
    assert not [str(caller) for caller in held if caller not in hit], "no cut hit these"
