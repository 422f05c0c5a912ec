"""Formats tables in Markdown, and writes them between the markers of a page."""

import sys
from collections.abc import Iterable, Sequence
from pathlib import Path


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def row(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"


def table(headings: Sequence[str], rows: Iterable[Iterable[str]], labels: int = 1) -> str:
    """The first `labels` columns are aligned left, and the others right."""
    alignment = "|" + "---|" * labels + "--:|" * (len(headings) - labels)
    return "\n".join([row(headings), alignment, *map(row, rows)])


def fill(page: Path, block: str, lines: Iterable[str]) -> None:
    """Replaces what stands between the markers of a block."""
    begin = f"<!-- {block}:begin -->"
    end = f"<!-- {block}:end -->"
    head, _, rest = page.read_text().partition(begin)
    _, found, tail = rest.partition(end)
    if not found:
        sys.exit(f"{page} lacks the lines {begin} and {end}")
    page.write_text("\n".join([head + begin, *lines, end + tail]))
