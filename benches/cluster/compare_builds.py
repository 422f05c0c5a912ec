#!/usr/bin/env python3
"""Measures what a request costs in builds of the node that run side by side, relative to the first build.

The clusters of all builds stay up, and get the same load at the same time, in short turns. So a drift in the
machine's speed slows all builds alike. As in a shell, NAME=VALUE before a folder sets a variable for that build:

  compare_builds.py old target/release --requests PutItem transaction
  compare_builds.py target/release SLIPRING__NODE__WORKERS=2 target/release

It needs Linux. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

from cluster import BASE_PORT, BENCH, ID_TABLE, Cluster, ask, bench, counter, cpu_s
from report import row, say
from rounds import Figures, Spread, quartiles
from turns import value_bytes
from workloads import PORTS, STREAM, Options, settle

VARIABLE = re.compile(r"(?P<name>[A-Za-z_]\w*)=(?P<value>.*)", re.DOTALL)
CONNECTIONS = 64
WARMUP_S = 0.5

INDEX = {"IndexName": "by-id", "KeySchema": ID_TABLE["KeySchema"], "Projection": {"ProjectionType": "ALL"}}
TABLES: dict[str, Mapping[str, object]] = {
    "plain": ID_TABLE,
    "indexed": {**ID_TABLE, "GlobalSecondaryIndexes": [INDEX]},
    "streamed": {**ID_TABLE, "StreamSpecification": STREAM},
}
# Every cluster has this table. It gets its load over the native protocol.
NATIVE_TABLE = "kv"


class Request(NamedTuple):
    table: str
    flags: list[str]


# Reads come first, because writes leave compactions behind.
REQUESTS = {
    "GetItem": Request("plain", ["--gets"]),
    "ConsistentRead": Request("plain", ["--gets", "--consistent"]),
    "native-get": Request(NATIVE_TABLE, ["--reads", "100"]),
    "native-put": Request(NATIVE_TABLE, ["--reads", "0"]),
    "PutItem": Request("plain", ["--write", "changing-put"]),
    "indexed-PutItem": Request("indexed", ["--write", "changing-put"]),
    "streamed-PutItem": Request("streamed", ["--write", "changing-put"]),
    "transaction": Request("plain", ["--write", "transaction"]),
}
METRICS = {
    "log messages": "slipring_leader_messages_total",
    "batches": "slipring_disk_write_batches_total",
    "engine writes": "slipring_disk_writes_total",
    "engine reads": "slipring_disk_reads_total",
}
COUNTS = [*METRICS, "wake-ups", "write calls", "KiB to disk"]
HEADINGS = ["per second", "ratio", "CPU µs", "ratio", *COUNTS]


class Build(NamedTuple):
    folder: Path
    variables: dict[str, str]

    def __str__(self) -> str:
        assignments = [f"{name}={value}" for name, value in self.variables.items()]
        return " ".join([*assignments, str(self.folder)])


class Turn(NamedTuple):
    requests: int
    cpu_us: float


@dataclass(frozen=True)
class Result:
    """What one build has done for one kind of request."""

    turns: list[Turn]
    counts_before: Figures
    counts_after: Figures

    @property
    def requests(self) -> int:
        return sum(turn.requests for turn in self.turns)

    @property
    def cpu_us(self) -> float:
        return sum(turn.cpu_us for turn in self.turns)

    def count(self, name: str) -> float | None:
        """Returns a count for each request, or None if the build lacks its metric."""
        if name not in self.counts_after:
            return None
        growth = self.counts_after[name] - self.counts_before.get(name, 0)
        return growth / self.requests

    def rate_ratio(self, first: "Result") -> Spread:
        pairs = zip(self.turns, first.turns, strict=True)
        return quartiles([ours.requests / theirs.requests for ours, theirs in pairs])

    def cpu_ratio(self, first: "Result") -> Spread:
        pairs = zip(self.cpu_us_per_request(), first.cpu_us_per_request(), strict=True)
        return quartiles([ours / theirs for ours, theirs in pairs])

    def cpu_us_per_request(self) -> list[float]:
        return [turn.cpu_us / turn.requests for turn in self.turns]


def main() -> None:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    requests = {name: request for name, request in REQUESTS.items() if name in options.requests}
    tables = sorted({request.table for request in requests.values()})
    with contextlib.ExitStack() as stack:
        clusters = []
        for number, build in enumerate(options.builds):
            say(f"starting build {number + 1}: {build}")
            cluster = stack.enter_context(running(build, options.base_port + PORTS * number, options))
            for table in tables:
                fill(cluster, table, options)
            clusters.append(cluster)
        if options.together:
            pin(clusters)
        print(row(["request", "build", *HEADINGS]))
        print("|---|" + "--:|" * (len(HEADINGS) + 1), flush=True)
        for name, request in requests.items():
            results = measure(clusters, request, options)
            for number, result in enumerate(results, 1):
                print(row([name, str(number), *cells(result, results[0], options)]), flush=True)


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    dynamodb = [name for name, request in REQUESTS.items() if request.table != NATIVE_TABLE]
    add("builds", nargs="+", metavar="[NAME=VALUE ...] FOLDER", help="a folder with a slipring-node")
    add("--requests", nargs="+", choices=REQUESTS, default=dynamodb, help="what to measure (default: all but native)")
    add("--nodes", type=int, choices=[1, 3], default=3, help="the nodes of each build (default %(default)s)")
    add("--through", choices=["one", "all"], default="one", help="which nodes get requests (default %(default)s)")
    add("--rate", type=float, help="requests per second for each build (default: as many as are answered)")
    add("--rounds", type=int, default=15, help="turns for each kind of request (default %(default)s)")
    add("--duration", type=float, default=1, help="seconds per turn (default %(default)s)")
    add("--items", type=int, default=10_000, help="items of 1 KiB in a table; with few, transactions conflict")
    add("--together", action="store_true", help="keep all nodes on one core, and all clients on another")
    add("--bench", type=Path, default=BENCH, help="the slipring-bench that loads all builds")
    add("--dir", type=Path, help="a folder on the disk to measure; in memory, no disk hides a difference")
    add("--base-port", type=int, default=BASE_PORT, help=f"the first port; each build takes {PORTS}")
    options = parser.parse_args()
    if VARIABLE.fullmatch(options.builds[-1]):
        parser.error(f"{options.builds[-1]} must stand before the folder of its build")
    options.builds = list(builds_of(options.builds))
    options.bench = options.bench.resolve()
    nodes = [build.folder.resolve() / "slipring-node" for build in options.builds]
    for program in [*nodes, options.bench]:
        if not shutil.which(program):
            parser.error(f"{program} is not built")
    for name in ["rounds", "duration", "items", "rate"]:
        value = getattr(options, name)
        if value is not None and value <= 0:
            parser.error(f"--{name} must be positive")
    return options


def builds_of(words: list[str]) -> Iterator[Build]:
    variables = {}
    for word in words:
        if variable := VARIABLE.fullmatch(word):
            variables[variable["name"]] = variable["value"]
        else:
            yield Build(Path(word), variables)
            variables = {}


# --- the clusters ---


@contextlib.contextmanager
def running(build: Build, base_port: int, options: Options) -> Iterator[Cluster]:
    with (
        tempfile.TemporaryDirectory(dir=options.dir) as work,
        Cluster(Path(work), build.folder.resolve(), base_port) as cluster,
    ):
        cluster.variables = build.variables
        cluster.found(options.nodes)
        yield cluster


def fill(cluster: Cluster, table: str, options: Options) -> None:
    """Creates a table, and writes every key once."""
    sizes = ["--keys", options.items, "--outstanding", CONNECTIONS]
    if table == NATIVE_TABLE:
        bench(["--connect", cluster.bridge(0), *sizes, "--preload", "--requests", 1], program=options.bench)
        return
    if not ask(cluster.http_port(0), "CreateTable", TableName=table, **TABLES[table]):
        sys.exit(f"{cluster.programs} cannot create the table `{table}`")
    ports = [cluster.http_port(n) for n in cluster.running]
    cluster.wait_for("the table is ready", lambda: all(ask(port, "Scan", TableName=table) for port in ports))
    # slipring-bench writes the keys before it reads them.
    gets = ["--table", table, "--gets", "--warmup", 0, "--duration", 0.01]
    bench(["dynamodb", "--connect", cluster.http(0), *sizes, *gets], program=options.bench)


def pin(clusters: list[Cluster]) -> None:
    """Moves the nodes to the first core. The clients inherit the last core from this process."""
    cores = os.sched_getaffinity(0)
    for pid in pids(*clusters):
        subprocess.run(["taskset", "-acp", str(min(cores)), str(pid)], capture_output=True, check=True)
    os.sched_setaffinity(0, {max(cores)})


def pids(*clusters: Cluster) -> list[int]:
    return [process.pid for cluster in clusters for process in cluster.running.values()]


# --- measuring ---


def measure(clusters: list[Cluster], request: Request, options: Options) -> list[Result]:
    """Returns one result for each cluster."""

    def turn_of_all(number: int, duration_s: float) -> list[Turn]:
        with ThreadPoolExecutor(len(clusters)) as clients:
            begun = [clients.submit(turn, cluster, request, number, duration_s, options) for cluster in clusters]
        return [client.result() for client in begun]

    settle(pids(*clusters))
    turn_of_all(0, WARMUP_S)
    before = [counts(cluster) for cluster in clusters]
    rounds = [turn_of_all(number + 1, options.duration) for number in range(options.rounds)]
    results = []
    for at, cluster in enumerate(clusters):
        turns = [one[at] for one in rounds]
        results.append(Result(turns, before[at], counts(cluster)))
    return results


def turn(cluster: Cluster, request: Request, number: int, duration_s: float, options: Options) -> Turn:
    command = load(cluster, request, options)
    command += ["--value-bytes", value_bytes(number), "--keys", options.items]
    command += ["--warmup", 0, "--duration", duration_s]
    before_s = cpu_s(pids(cluster))
    report = bench(command, program=options.bench)
    taken_s = cpu_s(pids(cluster)) - before_s
    requests = sum(line["requests"] for line in report["operations"])
    errors = [line["errors"] for line in report["operations"] if line["errors"]]
    if errors or not requests:
        sys.exit(f"{cluster.programs} has answered {requests} requests of a turn, with these errors: {errors}")
    return Turn(requests, taken_s * 1e6)


def load(cluster: Cluster, request: Request, options: Options) -> list[object]:
    """Returns the arguments that tell slipring-bench what to send, to which nodes, and how fast."""
    nodes = list(cluster.running) if options.through == "all" else [0]
    rate = ["--rate", options.rate] if options.rate else []
    if request.table == NATIVE_TABLE:
        addresses = ",".join(map(cluster.bridge, nodes))
        mode = "open" if options.rate else "closed"
        pace = ["--mode", mode, "--outstanding", CONNECTIONS // len(nodes), *rate]
        return ["--connect", addresses, *request.flags, *pace]
    addresses = ",".join(map(cluster.http, nodes))
    pace = ["--outstanding", CONNECTIONS, *rate]
    return ["dynamodb", "--connect", addresses, "--table", request.table, "--no-preload", *request.flags, *pace]


def counts(cluster: Cluster) -> Figures:
    """Returns the totals of all nodes, without the metrics that the build lacks."""
    lines = [line for n in cluster.running for line in cluster.metrics(n)]
    totals = {}
    for name, metric in METRICS.items():
        samples = [line for line in lines if line.startswith((f"{metric} ", f"{metric}{{"))]
        if samples:
            totals[name] = sum(float(sample.split()[-1]) for sample in samples)
    totals["wake-ups"] = sum(wake_ups(pid) for pid in pids(cluster))
    totals["write calls"] = sum(counter(pid, "io", "syscw") for pid in pids(cluster))
    totals["KiB to disk"] = sum(counter(pid, "io", "write_bytes") for pid in pids(cluster)) / 1024
    return totals


def wake_ups(pid: int) -> int:
    threads = Path(f"/proc/{pid}/task").iterdir()
    return sum(counter(pid, f"task/{thread.name}/status", "voluntary_ctxt_switches") for thread in threads)


# --- the report ---


def cells(result: Result, first: Result, options: Options) -> Iterator[str]:
    """The figures are means over all turns, because a median would hide the turns with a flush."""
    seconds = options.rounds * options.duration
    yield f"{result.requests / seconds:,.0f}"
    yield "" if result is first else result.rate_ratio(first).text(digits=2)
    yield f"{result.cpu_us / result.requests:,.1f}"
    yield "" if result is first else result.cpu_ratio(first).text(digits=2)
    for name in COUNTS:
        count = result.count(name)
        yield "-" if count is None else f"{count:,.2f}"


if __name__ == "__main__":
    main()
