#!/usr/bin/env python3
"""Measures YCSB's workloads A to F and single operations over the DynamoDB API, in memory and from disk.

The parts are:
  bare       an HTTP server that answers with a constant
  memory     one node whose items fit in its caches
  disk       one node with five times as much data as it may use memory, and the disk's own rate
  dynoxide   Dynoxide with the items of `memory`
  three      three nodes: the CPU time of queries, and PutItem
  redis      Redis with two replicas, `appendfsync always` and `WAIT 1`

Needs cargo and redis-server, and for `disk` the right to make a memory cgroup. Dynoxide is installed under
target/rivals. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import datetime
import itertools
import math
import os
import shutil
import signal
import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from pathlib import Path

import peers
from cluster import BENCH, NODES, ROOT, Processes, ask, bench, build, cpu_s, lone_node_command, machine, slipring
from memory_limit import anonymous_mib, counter, evict, memory_limit
from report import around, publish, say, table
from rounds import Figures, Lines, Rounds, in_rounds, spread

MIB = 2**20
PORTS = 6
VALUE_BYTES = 1024
SMALL_VALUE_BYTES = 196  # With its keys and the names of its attributes, such an item has 250 bytes.
BLOCK_ITEMS = 2000  # slipring-bench needs a multiple of this many items.
DATA_PER_MEMORY = 5
CACHED_RATE = 2000
BATCH_CONNECTIONS = 16  # With more, a batch can take as long as a short measurement.
DISK_DEPTHS, DISK_FILES_MAX = (1, 16), 500

# Workloads that only read come first, because writes leave compactions behind.
WORKLOADS = {
    "get": "GetItem",
    "query": "Query of 20 items",
    "index-query": "index Query of 20 items",
    "scan": "Scan of 100 items",
    "c": "YCSB C: only reads",
    "b": "YCSB B: 5% updates",
    "d": "YCSB D: recent items, 5% inserts",
    "e": "YCSB E: ranges, 5% inserts",
    "a": "YCSB A: 50% updates",
    "f": "YCSB F: 50% read-modify-writes",
    "update": "UpdateItem",
    "put": "PutItem",
    "transact-write": "TransactWriteItems of 2 puts",
    "batch-write": f"BatchWriteItem of 25 puts, {BATCH_CONNECTIONS} connections",
}
LINES = {
    **WORKLOADS,
    "cached": "GetItem of cached keys alone",
    "cached-beside": "GetItem of cached keys beside disk reads",
    **{f"direct-{depth}": f"direct reads of 4 KiB, {depth} at once" for depth in DISK_DEPTHS},
    "constant": "constant reply",
    "set": "SET and WAIT 1",
}
PARTS = {
    "bare": "bare HTTP responder",
    "memory": "one node, in memory",
    "disk": "one node, from disk",
    "dynoxide": "Dynoxide, in memory",
    "three": "three nodes",
    "redis": "Redis",
}
# The heading and the format of each figure in the tables.
COLUMNS = {
    "rate": ("per second", "{:,.0f}"),
    "cpu_us": ("server CPU", "{:,.1f} µs"),
    "read_kib": ("read from disk", "{:,.1f} KiB"),
    "fixed_rate": ("fixed rate", "{:,.0f}"),
    "get_p99_ms": ("its p99 of reads", "{:,.2f} ms"),
    "put_p99_ms": ("its p99 of writes", "{:,.2f} ms"),
}
# Each ratio names a figure, and the two lines that it compares.
RATIOS = {
    "GetItem per second: from disk / from memory": ("rate", ("disk", "get"), ("memory", "get")),
    "GetItem from disk / direct reads, 16 at once": ("rate", ("disk", "get"), ("disk", "direct-16")),
    "p99 of cached keys: beside disk reads / alone": ("get_p99_ms", ("disk", "cached-beside"), ("disk", "cached")),
    "GetItem from memory / bare HTTP responder": ("rate", ("memory", "get"), ("bare", "constant")),
    "CPU time on three nodes: Query / GetItem": ("cpu_us", ("three", "query"), ("three", "get")),
    "CPU time on three nodes: index Query / GetItem": ("cpu_us", ("three", "index-query"), ("three", "get")),
    "PutItem on three nodes / Redis": ("rate", ("three", "put"), ("redis", "set")),
    **{f"{title} / Dynoxide": ("rate", ("memory", name), ("dynoxide", name)) for name, title in WORKLOADS.items()},
}
PLAIN_TABLE = {
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "slot", "KeyType": "RANGE"}],
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in {"id": "S", "slot": "N"}.items()
    ],
}
INDEXED_TABLE = {
    **PLAIN_TABLE,
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in {"id": "S", "slot": "N", "tag": "S"}.items()
    ],
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "by-tag",
            "KeySchema": [{"AttributeName": "tag", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}

Options = argparse.Namespace
Part = Callable[[Options], Lines]
Results = Rounds[tuple[str, str]]  # The key is a part and one of its lines.


def main() -> None:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    prepare(options)
    host = machine(options.dir, os.getloadavg()[0])
    with contextlib.ExitStack() as stack:
        parts: dict[str, Part]
        parts = {"bare": bare, "memory": memory, "dynoxide": dynoxide, "three": three, "redis": redis}
        if "disk" in options.parts:
            limited = stack.enter_context(memory_limit(options.memory_mib * MIB))
            folder = load_large_table(options, options.keep or stack.enter_context(scratch(options)))
            parts["disk"] = lambda options: disk(options, folder, limited)
        rounds = in_rounds("workloads", options.rounds, lambda _: one_round(options, parts))
    setup = "\n".join(describe(options, host, rounds))
    ratios = "\n".join(ratio_table(rounds))
    tables = [part_table(part, rounds) for part in options.parts]
    publish([setup, ratios, *tables], options.document, "workloads")
    if any(any(rounds.values(line, "failed")) for line in rounds.lines):
        sys.exit("some operations have failed")


def one_round(options: Options, parts: Mapping[str, Part]) -> Iterator[tuple[tuple[str, str], Figures]]:
    for part in options.parts:
        for line, figures in parts[part](options):
            say(f"{part}, {line}: " + ", ".join(f"{k} {v:g}" for k, v in figures.items()))
            yield (part, line), figures


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--parts", nargs="+", choices=PARTS, default=list(PARTS), help="measure only these")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), help="run only these")
    parser.add_argument("--rounds", type=int, default=3, help="how often to measure")
    parser.add_argument("--duration", type=float, default=5, help="seconds per measurement")
    parser.add_argument("--rate", type=float, help="the fixed rate (default: half of each workload's highest rate)")
    parser.add_argument("--workers", type=int, default=os.cpu_count(), help="threads of one node, or of all three")
    parser.add_argument("--connections", type=int, default=64, help="each has one operation in flight")
    parser.add_argument("--consistent", action="store_true", help="read with ConsistentRead")
    parser.add_argument("--attributes", type=int, default=10, help="over how many attributes 1 KiB is spread")
    parser.add_argument("--items", type=int, default=10_000, help="items in memory, a multiple of 2000")
    parser.add_argument("--disk-items", type=int, help="items on disk (default: five times the memory)")
    parser.add_argument("--memory-mib", type=int, default=384, help="the memory of the node that reads from disk")
    parser.add_argument("--keep", type=Path, help="keep the items on disk in this folder, and use them again")
    parser.add_argument("--dir", type=Path, default=ROOT / "target", help="a folder on the disk to measure")
    parser.add_argument("--programs", type=Path, help="use the programs in this folder instead of building them")
    parser.add_argument("--dynoxide", type=Path, help="use this program instead of installing Dynoxide")
    parser.add_argument("--base-port", type=int, default=17700, help=f"the first of {PORTS} ports")
    parser.add_argument("--document", type=Path, help="write the result there, between its markers")
    options = parser.parse_args()
    disk_items = options.disk_items or DATA_PER_MEMORY * options.memory_mib * MIB / VALUE_BYTES
    options.disk_items = math.ceil(disk_items / BLOCK_ITEMS) * BLOCK_ITEMS
    options.warmup = options.duration / 6
    return options


def prepare(options: Options) -> None:
    """Checks what could otherwise fail late in the run, and builds the programs."""
    if options.document:
        around(options.document, "workloads")  # This exits if the markers are missing.
    if "redis" in options.parts and not shutil.which("redis-server"):
        sys.exit("redis-server is not installed; install it or omit the part `redis`")
    for port in range(options.base_port, options.base_port + PORTS):
        try:
            socket.create_server(("127.0.0.1", port)).close()
        except OSError:
            sys.exit(f"port {port} is not free; choose another --base-port")
    options.dir.mkdir(parents=True, exist_ok=True)
    if not options.programs:
        build()
    options.programs = (options.programs or BENCH.parent).resolve()
    if not options.dynoxide:
        peers.install(options.parts)
        options.dynoxide = peers.DYNOXIDE


# --- putting load on a server ---


def figures_of(options: Options, *arguments: object) -> Figures:
    """Runs slipring-bench. The latencies at a fixed rate have names of their own, such as `get_p99_ms`."""
    report = bench(arguments, options.programs / BENCH.name, timeout_s=None)
    lines = report["operations"]
    errors = [error for line in lines for error in line["errors"].items()]
    if errors:
        say(f"operations have failed: {errors}")
    rate = sum(line["requests"] for line in lines) / report["elapsed_s"]
    figures = {"failed": sum(count for _, count in errors)}
    if "--rate" in arguments:
        answered = [line for line in lines if line["requests"]]
        for line, name in itertools.product(answered, ["p50", "p99"]):
            figures[f"{line['operation']}_{name}_ms"] = line[f"{name}_us"] / 1000
        return figures | {"fixed_rate": rate}
    if rate and "server_cpu_us" in report:
        figures["cpu_us"] = report["server_cpu_us"]
    if len(lines) == 1:
        figures |= {f"{name}_ms": lines[0][f"{name}_us"] / 1000 for name in ("p50", "p99", "p999", "max")}
    return figures | {"rate": rate}


@dataclass(frozen=True)
class Target:
    """Running servers, and the items that they hold."""

    options: Options
    servers: Processes
    ports: Sequence[int]
    items: int
    value_bytes: int = VALUE_BYTES
    table: str = "workloads"

    @property
    def pids(self) -> list[int]:
        return self.servers.pids

    def run(self, *command: object, duration_s: float | None = None) -> Figures:
        options = self.options
        flags = {
            "connect": ",".join(f"127.0.0.1:{port}" for port in self.ports),
            "server-pid": ",".join(map(str, self.pids)),
            "keys": self.items,
            "value-bytes": self.value_bytes,
            "outstanding": BATCH_CONNECTIONS if {"--load", "batch-write"} & set(command) else options.connections,
            "duration": duration_s or options.duration,
            "warmup": options.warmup,
        }
        return figures_of(options, *command, *(f"--{flag}={value}" for flag, value in flags.items()))

    def workload(self, *arguments: object, duration_s: float | None = None) -> Figures:
        attributes = self.options.attributes if self.value_bytes == VALUE_BYTES else 1
        consistent = ["--consistent"] if self.options.consistent else []
        flags = ["--table", self.table, "--attributes", attributes, *consistent]
        return self.run("workload", *arguments, *flags, duration_s=duration_s)

    def with_latency(self, highest: Figures, *arguments: object) -> Figures:
        """Adds a run at a fixed rate to the figures of a run at the highest rate."""
        fixed = self.workload(*arguments, "--rate", self.options.rate or half_of(highest))
        return highest | fixed | {"failed": highest["failed"] + fixed["failed"]}

    def load(self, definition: Mapping[str, object] = INDEXED_TABLE) -> None:
        ask(self.ports[0], "CreateTable", TableName=self.table, **definition)
        self.wait_for_table(has_index="GlobalSecondaryIndexes" in definition)
        if self.workload("--load")["failed"]:
            sys.exit("the table could not be loaded")
        self.settle()

    def wait_for_table(self, *, has_index: bool = True) -> None:
        index = {"IndexName": "by-tag"} if has_index else {}

        def is_served(port: int) -> bool:
            return bool(ask(port, "Scan", TableName=self.table, Limit=1, **index))

        self.servers.wait_for("the table is ready", lambda: all(map(is_served, self.ports)))

    def settle(self, patience_s: int = 5) -> None:
        settle(self.pids, patience_s)


def settle(pids: Sequence[int], patience_s: int = 5, sample_s: float = 0.25) -> None:
    """Waits until the servers use less than a fifth of a core, so that their background work is not measured."""
    deadline = time.monotonic() + patience_s
    while time.monotonic() < deadline:
        before_s = cpu_s(pids)
        time.sleep(sample_s)
        if cpu_s(pids) - before_s < sample_s / 5:
            return
    say(f"the servers are still busy after {patience_s} s")


def half_of(highest: Figures) -> float:
    return max(1, highest["rate"] / 2)


@contextlib.contextmanager
def scratch(options: Options) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="workloads-", dir=options.dir) as work:
        yield Path(work)


@contextlib.contextmanager
def server(options: Options, work: Path, command: Sequence[object], items: int) -> Iterator[Target]:
    """Runs a command that serves HTTP on the base port."""
    with Processes(work) as processes:
        processes.launch("server", command)
        processes.wait_for("the server answers", lambda: ask(options.base_port, "ListTables"))
        try:
            yield Target(options, processes, [options.base_port], items)
        finally:
            if processes.running["server"].poll() == -signal.SIGKILL:
                say("the server was killed, probably because it ran out of memory")


def node_command(options: Options, work: Path, wrapper: Sequence[str] = (), **storage: object) -> list[object]:
    """`wrapper` can hold further variables, and then a program that runs the node."""
    settings = [f"SLIPRING__STORAGE__{key.upper()}={value}" for key, value in storage.items()]
    settings.append(f"SLIPRING__NODE__WORKERS={options.workers}")
    node = lone_node_command(options.programs / "slipring-node", work, options.base_port)
    return ["env", *settings, *wrapper, *node]


def dynoxide_command(options: Options, work: Path) -> list[object]:
    return [options.dynoxide, "serve", "--port", options.base_port, "--db-path", work / "dynoxide.db"]


# --- the parts ---


def bare(options: Options) -> Lines:
    reply_bytes = VALUE_BYTES + 92 + 18 * options.attributes  # The JSON of an item is this long.
    command = [options.programs / "slipring-bench", "constant-server", "--listen", f"127.0.0.1:{options.base_port}"]
    command += ["--workers", options.workers, "--body-bytes", reply_bytes]
    with scratch(options) as work, server(options, work, command, options.items) as target:
        yield "constant", target.with_latency(target.workload("get", "--any-body"), "get", "--any-body")


def memory(options: Options) -> Lines:
    with scratch(options) as work, server(options, work, node_command(options, work), options.items) as node:
        node.load()
        for name in options.workloads:
            yield name, node.with_latency(node.workload(name), name)


def dynoxide(options: Options) -> Lines:
    with scratch(options) as work, server(options, work, dynoxide_command(options, work), options.items) as target:
        target.load()
        for name in options.workloads:
            yield name, target.workload(name)


def load_large_table(options: Options, parent: Path) -> Path:
    """Loads a node without a memory limit, unless an earlier run has done so. Returns the node's folder."""
    work = parent / f"{options.disk_items}-items-of-{options.attributes}-attributes"
    if not (work / "loaded").exists():
        say(f"loading {options.disk_items:,} items into {work}")
        work.mkdir(parents=True, exist_ok=True)
        with server(options, work, node_command(options, work, durability="interval"), options.disk_items) as node:
            node.load()
            node.settle(patience_s=30)
        (work / "loaded").touch()
    return work


