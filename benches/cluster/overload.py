#!/usr/bin/env python3
"""Loads three nodes with five times the clients that saturate them, and writes to a quiet table meanwhile.

Needs cargo. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import signal
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cluster import BASE_PORT, BENCH, NODES, Cluster, bench, build, create_table

OVERLOAD = 5
CLIENTS = 960


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duration", type=float, default=5, help="seconds per measurement")
    parser.add_argument("--memory-mib", type=int, default=512, help="the budget of each node")
    parser.add_argument("--dir", type=Path, default=BENCH.parent, help="a folder on the disk to measure")
    parser.add_argument("--no-build", action="store_true", help="use the programs that are there")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        build()
    print("| item | best puts per second | overloaded / best | errors | quiet p99, alone and overloaded |")
    print("|---|--:|--:|---|--:|")
    for value_bytes in (1_000, 100_000):
        print(measure(options, value_bytes), flush=True)


def measure(options: argparse.Namespace, value_bytes: int) -> str:
    memory = str(options.memory_mib << 20)
    with (
        tempfile.TemporaryDirectory(dir=options.dir) as work,
        Cluster(Path(work), BENCH.parent, BASE_PORT, NODE__MEMORY_BYTES=memory) as cluster,
        ThreadPoolExecutor() as beside,
    ):
        cluster.start_all()
        cluster.wait_for("the nodes serve", lambda: all(map(cluster.is_healthy, NODES)))
        for table in ("busy", "quiet"):
            create_table(cluster.http_port(0), table)

        def load(table: str, *more: object) -> dict[str, Any]:
            target = ["dynamodb", "--connect", ",".join(map(cluster.http, NODES)), "--table", table]
            line: dict[str, Any] = bench([*target, "--duration", options.duration, *more])["operations"][0]
            return line

        quiet = ["--rate", 50, "--outstanding", 24]
        busy = ["--value-bytes", value_bytes, "--keys", 2_000]
        alone = load("quiet", *quiet)
        best = max(
            load("busy", *busy, "--outstanding", count)["throughput_per_s"] for count in (48, CLIENTS // OVERLOAD)
        )
        flood = beside.submit(load, "busy", *busy, "--outstanding", CLIENTS)
        meanwhile = load("quiet", *quiet)
        overloaded = flood.result()
    ratio = overloaded["throughput_per_s"] / best
    latencies = f"{alone['p99_us'] / 1000:.1f} ms, {meanwhile['p99_us'] / 1000:.0f} ms"
    return f"| {value_bytes:,} bytes | {best:,.0f} | {ratio:.2f} | {overloaded['errors'] or 'none'} | {latencies} |"


if __name__ == "__main__":
    main()
