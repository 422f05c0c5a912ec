"""Turns stored reports into the answers and tables of the performance page and the README."""

import textwrap
from collections.abc import Iterator
from dataclasses import dataclass

from cluster_sizes import MANY_PARTITIONS, PARTITIONS, SIZES
from questions import LATENCY_RATES
from report import row, table
from rounds import Figures, Rounds, Spread, extremes, quartiles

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
BESIDE_MONGODB = {
    "scan with a filter": "scan",
    "query of 500 items": "long query",
    "query of 20 items": "short query",
    "index query of 20 items": "index query",
    "batch of 100 gets": "batch get",
    "update": "update",
    "transaction of two updates": "transaction",
    "batch of 25 new items": "batch put",
}
SIZED_COSTS = {
    "`PutItem`": "put",
    "`GetItem`": "get",
    "`GetItem` with `ConsistentRead`": "consistent get",
    "`Query` of 20 items": "query",
    "`Scan` of 100 items": "scan",
    "`Scan` of a table of ten items": "small scan",
    "transaction of two puts": "transaction",
    "`PutItem` with a stream": "streamed put",
    "`Query` of 20 items in a global index": "index query",
}
PHASES = {
    "a new cluster with one small table": "new",
    "the aged cluster": "aged",
    "a node restarts": "restart",
    "a node joins": "join",
    "a node leaves": "leave",
}
REPLICATED_PEERS = ["etcd", "MongoDB"]
# The README's rows, each with its request.
HEADLINES = {
    "durable `PutItem`": "put",
    "`GetItem` with `ConsistentRead`": "get",
}
READS = {title: work for title, work in BESIDE_MONGODB.items() if "query" in work or work == "scan"}

Round = dict[str, Figures]


@dataclass(frozen=True)
class Report(Rounds[str]):
    """Every round of one question, and the conditions under which they ran."""

    date: str
    commit: str
    machine: str
    busy_share: float
    # Whether Slipring's build was "plain" or "profile-guided".
    build: str
    # The version of each peer.
    peers: dict[str, str]
    duration_s: float
    connections: int
    rounds: list[Round]
    # Whether the servers kept running, so that the lines of a round are neighbouring turns.
    in_turns: bool = False

    def title(self, server: str) -> str:
        """Names a server with its version, or with the kind of its build."""
        if server in self.peers:
            return f"{server} {self.peers[server]}"
        return f"Slipring, {'plain' if server == 'plain' else self.build} build"

    def spread(self, values: list[float]) -> Spread:
        return quartiles(values) if self.in_turns else extremes(values)

    def ratio(self, line: str, base: str, figure: str) -> Spread:
        return self.spread(self.ratios(figure, line, base))

    def is_tie(self, line: str, base: str, figure: str) -> bool:
        ratio = self.ratio(line, base, figure)
        return ratio.low < 1 < ratio.high

    def times(self, line: str, base: str, figure: str, digits: int | None = None) -> str:
        """Compares two lines, and claims no more than their ranges show."""
        if self.in_turns:
            ratio = self.ratio(line, base, figure)
            return f"{ratio.median:.{digits or ratio.digits}f} times"
        ours = extremes(self.values(line, figure))
        theirs = extremes(self.values(base, figure))
        lowest = ours.low / theirs.high
        highest = ours.high / theirs.low
        if lowest < 1 < highest and round(lowest, 1) != round(highest, 1):
            return f"{lowest:.1f} to {highest:.1f} times"
        return f"{ours.median / theirs.median:.1f} times"


def three_nodes(report: Report) -> Iterator[str]:
    others = [server for server in ["plain", *REPLICATED_PEERS] if f"{server} put" in report.lines]
    etcd, mongodb = (report.times("Slipring put", f"{peer} put", "rate", digits=1) for peer in REPLICATED_PEERS)
    yield paragraph(
        f"Three nodes take about {etcd} as many durable puts as {report.title('etcd')}, "
        f"and {mongodb} as many as {report.title('MongoDB')}."
    )
    yield "| request | server | per second | p99, in ms | the first row's rate, as a multiple of this one |"
    yield "|---|---|--:|--:|--:|"
    for request in ["put", "get"]:
        for server in ["Slipring", *others]:
            line = f"{server} {request}"
            ratio = report.ratio(f"Slipring {request}", line, "rate")
            figures = [report.text(line, "rate"), report.text(line, "p99_ms", digits=1)]
            yield row([request, report.title(server), *figures, ratio.text(ratio.digits) if server in others else ""])


