#!/usr/bin/env python3
"""Counts what three nodes do for one request to a leader table, for one or more builds of the node.

Counts depend far less on a noisy machine than rates do. It needs Linux. Everything listens on 127.0.0.1 only.
"""

import argparse
import json
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

from cluster import Cluster
from leader_tables import BASE_PORT, NODES, cpu_s, create_table

# The table and the arguments of slipring-bench. Reads come first, because writes leave compactions behind.
REQUESTS = {
    "GetItem": ("plain", ["--gets"]),
    "ConsistentRead": ("plain", ["--gets", "--consistent"]),
    "PutItem": ("plain", []),
    "PutItem with an index": ("indexed", []),
    "transaction": ("plain", ["--write", "transaction"]),
}
METRICS = {
    "log messages": "leader_messages_total",
    "batches": "disk_write_batches_total",
    "engine writes": "disk_writes_total",
    "engine reads": "disk_reads_total",
}

Counts = dict[str, float]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", type=Path, help="folders with the programs; the last one makes the load")
    parser.add_argument("--duration", default="3", help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", help="a folder on the disk to measure")
    options = parser.parse_args()
    rounds = [{build: measure(build, options) for build in options.builds} for _ in range(options.rounds)]
    columns = list(rounds[0][options.builds[0]]["PutItem"])
    print(f"| request | build | {' | '.join(columns)} |\n|---|---|{'--:|' * len(columns)}")
    for request in REQUESTS:
        for build in options.builds:
            medians = (statistics.median(one[build][request][column] for one in rounds) for column in columns)
            print(f"| {request} | {build} | {' | '.join(f'{median:,.2f}' for median in medians)} |")


def measure(build: Path, options: argparse.Namespace) -> dict[str, Counts]:
    costs = {}
    with tempfile.TemporaryDirectory(dir=options.dir) as work, Cluster(Path(work), build, BASE_PORT) as cluster:
        cluster.start_all()
        cluster.wait_for("the nodes reach each other", lambda: cluster.sum("peer_up") == len(NODES) ** 2)
        for table in ["plain", "indexed"]:
            create_table(cluster.http(0), table)
        if cluster.admin(0, "index", "create", "indexed", "by-id", "--key", "id") is None:
            sys.exit("the index cannot be created")
        for table in ["plain", "indexed"]:
            load(cluster, options, table, ["--gets"])  # This writes every key once.
        for request, (table, arguments) in REQUESTS.items():
            before = totals(cluster)
            requests = load(cluster, options, table, [*arguments, "--no-preload"])
            costs[request] = {name: (total - before[name]) / requests for name, total in totals(cluster).items()}
    return costs


def load(cluster: Cluster, options: argparse.Namespace, table: str, arguments: list[str]) -> float:
    """Returns the number of requests."""
    command = [options.builds[-1] / "slipring-bench", "dynamodb", "--connect", ",".join(map(cluster.http, NODES))]
    command += ["--table", table, "--warmup", "0", "--duration", options.duration, "--json", *arguments]
    report = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    return float(report["operations"][0]["throughput_per_s"]) * float(options.duration)


def totals(cluster: Cluster) -> Counts:
    pids = [process.pid for process in cluster.running.values()]
    statuses = [status for pid in pids for status in Path(f"/proc/{pid}/task").glob("*/status")]
    files = [Path(f"/proc/{pid}/io") for pid in pids]
    return {
        "CPU µs": cpu_s(pids) * 1e6,
        **{name: cluster.sum(metric) for name, metric in METRICS.items()},
        "thread wake-ups": field_sum(statuses, "voluntary_ctxt_switches"),
        "write calls": field_sum(files, "syscw"),
        "KiB to disk": field_sum(files, "write_bytes") / 1024,
    }


def field_sum(files: list[Path], field: str) -> int:
    lines = (line for file in files for line in file.read_text().splitlines())
    return sum(int(line.split()[1]) for line in lines if line.startswith(f"{field}:"))


if __name__ == "__main__":
    main()
