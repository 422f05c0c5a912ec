"""Measures in short turns, and sums them up.

The speed of a shared machine can drift by a factor of two within a minute. Turns that are a second apart meet
nearly the same machine, so the median of their ratios shows differences that longer measurements hide.
"""

import statistics
from collections.abc import Callable, Sequence
from typing import NamedTuple

from workloads import VALUE_BYTES, Figures, Lines, Target, settle

SETTLE_SAMPLE_S = 0.1
VALUE_SIZES = 32


class Load(NamedTuple):
    line: str
    target: Target
    # Measures the turn with this number.
    run: Callable[[int], Figures]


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


def in_turns(loads: list[Load], rounds: int) -> Lines:
    """Gives each load one turn in each round. Every other round runs backwards, so that no load is always first."""
    for number in range(rounds):
        order = reversed(loads) if number % 2 else loads
        for load in order:
            yield load.line, load.run(number)
            settle(load.target.pids, sample_s=SETTLE_SAMPLE_S)


def value_bytes(turn: int) -> int:
    """Varies the size of values, because the puts of `slipring-bench dynamodb` would repeat those of the last turn."""
    return VALUE_BYTES + turn % VALUE_SIZES


def quartiles(values: Sequence[float]) -> Spread:
    if len(values) == 1:
        return extremes(values)
    low, median, high = statistics.quantiles(values, method="inclusive")
    return Spread(median, low, high)


def extremes(values: Sequence[float]) -> Spread:
    return Spread(statistics.median(values), min(values), max(values))