def latency(report: Report) -> Iterator[str]:
    highest = max(LATENCY_RATES)
    puts = report.times(f"Slipring put at {highest}", f"etcd put at {highest}", "put_p50_ms")
    gets = report.times(f"Slipring get at {highest}", f"etcd get at {highest}", "get_p50_ms")
    ties = [
        f" At {rate:,} a second, the median {request} is a tie."
        for request in BESIDE_ETCD.values()
        for rate in LATENCY_RATES
        if report.is_tie(f"Slipring {request} at {rate}", f"etcd {request} at {rate}", f"{request}_p50_ms")
    ]
    yield paragraph(
        f"At {highest:,} requests a second, the median put takes {puts} as long as in {report.title('etcd')}, "
        f"and the median get {gets}.{''.join(ties)}"
    )
    yield "| request | per second | server | p50, in ms | p99, in ms |"
    yield "|---|--:|---|--:|--:|"
    for title, request in BESIDE_ETCD.items():
        figures = {f"{request}_p50_ms": 2, f"{request}_p99_ms": 2}
        for rate in LATENCY_RATES:
            for cells in compared(report, "etcd", f"{request} at {rate}", figures):
                yield row([title, f"{rate:,}", *cells])


def failover(report: Report) -> Iterator[str]:
    longest = {fault: max(report.values(fault, "pause_s")) for fault in report.lines}
    crash = max(pause for fault, pause in longest.items() if fault.endswith("killed"))
    hang = max(pause for fault, pause in longest.items() if fault.endswith("paused"))
    yield paragraph(
        f"In the worst round, writes resumed {crash:.2f} seconds after a crash, and {hang:.2f} seconds after a hang."
    )
    yield "| fault | median seconds until writes resume |"
    yield "|---|--:|"
    for fault in report.lines:
        yield row([fault, report.text(fault, "pause_s", digits=2)])


def one_node(report: Report) -> Iterator[str]:
    gets = report.times("Slipring get", "Dynoxide get", "rate")
    puts = report.times("Slipring put", "Dynoxide put", "rate")
    yield paragraph(f"One node serves {gets} as many gets as {report.title('Dynoxide')}, and {puts} as many puts.")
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
        yield row([title, report.text(line, "cpu_us"), f"{gets.median:.1f}"])


def beside_mongodb(report: Report) -> Iterator[str]:
    scan = report.times("Slipring scan", "MongoDB scan", "cpu_us")
    query = report.times("Slipring long query", "MongoDB long query", "cpu_us")
    update = report.times("Slipring update", "MongoDB update", "cpu_us")
    yield paragraph(
        f"A scan with a filter takes {scan} as much CPU time as in {report.title('MongoDB')}, "
        f"a query of 500 items {query}, and an update {update}."
    )
    yield "| work | Slipring, CPU µs for each item | MongoDB, CPU µs for each item | ratio |"
    yield "|---|--:|--:|--:|"
    for title, work in BESIDE_MONGODB.items():
        lines = [f"Slipring {work}", f"MongoDB {work}"]
        costs_us = [microseconds(report.median(line, "cpu_us")) for line in lines]
        ratio = report.ratio(f"Slipring {work}", f"MongoDB {work}", "cpu_us")
        yield row([title, *costs_us, ratio.text(ratio.digits)])


def microseconds(value: float) -> str:
    """Keeps at least two significant digits, down to a tenth of a microsecond."""
    if value < 1:
        return f"{value:.2f}"
    return f"{value:.1f}" if value < 10 else f"{value:,.0f}"


def index_queries(report: Report) -> Iterator[str]:
    without_zones = report.times("12 nodes", "3 nodes", "cpu_us")
    with_zones = report.times("12 nodes in three zones", "3 nodes", "cpu_us")
    yield paragraph(
        f"On four times as many nodes, each query takes {without_zones} the CPU time, or {with_zones} with three zones."
    )
    yield "| cluster | CPU time of all nodes, in µs |"
    yield "|---|--:|"
    for cluster in report.lines:
        yield row([cluster, report.text(cluster, "cpu_us")])


