"""What a benchmark is made of: figures, the measures that yield them, and stages, which several measures share."""

import tempfile
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any, Callable, Iterator

from tunnelkit.processes import Children

from .load import Load

NONE, THEIRS, OURS = "direct", "haproxy", "gotunnel"


@dataclass(frozen=True)
class Figure:
    """A number that a measure yields."""
    key: str
    label: str
    unit: str
    more_is_better: bool = False
    digits: int = 0
    added_to: str = ""
    """The key of another figure of the same measure: this one is what a relay adds to what `direct` has there."""


@dataclass(frozen=True)
class Pace:
    """How often a measure runs on each side, and for how many seconds (if that is for us to say)."""
    runs: int
    seconds: float


@dataclass(frozen=True)
class Measure:
    """A named load. `run` gets one side of its stage and the seconds to run, and returns a value for each figure."""
    name: str
    about: str
    figures: tuple[Figure, ...]
    run: Callable[[Any, float], dict[str, float]]
    obstacle: Callable[[], str] = lambda: ""
    """Says why this machine cannot run it, if so."""


@dataclass(frozen=True)
class Site:
    """Where a stage is raised: a folder, children that end with it, and the programs to measure."""
    directory: Path
    children: Children
    programs: Path
    load: Load
    congestion_control: str = "cubic"
    """Of all connections over a slow link."""
    afterwards: ExitStack = field(default_factory=ExitStack)
    """What is to be undone when the children have ended."""

    @contextmanager
    def part(self) -> Iterator["Site"]:
        """A site of its own inside this one, for what is to end before this one does."""
        directory = Path(tempfile.mkdtemp(dir=self.directory))
        with ExitStack() as afterwards, Children(directory) as children:
            yield replace(self, directory=directory, children=children, afterwards=afterwards)


@dataclass(frozen=True)
class Stage:
    """Measures on the same things, each side of which takes its turn in every round."""
    title: str
    sides: tuple[str, ...]
    compared: tuple[str, str] | None
    """The ratio of which side to which is told."""
    measures: tuple[Measure, ...]
    raise_on: Callable[[Site], dict[str, Any]]
    """Starts what is measured. Returns what a measure gets, by side."""
    short: Pace = Pace(3, 2.0)
    long: Pace = Pace(7, 5.0)
    tries: int = 1
    """How often a round is run at most while a hypervisor takes the processors away; for measures that they bound."""
