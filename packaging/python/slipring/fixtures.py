"""The fixtures, which pytest finds through this package's entry point."""

from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from . import Node, Triggers, start


@pytest.fixture
def slipring_seed() -> str | Path | None:
    """The seed folder of `slipring_node`. Override this fixture to name one."""
    return None


@pytest.fixture
def slipring_seed_vars() -> Mapping[str, str]:
    """The values for the templates of the seed. Override this fixture to supply some."""
    return {}


@pytest.fixture
def slipring_triggers() -> Triggers | None:
    """The triggers of `slipring_node`. Override this fixture to define some."""
    return None


@pytest.fixture
def slipring_lambda_endpoint() -> str | None:
    """Where `slipring_node` calls the stream handlers of its seed. Override this fixture to name a URL."""
    return None


@pytest.fixture
def slipring_like_dynamodb_local() -> bool:
    """Whether `slipring_node` answers like DynamoDB Local. Override this fixture to turn that on."""
    return False


@pytest.fixture
def slipring_node(
    slipring_seed: str | Path | None,
    slipring_seed_vars: Mapping[str, str],
    slipring_triggers: Triggers | None,
    slipring_like_dynamodb_local: bool,
    slipring_lambda_endpoint: str | None,
) -> Iterator[Node]:
    """An in-memory node for this test alone."""
    with start(
        slipring_seed,
        triggers=slipring_triggers,
        seed_vars=slipring_seed_vars,
        like_dynamodb_local=slipring_like_dynamodb_local,
        lambda_endpoint=slipring_lambda_endpoint,
    ) as node:
        yield node