def disk(options: Options, work: Path, limited: list[str]) -> Lines:
    files = [path for path in (work / "data").rglob("*") if path.is_file()]
    evict(files)
    yield from direct_reads(options, files)
    cache_bytes = options.memory_mib * MIB // 16
    command = [*limited, *node_command(options, work, cache_bytes=cache_bytes, engine_cache_bytes=cache_bytes)]
    with server(options, work, command, options.disk_items) as node, anonymous_mib(node.pids[0]) as samples:
        node.wait_for_table()
        node.settle()
        node.workload("get")  # This warms the caches.
        for name in options.workloads:
            highest = with_bytes_read(node, name)
            yield name, node.with_latency(highest, name)
            if name == "get":
                yield from cached_keys(node, half_of(highest))
        yield "peak", {"anonymous_mib": max(samples)}


def direct_reads(options: Options, files: list[Path]) -> Lines:
    """Reads the node's largest files. Journals are left out, because they have holes."""
    by_size = sorted((path for path in files if path.suffix != ".jnl"), key=lambda path: path.stat().st_size)
    for depth in DISK_DEPTHS:
        flags = ["--outstanding", depth, "--duration", options.duration]
        yield f"direct-{depth}", figures_of(options, "disk-reads", *flags, *by_size[-DISK_FILES_MAX:])


