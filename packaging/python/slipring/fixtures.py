"""The fixtures, which pytest finds through this package's entry point."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from . import Node, start


@pytest.fixture
def slipring_seed() -> str | Path | None:
    """The seed folder of `slipring_node`. Override this fixture to name one."""
    return None


@pytest.fixture
def slipring_node(slipring_seed: str | Path | None) -> Iterator[Node]:
    """An in-memory node for this test alone."""
    with start(slipring_seed) as node:
        yield node
