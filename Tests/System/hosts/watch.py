"""What senders and a wiretap say together: everything arrives, and nothing can be read on the way."""

import time
from collections import Counter

from tunnelkit.commands import TIMEOUT
from tunnelkit.senders import ROUNDS_PER_SECOND, Echoes, Flow, Senders, Session
from tunnelkit.topology import INTERNET

from .host import WEBSITE

WATCHED_PORT = 30003
"""A NodePort, which the filter admits."""


def _labels(senders):
    return {sender.label for sender in senders}


def _silent(senders, since):
    """A fault may cost a lasting connection, so only UDP flows and new connections have to come back."""
    return [sender.label for sender in senders if sender.echoed <= since and not isinstance(sender, Session)]


def _polls():
    deadline = time.monotonic() + TIMEOUT
    while time.monotonic() < deadline:
        yield
        time.sleep(0.1)


def _failure(headline, lines):
    return AssertionError("\n  ".join([f"{headline}:", *sorted(lines)]))


class Watch:
    """Each `when` begins the message of a failure."""

    def __init__(self, tap, line="an uplink"):
        self._tap = tap
        self._line = line
        self._permitted = set()
        """The labels of the senders that are not meant for the tunnel."""

    def _leak(self, when, sightings):
        return _failure(f"{when}, payload crossed {self._line} unencrypted", (
            f"{seen.label}: {count} x {seen.source} > {seen.destination} on {seen.device}" for seen, count in sightings.items()))

    def _take(self, when, excused):
        """Returns the sightings of the `excused` labels, and fails on any other that is not permitted."""
        sightings = self._tap.take()
        allowed = self._permitted | excused
        if leaks := {seen: count for seen, count in sightings.items() if seen.label not in allowed}:
            raise self._leak(when, leaks)
        return Counter({seen: count for seen, count in sightings.items() if seen.label in excused})

    def assert_no_leak(self, when):
        self._take(when, set())

    def wait_until_seen(self, senders, when="during a control"):
        """These senders are not meant for the tunnel, so the wiretap must see each of them, and may from now on."""
        unseen = _labels(senders)
        self._permitted |= unseen
        for _ in _polls():
            unseen -= {seen.label for seen in self._take(when, unseen)}
            if not unseen:
                return
        raise _failure(f"{when}, these did not cross {self._line}", unseen)

    def assert_sees(self, places, version=4):
        flows = [Flow(place, INTERNET, WEBSITE[version], WATCHED_PORT) for place in places]
        with Echoes(flows), Senders(flows) as senders:
            self.wait_until_seen(senders.all)

    def assert_all_arrive(self, senders, when, only=lambda flow: True):
        awaited, since = [sender for sender in senders.all if only(sender.flow)], senders.round
        for _ in _polls():
            silent = _silent(awaited, since)
            self.assert_no_leak(when)
            if not silent:
                return
        raise _failure(f"{when}, these do not arrive", silent)

    def settle(self, senders, when, but=()):
        """A machine cannot protect a destination before it has learned of it. So the watch begins with a clean round trip."""
        watched = _labels(senders.all) - _labels(but)
        self._permitted = (self._permitted | _labels(but)) - watched
        since, latest = senders.round, None
        for _ in _polls():
            if sightings := self._take(when, watched):
                since, latest = senders.round, sightings
            if not (silent := _silent(senders.all, since)):
                return
        is_still_leaking = senders.round < since + 3 * ROUNDS_PER_SECOND
        raise self._leak(when, latest) if is_still_leaking else _failure(f"{when}, these do not arrive", silent)
