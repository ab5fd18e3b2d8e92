"""Tables with two lines for each figure: the medians and, below, the range of the runs."""

from .measure import Figure
from .results import StageResults, Summary

LABEL, CELL = 30, 14


def lines_of(results: StageResults) -> list[str]:
    """What a stage has measured."""
    heads = [*results.sides, *(["ratio"] if results.compared else [])]
    lines = [row(results.title if len(results.title) < LABEL else "", heads), "-" * max(78, len(row("", heads)))]
    if len(results.title) >= LABEL:
        lines.insert(0, results.title)
    for figure in results.figures:
        cells = [cell(Summary.of(results.values[figure.key].get(side, [])), figure.digits) for side in results.sides]
        if results.compared:
            cells.append(cell(Summary.of(results.ratios(figure.key)), 2))
        lines += two_rows(figure, cells)
    return lines


def two_rows(figure: Figure, cells: list[tuple[str, str]]) -> list[str]:
    """The lines of a figure; of each cell the first text is for the upper line, the second for the lower."""
    return [row(figure.label, [above for above, _ in cells]), row(f"    {figure.unit}", [below for _, below in cells])]


def row(label: str, cells: list[str]) -> str:
    """A line; the first cell is a little narrower, as the label needs the place."""
    return (f"{label:{LABEL}}" + "".join(f"{text:>{CELL - (index == 0)}}" for index, text in enumerate(cells))).rstrip()


def cell(summary: Summary | None, digits: int) -> tuple[str, str]:
    """Median and range; a dash for what there is not, and for what is nothing throughout."""
    if summary is None or summary.least == summary.most == 0:
        return "-", ""
    return number(summary.median, digits), f"{number(summary.least, digits)}-{number(summary.most, digits)}"


def number(value: float, digits: int) -> str:
    """Six characters at most (a thousand as `k`), so that a range fits into a cell."""
    if abs(value) >= 10_000:
        return f"{value / 1000:.0f}k" if abs(value) >= 100_000 else f"{value / 1000:.1f}k"
    return f"{value:.{min(digits, 1 if abs(value) >= 100 else 2)}f}"
