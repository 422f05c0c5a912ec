"""Turns stored reports into the answers and tables of the performance page and the README."""

import statistics
import textwrap
from collections.abc import Iterator
from dataclasses import dataclass

from workloads import Figures, row

PAGE_WIDTH = 100

# The title of each row, and the name of its line in the report.
BESIDE_ETCD = {"durable put": "put", "linearizable get": "get"}
BESIDE_DYNOXIDE = {"`GetItem`": "get", "`Query` of 20 items": "query", "durable `PutItem`": "put"}
COSTS = {
    "`GetItem`": "get",
    "`Query` of 20 items": "query",
    "`PutItem`": "put",
    "`PutItem` with a global index": "indexed put",
    "`PutItem` with a stream": "streamed put",
    "transaction of two puts": "transact-write",
}
PHASES = {
    "a new cluster with one small table": "new",
    "the aged cluster": "aged",
    "a node restarts": "restart",
    "a node joins": "join",
    "a node leaves": "leave",
}
# The README's rows, each with its question, peer and request.
HEADLINES = {
    "durable, linearizable `PutItem` on three nodes": ("three-nodes", "etcd", "put"),
    "`GetItem` with `ConsistentRead` on three nodes": ("three-nodes", "etcd", "get"),
    "`GetItem` on one node": ("one-node", "Dynoxide", "get"),
}


@dataclass(frozen=True)
class Report:
    """Every round of one question, and the conditions under which they ran."""

    date: str
    commit: str
    machine: str
    busy_share: float
    peer: str | None
    duration_s: float
    connections: int
    rounds: list[dict[str, Figures]]

    @property
    def lines(self) -> list[str]:
        return list(self.rounds[0])

    def values(self, line: str, figure: str) -> list[float]:
        return [lines[line][figure] for lines in self.rounds]

    def median(self, line: str, figure: str) -> float:
        return statistics.median(self.values(line, figure))

    def ratio(self, line: str, base: str, figure: str) -> float:
        """Divides the medians, so that a reader can check the result against the table."""
        return self.median(line, figure) / self.median(base, figure)

    def with_range(self, line: str, figure: str, digits: int = 0) -> str:
        values = self.values(line, figure)
        numbers = [statistics.median(values), min(values), max(values)]
        median, lowest, highest = (f"{number:,.{digits}f}" for number in numbers)
        return median if lowest == highest else f"{median} ({lowest} to {highest})"

    def times(self, line: str, base: str, figure: str) -> str:
        """Compares two lines. If their ranges overlap, one ratio would claim too much, so this gives a range."""
        ours = self.values(line, figure)
        theirs = self.values(base, figure)
        lowest = min(ours) / max(theirs)
        highest = max(ours) / min(theirs)
        if lowest < 1 < highest and round(lowest, 1) != round(highest, 1):
            return f"{lowest:.1f} to {highest:.1f} times"
        return f"{self.ratio(line, base, figure):.1f} times"


def three_nodes(report: Report) -> Iterator[str]:
    puts = report.times("Slipring put", "etcd put", "rate")
    gets = report.times("Slipring get", "etcd get", "rate")
    yield paragraph(f"Three nodes serve {puts} as many puts as etcd, and {gets} as many gets.")
    yield from beside(report, "etcd", BESIDE_ETCD)


def failover(report: Report) -> Iterator[str]:
    longest = {fault: max(report.values(fault, "pause_s")) for fault in report.lines}
    crash = max(pause for fault, pause in longest.items() if fault.endswith("killed"))
    hang = max(pause for fault, pause in longest.items() if fault.endswith("paused"))
    yield paragraph(f"Writes resumed within {crash:.2f} seconds of a crash, and within {hang:.2f} seconds of a hang.")
    yield "| fault | seconds until writes resume |"
    yield "|---|--:|"
    for fault in report.lines:
        yield row([fault, report.with_range(fault, "pause_s", digits=2)])


