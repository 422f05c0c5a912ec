"""Measures in short turns.

The speed of a shared machine can drift by a factor of two within a minute. Turns that are a second apart meet
nearly the same machine, so the median of their ratios shows differences that longer measurements hide.
"""

from collections.abc import Callable
from typing import NamedTuple

from rounds import Figures, Lines
from workloads import VALUE_BYTES, Target, settle

SETTLE_SAMPLE_S = 0.1
VALUE_SIZES = 32


class Load(NamedTuple):
    line: str
    target: Target
    # Measures the turn with this number.
    run: Callable[[int], Figures]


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
