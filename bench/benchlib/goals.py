"""What gotunnel should reach, in two grades."""

import statistics
from dataclasses import dataclass

from . import access_lines, cable, pod_loss
from .results import StageResults

RESUME_MS = 50
"""What a resumed session may take beyond four round trips."""


@dataclass(frozen=True)
class Goal:
    """A bound on the median of a figure: of its ratio to the other side, or of gotunnel's own value."""
    text: str
    key: str
    good: float
    acceptable: float
    at_least: bool = False
    of_ratio: bool = True


@dataclass(frozen=True)
class Verdict:
    """How a goal was met: `met`, `acceptable` or `MISSED`."""
    goal: Goal
    value: float
    grade: str


def _goals() -> tuple[Goal, ...]:
    bulk = [(f"{way}{streams}", f"bulk {way}, {streams} stream{'s'[:streams - 1]}") for streams in (1, 8) for way in ("up", "down")]
    round_trip = cable.ROUND_TRIP_MS
    return (
        *(Goal(f"{label}, to HAProxy", f"{key}_gbit", 1.5, 1.25, at_least=True) for key, label in bulk),
        *(Goal(f"CPU per GB, {label}, to HAProxy", f"{key}_cpu", 0.6, 0.75) for key, label in bulk),
        Goal("HTTP, 64 keep-alive, to HAProxy", "http64_rate", 1.5, 1.2, at_least=True),
        Goal("CPU per request, 1 keep-alive, to HAProxy", "http1_cpu", 1.0, 1.0),
        Goal("MiB resident, idle client", "resident_total", 25, 25, of_ratio=False),
        Goal("% of a core, 10000 idle sessions", "fleet10000_cpu", 15, 15, of_ratio=False),
        Goal("KiB for each of 10000 idle sessions", "fleet10000_memory", 32, 32, of_ratio=False),
        Goal("new connections, to HAProxy", "connect_rate", 5.0, 4.0, at_least=True),
        *(Goal(f"KiB for each of {streams} idle streams, {end}", f"idle{streams}_{end}", 16, 24, of_ratio=False)
          for streams in (1000, 10_000) for end in ("client", "server")),
        Goal("ms to resume on loopback", "resume_ms", RESUME_MS, RESUME_MS, of_ratio=False),
        Goal(f"ms to resume, {round_trip} ms round trip", "slow-resume_ms", 4 * round_trip + RESUME_MS,
             4 * round_trip + RESUME_MS, of_ratio=False),
        Goal("ms p99 beside bulk, slow link", "slow_beside_p99", round_trip + 15, round_trip + 15, of_ratio=False),
        Goal("p99 beside bulk, 1 % loss, to plain TCP", "lossy_beside_p99", 1.2, 1.2),
        Goal("bulk up, 1 % loss, to plain TCP", "lossy_up", 0.95, 0.85, at_least=True),
        Goal("bulk down, 1 % loss, to plain TCP", "lossy_down", 0.95, 0.85, at_least=True),
        Goal("ms p99 to connect beside bulk, behind Squid", "proxied_p99", 3000, 3000, of_ratio=False),
        Goal("bulk down, long path, to plain TCP", "long_mbit", 0.9, 0.7, at_least=True),
        Goal("packets, clean path, to wireguard-go", "packets1_mbit", 2, 1.5, at_least=True),
        Goal("pods, clean path, to wireguard-go without an overlay", "overlay_controller_mbit", 2.5, 2, at_least=True),
        Goal("IPv6 in VXLAN, to IPv4", "dualstack_mbit", 0.9, 0.9, at_least=True),
        # Without loss both tunnels fill the line, and their headers decide.
        *(Goal(f"pods' downloads, {loss} % loss, to wireguard-go", f"podloss{loss}_mbit", 1, 0.95, at_least=True)
          for loss in pod_loss.LOSS_PERCENTS),
        *(Goal(f"pod's request, {loss} % loss, to plain TCP", f"podloss{loss}_to_plain", 1.1, 1.25, of_ratio=False)
          for loss in pod_loss.LOSS_PERCENTS),
        *(Goal(f"pods' downloads, {line.name}, to plain TCP", f"line_{line.name}_down", 0.9, 0.75, at_least=True)
          for line in access_lines.LINES if not line.has_neighbour),
        *(Goal(f"pod's round trip, {line.name}, to plain TCP", f"line_{line.name}_p50", 0.5, 1)
          for line in access_lines.LINES if not line.has_neighbour),
        *(Goal(f"pods' share, {line.name}, to plain TCP", f"line_{line.name}_{line.directions[0]}", 0.8, 0.75, at_least=True)
          for line in access_lines.LINES if line.has_neighbour),
        *(Goal(f"Mbit/s of packets, 0.5 % loss, {count} at once", f"packetloss{count}_mbit", 70, 70, at_least=True, of_ratio=False)
          for count in (1, 8)),
        *(Goal(f"bulk {way}, OpenSSL to BoringSSL", f"tls_{way}1_gbit", 0.85, 0.85, at_least=True) for way in ("up", "down")),
    )


def judge(stages: list[StageResults]) -> list[Verdict]:
    """A verdict on each goal that was measured."""
    verdicts = []
    for goal in _goals():
        for results in stages:
            if goal.key in results.values:
                values = results.ratios(goal.key) if goal.of_ratio else results.values[goal.key][results.subject]
                if values:
                    verdicts.append(_judge_one(goal, statistics.median(values)))
    return verdicts


def _judge_one(goal: Goal, value: float) -> Verdict:
    def holds(bound: float) -> bool:
        return value >= bound if goal.at_least else value <= bound

    return Verdict(goal, value, "met" if holds(goal.good) else "acceptable" if holds(goal.acceptable) else "MISSED")


def lines_of(verdicts: list[Verdict]) -> list[str]:
    """A line for each, with both bounds where they differ."""
    lines = []
    for verdict in verdicts:
        goal = verdict.goal
        bound = f"{'>=' if goal.at_least else '<='} {goal.good:g}"
        if goal.acceptable != goal.good:
            bound += f" ({goal.acceptable:g})"
        lines.append(f"  {verdict.grade:10} {goal.text:44}{verdict.value:7.2f}  {bound}")
    return lines
