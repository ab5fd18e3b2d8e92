"""Runs measures: on each side in turn, round by round, so that noise of the machine meets all sides alike."""

import subprocess
import time
from dataclasses import dataclass
from typing import Any

from tunnelkit.processes import ChildFailed

from . import steal
from .load import Void
from .measure import Measure, Pace, Site, Stage
from .results import StageResults


@dataclass(frozen=True)
class Order:
    """What is to be run."""
    names: list[str]
    """Of measures."""
    is_long: bool = False
    runs: int | None = None
    seconds: float | None = None

    def pace(self, stage: Stage) -> Pace:
        """How a stage's measures are run."""
        usual = stage.long if self.is_long else stage.short
        return Pace(self.runs or usual.runs, self.seconds or usual.seconds)

    def measures(self, stage: Stage) -> list[Measure]:
        """Which of a stage's measures are run."""
        return [measure for measure in stage.measures if measure.name in self.names]


def run_stage(stage: Stage, order: Order, site: Site) -> StageResults | None:
    """Raises a stage and runs its measures. None if this machine can run none of them."""
    measures = []
    for measure in order.measures(stage):
        obstacle = measure.obstacle()
        if obstacle:
            print(f"  {measure.name:18}left out: {obstacle}")
        else:
            measures.append(measure)
    if not measures:
        return None
    results = StageResults.of(stage)
    try:
        with site.part() as part:
            sides = stage.raise_on(part)
            for measure in measures:
                _run_measure(measure, order.pace(stage), stage.tries, sides, part, results)
    except (AssertionError, ChildFailed, subprocess.SubprocessError) as problem:
        results.problems.append(f"{stage.title}: {problem}")
        print(f"\n  {results.problems[-1]}")
    return results


def _run_measure(measure: Measure, pace: Pace, tries: int, sides: dict[str, Any], site: Site, results: StageResults):
    print(f"  {measure.name:18}", end="", flush=True)
    began = time.monotonic()
    results.paces[measure.name] = pace
    for _ in range(pace.runs):
        try:
            stolen, measured = _run_quiet_round(measure, pace.seconds, tries, sides, site)
        except Void as problem:
            results.problems.append(f"{measure.name} on {problem}")
            print(f"  given up: {problem}")
            return
        results.add(measure, measured)
        results.stolen.setdefault(measure.name, []).append(round(stolen, 4))
    most = max(results.stolen[measure.name])
    print(f"  {time.monotonic() - began:.0f} s" + (f", the host took up to {most:.0%}" if most > steal.LIMIT else ""))


def _run_quiet_round(measure: Measure, seconds: float, tries: int, sides: dict[str, Any], site: Site) -> tuple[float, dict]:
    """The first round in which the host took little time, else the one in which it took least: that share, and the figures by side.

    What the figures are has no part in the choice.
    """
    rounds = []
    for _ in range(tries):
        watch = steal.StealWatch()
        measured = {}
        for name, side in sides.items():
            measured[name] = _run_once(measure, name, side, seconds)
            site.children.check_alive()
        rounds.append((watch.share(), measured))
        is_quiet = rounds[-1][0] <= steal.LIMIT
        print("." if is_quiet else "x", end="", flush=True)
        if is_quiet:
            break
    return min(rounds, key=lambda entry: entry[0])


def _run_once(measure: Measure, name: str, side: Any, seconds: float) -> dict[str, float]:
    """A void run is tried once more."""
    try:
        return measure.run(side, seconds)
    except Void as problem:
        print(f"\n  {measure.name} on {name} is void, trying once more: {problem}", flush=True)
    try:
        return measure.run(side, seconds)
    except Void as problem:
        raise Void(f"{name}: {problem}") from None