def cluster_sizes(report: Report) -> Iterator[str]:
    clusters = [f"{size} nodes" for size in SIZES]
    smallest = clusters[0]
    largest = clusters[-1]
    put = report.times(f"{largest} put", f"{smallest} put", "cpu_us")
    get = report.times(f"{largest} get", f"{smallest} get", "cpu_us")
    index = report.times(f"{largest} index query", f"{smallest} index query", "cpu_us")
    scan = report.times(f"{MANY_PARTITIONS} partitions", f"{PARTITIONS} partitions", "cpu_us")
    yield paragraph(
        f"On {largest}, a put takes {put} as much CPU time as on {smallest}, a get {get}, and a query of a global "
        f"index {index}. On three nodes, a scan of a table of ten items takes {scan} as much with "
        f"{MANY_PARTITIONS:,} partitions as with {PARTITIONS}."
    )

    def cells(title: str, line: str, figure: str, digits: int = 0) -> list[str]:
        figures = [report.text(f"{cluster} {line}", figure, digits) for cluster in clusters]
        return [title, *figures]

    rows = [cells(title, line, "cpu_us") for title, line in SIZED_COSTS.items()]
    rows.append(cells("*one idle node: % of a core*", "idle", "cpu_percent", digits=1))
    rows.append(cells("*one idle node: bytes sent per second*", "idle", "bytes_per_s"))
    yield table(["CPU time of all nodes for one request, in µs", *clusters], rows)


def aged(report: Report) -> Iterator[str]:
    requests = sum(report.median(line, "requests") for line in report.lines)
    join, leave, start = (report.times(phase, "new", "get_p99_ms") for phase in ["join", "leave", "aged"])
    yield paragraph(
        f"All {requests:,.0f} requests succeeded. The p99 of gets was {join} that of a new cluster during the join, "
        f"{leave} during the leave, and {start} just after a start of all nodes."
    )
    yield "| phase | seconds | p99 of gets, in ms | p99 of puts, in ms | running nodes suspected |"
    yield "|---|--:|--:|--:|--:|"
    for title, line in PHASES.items():
        latencies = [report.text(line, figure, digits=1) for figure in ["get_p99_ms", "put_p99_ms"]]
        yield row([title, report.text(line, "seconds"), *latencies, report.text(line, "suspicions")])


def beside(report: Report, peer: str, requests: dict[str, str]) -> Iterator[str]:
    yield "| request | server | per second | p99, in ms |"
    yield "|---|---|--:|--:|"
    for title, request in requests.items():
        for cells in compared(report, peer, request, {"rate": 0, "p99_ms": 1}):
            yield row([title, *cells])


def compared(report: Report, peer: str, request: str, figures: dict[str, int]) -> Iterator[list[str]]:
    """Yields the cells of Slipring, of its peer, and of their ratio. `figures` has the decimals of each figure."""
    for server in ["Slipring", peer]:
        cells = [report.text(f"{server} {request}", figure, digits) for figure, digits in figures.items()]
        yield [server, *cells]
    ratios = [report.ratio(f"Slipring {request}", f"{peer} {request}", figure) for figure in figures]
    yield ["ratio", *(ratio.text(ratio.digits) for ratio in ratios)]


def conditions(reports: dict[str, Report]) -> Iterator[str]:
    """Yields one list item for each run."""
    runs: dict[str, list[str]] = {}
    for question, report in reports.items():
        machine, _, _ = report.machine.partition(", load average")
        run = f"a {report.build} build of `{report.commit[:8]}`, {schedule(report)}, on {machine}."
        link = f"[{question}](../../benches/reports/{question}.json)"
        runs.setdefault(run, []).append(link)
    for run, links in runs.items():
        yield wrap(f"- {', '.join(links)}: {run}", indent="  ")


def schedule(report: Report) -> str:
    if report.in_turns:
        return f"in turns of {report.duration_s:g} s"
    if report.duration_s:
        return f"{len(report.rounds)} × {report.duration_s:g} s per measurement"
    return "one run"


def headlines(reports: dict[str, Report]) -> Iterator[str]:
    rates = reports.get("three-nodes")
    costs = reports.get("beside-mongodb")
    if not rates or not costs:
        return
    servers = [server for server in ["plain", "Slipring", *REPLICATED_PEERS] if f"{server} put" in rates.lines]
    rows = [
        [title, *(rates.text(f"{server} {request}", "rate") for server in servers)]
        for title, request in HEADLINES.items()
    ]
    yield table([f"requests per second, at `{rates.commit[:8]}`", *map(rates.title, servers)], rows) + "\n"
    ratios = [f"{costs.ratio(f'Slipring {work}', f'MongoDB {work}', 'cpu_us').median:.2f}" for work in READS.values()]
    yield table([f"{costs.build} build of `{costs.commit[:8]}`", *READS], [["CPU time, of MongoDB's", *ratios]])


def paragraph(text: str) -> str:
    return wrap(text) + "\n"


def wrap(text: str, indent: str = "") -> str:
    return textwrap.fill(text, PAGE_WIDTH, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False)
