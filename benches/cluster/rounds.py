"""Measures in rounds, and sums them up.

A round maps the name of each line, such as a server and a request, to the figures that were measured for it.
"""

import statistics
import sys
from collections.abc import Callable, Generator, Iterable, Sequence
from typing import Generic, NamedTuple, TypeVar

from report import say

Line = TypeVar("Line")
Figures = dict[str, float]
Lines = Generator[tuple[str, Figures], None, None]


class Spread(NamedTuple):
    median: float
    low: float
    high: float

    @property
    def digits(self) -> int:
        """The decimals that a ratio of this size needs."""
        return 2 if self.median < 2 else 1

    def numbers(self, digits: int) -> list[str]:
        return [f"{number:,.{digits}f}" for number in self]

    def text(self, digits: int) -> str:
        median, low, high = self.numbers(digits)
        return median if low == high else f"{median} ({low} to {high})"


class Rounds(Generic[Line]):
    """A round may lack a line or a figure, and then does not count for it."""

    def __init__(self, rounds: list[dict[Line, Figures]]) -> None:
        self.rounds = rounds

    @property
    def lines(self) -> list[Line]:
        return list(dict.fromkeys(line for lines in self.rounds for line in lines))

    def values(self, line: Line, figure: str) -> list[float]:
        return [lines[line][figure] for lines in self.rounds if figure in lines.get(line, {})]

    def median(self, line: Line, figure: str) -> float:
        return statistics.median(self.values(line, figure))

    def text(self, line: Line, figure: str, digits: int = 0) -> str:
        return f"{self.median(line, figure):,.{digits}f}"

    def ratios(self, figure: str, line: Line, *bases: Line) -> list[float]:
        """Divides by the highest of the bases within each round, where all have met nearly the same machine."""
        ratios = []
        for lines in self.rounds:
            if all(figure in lines.get(name, {}) for name in [line, *bases]):
                divisor = max(lines[base][figure] for base in bases)
                if divisor:
                    ratios.append(lines[line][figure] / divisor)
        return ratios


def in_rounds(name: str, count: int, measure: Callable[[int], Iterable[tuple[Line, Figures]]]) -> Rounds[Line]:
    """`measure` gets the number of a round, and yields its lines."""
    rounds = []
    for number in range(count):
        say(f"{name}: round {number + 1} of {count}")
        rounds.append(dict(measure(number)))
    return Rounds(rounds)


def checked(line: str, figures: Figures) -> Figures:
    """Returns the figures as a report stores them, if all their requests have succeeded."""
    if figures.get("failed") or figures.get("rate") == 0:
        sys.exit(f"{line}: requests have failed, or none was answered in time")
    return {name: round(value, 3) for name, value in figures.items()}


def quartiles(values: Sequence[float]) -> Spread:
    if len(values) == 1:
        return extremes(values)
    low, median, high = statistics.quantiles(values, method="inclusive")
    return Spread(median, low, high)


def extremes(values: Sequence[float]) -> Spread:
    return Spread(statistics.median(values), min(values), max(values))
