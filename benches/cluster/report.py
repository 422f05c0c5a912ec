"""Writes the reports of the scripts in Markdown: to standard output, and between the markers of a document."""

import datetime
import os
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path


def say(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def measured_on(date: datetime.date) -> str:
    return f"Measured on {date:%Y-%m-%d} with {os.cpu_count()} CPUs"


def row(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |"


def table(headings: Sequence[str], rows: Iterable[Iterable[str]], labels: int = 1) -> str:
    """The first `labels` columns are aligned left, and the others right."""
    alignment = "|" + "---|" * labels + "--:|" * (len(headings) - labels)
    return "\n".join([row(headings), alignment, *map(row, rows)])


def publish(paragraphs: Iterable[str], document: Path | None, block: str) -> None:
    """Prints a report, and writes it into the document if there is one."""
    text = "\n\n".join(paragraphs)
    print(text)
    if document:
        fill(document, block, [text])


def fill(document: Path, block: str, lines: Iterable[str]) -> None:
    """Replaces what stands between the markers of a block."""
    head, tail = around(document, block)
    text = "".join(f"{line}\n" for line in lines)
    document.write_text(head + text + tail)


def around(document: Path, block: str) -> tuple[str, str]:
    """Returns the text before and after a block, with its markers. A missing document has only that block."""
    begin = f"<!-- {block}:begin -->"
    end = f"<!-- {block}:end -->"
    text = document.read_text() if document.exists() else f"# Performance\n\n{begin}\n{end}\n"
    head, _, rest = text.partition(begin)
    _, found, tail = rest.partition(end)
    if not found:
        sys.exit(f"{document} lacks the lines {begin} and {end}")
    return f"{head}{begin}\n", end + tail
