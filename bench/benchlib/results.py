"""What a stage has measured: every value, the ratios round by round, and the same as JSON and back."""

import statistics
from dataclasses import asdict, dataclass, field

from .measure import NONE, Figure, Measure, Pace, Stage


@dataclass
class StageResults:
    """What came of a stage."""
    title: str
    sides: tuple[str, ...]
    compared: tuple[str, str] | None
    figures: list[Figure] = field(default_factory=list)
    paces: dict[str, Pace] = field(default_factory=dict)
    """How each measure was run."""
    values: dict[str, dict[str, list[float]]] = field(default_factory=dict)
    """By figure and side, one for each round, in the order of the rounds."""
    stolen: dict[str, list[float]] = field(default_factory=dict)
    """By measure, one for each round: the share of the processors' time that a hypervisor gave to others."""
    problems: list[str] = field(default_factory=list)
    """What could not be measured, and why."""

    @classmethod
    def of(cls, stage: Stage) -> "StageResults":
        """Nothing yet."""
        return cls(stage.title, stage.sides, stage.compared)

    @classmethod
    def from_json(cls, record: dict) -> "StageResults":
        """What `to_json` has made."""
        fields = {name: value for name, value in record.items() if name != "ratios"}
        fields["figures"] = [Figure(**figure) for figure in record["figures"]]
        fields["paces"] = {name: Pace(**pace) for name, pace in record["paces"].items()}
        return cls(**fields)

    def to_json(self) -> dict:
        """Everything, and the ratios for those who read the file by themselves."""
        return asdict(self) | {"ratios": {figure.key: self.ratios(figure.key) for figure in self.figures}}

    @property
    def subject(self) -> str:
        """The side that it is about."""
        return self.compared[0] if self.compared else self.sides[0]

    def add(self, measure: Measure, measured: dict[str, dict[str, float]]):
        """Adds one round of a measure: its figures by side."""
        for figure in measure.figures:
            if figure not in self.figures:
                self.figures.append(figure)
                self.values[figure.key] = {}
            for side, values in measured.items():
                if not figure.added_to:
                    value = values[figure.key]
                elif side != NONE:
                    value = values[figure.added_to] - measured[NONE][figure.added_to]
                else:
                    continue
                self.values[figure.key].setdefault(side, []).append(value)

    def ratios(self, key: str) -> list[float]:
        """Of the two compared sides, round by round: the two of a pair ran within seconds of each other."""
        if not self.compared:
            return []
        over, under = (self.values[key].get(side, []) for side in self.compared)
        return [one / other for one, other in zip(over, under) if other > 0]


@dataclass(frozen=True)
class Summary:
    """The median and the range of some values."""
    median: float
    least: float
    most: float

    @classmethod
    def of(cls, values: list[float]) -> "Summary | None":
        """None if there are no values."""
        return cls(statistics.median(values), min(values), max(values)) if values else None