def with_bytes_read(node: Target, workload: str) -> Figures:
    """The bytes per operation are an estimate, because they assume the same rate during the warm-up."""
    before = counter(node.pids[0], "io", "read_bytes")
    figures = node.workload(workload)
    read_kib = (counter(node.pids[0], "io", "read_bytes") - before) / 1024
    operations = figures["rate"] * (node.options.warmup + node.options.duration)
    return figures | {"read_kib": read_kib / max(1, operations)}


def cached_keys(node: Target, disk_rate: float) -> Lines:
    """Reads a few keys at a fixed rate: first alone, and then while another client reads all keys."""
    cached = replace(node, items=BLOCK_ITEMS)
    reads = 0.0
    while reads < 10 * cached.items:  # So many random reads miss one key in 20,000.
        warming = cached.workload("get", duration_s=0.25)
        reads += warming["rate"] * 0.25 + warming["failed"]
    yield "cached", cached.workload("get", "--rate", CACHED_RATE)
    with ThreadPoolExecutor() as pool:
        longer_s = node.options.duration + node.options.warmup
        from_disk = pool.submit(node.workload, "get", "--rate", disk_rate, duration_s=longer_s)
        beside = cached.workload("get", "--rate", CACHED_RATE)
    yield "cached-beside", beside | {"failed": beside["failed"] + from_disk.result()["failed"]}