def one_node(report: Report) -> Iterator[str]:
    gets = report.times("Slipring get", "Dynoxide get", "rate")
    puts = report.times("Slipring put", "Dynoxide put", "rate")
    yield paragraph(f"One node serves {gets} as many gets as Dynoxide, and {puts} as many puts.")
    yield from beside(report, "Dynoxide", BESIDE_DYNOXIDE)


def costs(report: Report) -> Iterator[str]:
    index = report.times("indexed put", "put", "cpu_us")
    stream = report.times("streamed put", "put", "cpu_us")
    transaction = report.times("transact-write", "put", "cpu_us")
    yield paragraph(
        f"A put with an index takes {index} the CPU time of a plain put, a put with a stream {stream}, "
        f"and a transaction of two puts {transaction}."
    )
    yield "| request | CPU time of all three nodes, in µs | in units of `GetItem` |"
    yield "|---|--:|--:|"
    for title, line in COSTS.items():
        gets = report.ratio(line, "get", "cpu_us")
        yield row([title, report.with_range(line, "cpu_us"), f"{gets:.1f}"])


def index_queries(report: Report) -> Iterator[str]:
    without_zones = report.times("12 nodes", "3 nodes", "cpu_us")
    with_zones = report.times("12 nodes in three zones", "3 nodes", "cpu_us")
    yield paragraph(
        f"On four times as many nodes, each query takes {without_zones} the CPU time, or {with_zones} with three zones."
    )
    yield "| cluster | CPU time of all nodes, in µs |"
    yield "|---|--:|"
    for cluster in report.lines:
        yield row([cluster, report.with_range(cluster, "cpu_us")])


def aged(report: Report) -> Iterator[str]:
    requests = sum(report.median(line, "requests") for line in report.lines)
    gets = report.times("join", "new", "get_p99_ms")
    puts = report.times("join", "new", "put_p99_ms")
    yield paragraph(
        f"All {requests:,.0f} requests succeeded. During the join, the p99 of gets was {gets} that of a new cluster, "
        f"and the p99 of puts {puts}."
    )
    yield "| phase | seconds | p99 of gets, in ms | p99 of puts, in ms | running nodes suspected |"
    yield "|---|--:|--:|--:|--:|"
    for title, line in PHASES.items():
        latencies = [report.with_range(line, figure, digits=1) for figure in ["get_p99_ms", "put_p99_ms"]]
        yield row([title, report.with_range(line, "seconds"), *latencies, report.with_range(line, "suspicions")])


def beside(report: Report, peer: str, requests: dict[str, str]) -> Iterator[str]:
    yield "| request | server | per second | p99, in ms |"
    yield "|---|---|--:|--:|"
    for title, request in requests.items():
        for server in ["Slipring", peer]:
            line = f"{server} {request}"
            yield row([title, server, report.with_range(line, "rate"), report.with_range(line, "p99_ms", digits=1)])


def conditions(reports: dict[str, Report]) -> Iterator[str]:
    """Yields one list item for each run."""
    runs: dict[str, list[str]] = {}
    for question, report in reports.items():
        rounds = f"{len(report.rounds)} × {report.duration_s:g} s per measurement" if report.duration_s else "one run"
        run = f"commit {report.commit} on {report.date}, {rounds}. The machine had {report.machine}."
        link = f"[{question}](../../benches/reports/{question}.json)"
        runs.setdefault(run, []).append(link)
    for run, links in runs.items():
        yield wrap(f"- {', '.join(links)}: {run}", indent="  ")


def headlines(reports: dict[str, Report]) -> Iterator[str]:
    rows = []
    for title, (question, peer, request) in HEADLINES.items():
        if report := reports.get(question):
            ours = report.median(f"Slipring {request}", "rate")
            theirs = report.median(f"{peer} {request}", "rate")
            rows.append(row([title, f"{ours:,.0f}", f"{peer}: {theirs:,.0f}"]))
    if rows:
        yield "| requests per second | Slipring | peer, in the same run |"
        yield "|---|--:|---|"
        yield from rows


def paragraph(text: str) -> str:
    return wrap(text) + "\n"


def wrap(text: str, indent: str = "") -> str:
    return textwrap.fill(text, PAGE_WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
