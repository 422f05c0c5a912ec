"""Turns reports into the answers and tables of the performance page and the README."""

import textwrap
from collections.abc import Iterator
from dataclasses import dataclass

import tenants
import vectors
import volume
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
TRANSFERS = {
    "refill": "refill",
    f"refill beside {volume.CLIENTS_PER_S} requests a second": "refill beside clients",
    "MongoDB's initial sync": "initial sync",
    "restore": "restore",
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
    """Every round of one question."""

    # The version of each peer.
    peers: dict[str, str]
    rounds: list[Round]
    # Whether the servers kept running, so that the lines of a round are neighbouring turns.
    in_turns: bool

    def title(self, server: str) -> str:
        """Names a server, and a peer with its version."""
        return f"{server} {self.peers[server]}" if server in self.peers else server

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
    etcd, mongodb = (report.times("Slipring put", f"{peer} put", "rate", digits=1) for peer in REPLICATED_PEERS)
    yield paragraph(
        f"Three nodes take about {etcd} as many durable puts as {report.title('etcd')}, "
        f"and {mongodb} as many as {report.title('MongoDB')}."
    )
    yield "| request | server | per second | p99, in ms | Slipring's rate, as a multiple |"
    yield "|---|---|--:|--:|--:|"
    for request in ["put", "get"]:
        for server in ["Slipring", *REPLICATED_PEERS]:
            line = f"{server} {request}"
            ratio = report.ratio(f"Slipring {request}", line, "rate")
            figures = [report.text(line, "rate"), report.text(line, "p99_ms", digits=1)]
            multiple = "" if server == "Slipring" else ratio.text(ratio.digits)
            yield row([request, report.title(server), *figures, multiple])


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


def large_amounts(report: Report) -> Iterator[str]:
    [figures] = report.rounds
    load = figures["load"]
    small, large = (report.times(f"{size} refill", f"{size} initial sync", "wall_s") for size in volume.MOVED)
    yield paragraph(
        f"A refill of small items takes {small} as long as the initial sync of {report.title('MongoDB')}, and one of "
        f"large items {large}. One node loads {volume.LOADED.gb:g} GB in items of {volume.LOADED.bytes_each} bytes "
        f"within {load['wall_s']:.0f} s, and its slowest batch takes {load['slowest_batch_s']:.1f} s. Meanwhile it "
        f"writes {load['written_gb']:.0f} GB, and takes at most {load['disk_gb']:.1f} GB of the disk and "
        f"{load['memory_mb']:.0f} MB of memory."
    )
    rows = []
    for size, items in volume.MOVED.items():
        for title, job in TRANSFERS.items():
            spent = figures[f"{size} {job}"]
            p99s = " and ".join(f"{spent[name]:.1f}" for name in ["p99_before_ms", "p99_during_ms"] if name in spent)
            times = [f"{spent[name]:.1f}" for name in ["wall_s", "cpu_s"]]
            rows.append([f"{items.total:,} of {items.bytes_each:,} bytes", title, *times, p99s])
    yield table(["items", "job", "seconds", "CPU seconds", "clients' p99 before and during, in ms"], rows, labels=2)


def vector_search(report: Report) -> Iterator[str]:
    alone, beside_searches = (report.text(line, "p99_ms", digits=1) for line in ["gets alone", "gets beside searches"])
    yield wrap(
        f"One node searches {vectors.VECTORS:,} cached vectors of {vectors.DIMENSIONS} dimensions in "
        f"{report.text('search', 'wall_ms')} ms. That takes {report.times('search', 'NumPy', 'cpu_ms')} as much CPU "
        f"time as NumPy needs for a matrix in memory. While {vectors.SEARCHERS} clients search without a pause, the "
        f"p99 of `GetItem` rises from {alone} ms to {beside_searches} ms."
    )


def sessions_and_floods(report: Report) -> Iterator[str]:
    puts, gets = (report.times(f"{name} session", f"{name} fixed key", "cpu_us") for name in tenants.OPERATIONS)
    yield paragraph(
        f"With a session and a condition on its keys, a put takes {puts} the CPU time that it takes with a fixed key, "
        f"and a get {gets}. One key's flood of {tenants.WRITERS:,} writers slows the requests of another key:"
    )
    rows = []
    for name in tenants.OPERATIONS:
        flooded = f"{name} beside the flood"
        p99s = [report.text(line, "p99_ms", digits=1) for line in [f"{name} alone", flooded]]
        rows.append([f"`{name}`", *p99s, report.text(flooded, "flood_rate")])
    yield table(["request", "p99 alone, in ms", "p99 beside the flood, in ms", "the flood's puts per second"], rows)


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


def headlines(reports: dict[str, Report]) -> Iterator[str]:
    rates = reports["three-nodes"]
    costs = reports["beside-mongodb"]
    servers = ["Slipring", *REPLICATED_PEERS]
    rows = [
        [title, *(rates.text(f"{server} {request}", "rate") for server in servers)]
        for title, request in HEADLINES.items()
    ]
    yield table(["requests per second", *map(rates.title, servers)], rows) + "\n"
    ratios = [f"{costs.ratio(f'Slipring {work}', f'MongoDB {work}', 'cpu_us').median:.2f}" for work in READS.values()]
    yield table(["work", *READS], [["CPU time, as a multiple of MongoDB's", *ratios]])


def paragraph(text: str) -> str:
    return wrap(text) + "\n"


def wrap(text: str) -> str:
    return textwrap.fill(text, PAGE_WIDTH, break_long_words=False, break_on_hyphens=False)