def three(options: Options) -> Lines:
    settings = {"NODE__WORKERS": str(max(1, options.workers // len(NODES)))}
    with slipring(options.dir, options.programs, options.base_port, **settings) as cluster:
        nodes = Target(options, cluster, cluster.http_ports, options.items)
        small = replace(nodes, value_bytes=SMALL_VALUE_BYTES)
        small.load()
        for name in ("get", "query", "index-query"):
            if name in options.workloads:
                yield name, small.workload(name)
        if "put" in options.workloads:
            # These puts go to a table without an index, because Redis maintains none.
            nodes.run("dynamodb", "--gets", duration_s=0.1)  # This writes every key once.
            yield "put", nodes.run("dynamodb")


def redis(options: Options) -> Lines:
    with peers.redis(options.dir, options.base_port) as processes:
        yield "set", Target(options, processes, [options.base_port], options.items).run("redis")


# --- the report ---


def describe(options: Options, host: str, rounds: Results) -> Iterator[str]:
    yield f"Measured on {datetime.datetime.now(datetime.UTC).date()} with {host}."
    yield f"The figures are medians of {options.rounds} round(s) of {options.duration:g} s per measurement,"
    yield f"with {options.connections} connections. A single node has {options.workers} worker thread(s)."
    yield f"The table in memory has {options.items:,} items of 1 KiB in {options.attributes} attribute(s)."
    if options.consistent:
        yield "Reads use `ConsistentRead`, except from the index."
    if "disk" in options.parts:
        peak_mib = max(rounds.values(("disk", "peak"), "anonymous_mib"))
        yield f"The table on disk has {options.disk_items:,}, and its node may use {options.memory_mib} MiB"
        yield f"including the page cache. That node's anonymous memory peaked at {peak_mib:.0f} MiB."
    if "three" in options.parts:
        yield "Three nodes read items of 250 bytes, and put items of 1 KiB into a table without an index."
    if "dynoxide" in options.parts:
        yield "Dynoxide is compared in memory only, because it would take too long to load the larger table."


def ratio_table(rounds: Results) -> Iterator[str]:
    yield "| ratio within a round | median | range |"
    yield "|---|--:|--:|"
    for title, compared in RATIOS.items():
        if ratios := rounds.ratios(*compared):
            yield spread(title, ratios)


def part_table(part: str, rounds: Results) -> str:
    lines = {(part, line): title for line, title in LINES.items() if (part, line) in rounds.lines}
    columns = [column for column in COLUMNS if any(rounds.values(line, column) for line in lines)]
    rows = []
    for line, title in lines.items():
        failed = sum(rounds.values(line, "failed"))
        rows.append([title, *(median_cell(rounds, line, column) for column in columns), f"{failed:,}"])
    return table([PARTS[part], *(COLUMNS[column][0] for column in columns), "failed"], rows)


def median_cell(rounds: Results, line: tuple[str, str], column: str) -> str:
    return COLUMNS[column][1].format(rounds.median(line, column)) if rounds.values(line, column) else ""


def cost_table(heading: str, rounds: Rounds[str]) -> str:
    """Reports loads on three servers."""
    rows = []
    for line in rounds.lines:
        p99_ms = rounds.median(line, "p99_ms")
        rows.append([line, rounds.text(line, "rate"), f"{p99_ms:.1f} ms", f"{rounds.text(line, 'cpu_us')} µs"])
    return table([heading, "per second", "p99", "CPU time of all three servers"], rows)


if __name__ == "__main__":
    main()
