#!/usr/bin/env python3
"""Measures triggers on three nodes: how soon a change arrives, how fast a filter rejects, and the cost of idling.

Build the release first. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import http.client
import json
import signal
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from cluster import BASE_PORT, BENCH, NODES, Cluster, create_table
from streams import STREAM, call

WRITERS = 20
IDLE_TRIGGERS = 100

# The milliseconds from the start of each write until its record has arrived.
delays_ms: list[float] = []

# When the record of each item has arrived.
arrivals_s: dict[str, float] = {}


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        event = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        sent = [int(record["dynamodb"]["NewImage"]["sent_ns"]["N"]) for record in event["Records"]]
        delays_ms.extend((time.monotonic_ns() - sent_ns) / 1e6 for sent_ns in sent)
        ids = [record["dynamodb"]["Keys"]["id"]["S"] for record in event["Records"]]
        arrivals_s.update(dict.fromkeys(ids, time.monotonic()))
        self.wfile.write(b"HTTP/1.1 204 No Content\r\n\r\n")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--programs", type=Path, default=BENCH.parent, help="the folder of the programs")
    parser.add_argument("--dir", type=Path, default=BENCH.parent, help="a folder on the disk to measure")
    parser.add_argument("--rate", type=int, default=500, help="writes per second")
    parser.add_argument("--duration", type=int, default=15, help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3, help="how often to measure idle triggers")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    server = ThreadingHTTPServer(("127.0.0.1", 0), Receiver)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    with tempfile.TemporaryDirectory(dir=options.dir) as work:
        file = Path(work, "triggers.toml")
        file.touch()
        with Cluster(Path(work), options.programs, BASE_PORT, STREAMS__TRIGGERS_FILE=str(file)) as cluster:

            def define(tables: list[str]) -> None:
                keys = f"url = 'http://127.0.0.1:{server.server_port}'\nstart = 'oldest'"
                file.write_text("".join(f"[{table}]\ntable = '{table}'\n{keys}\n" for table in tables))
                cluster.wait_for("the triggers run", lambda: cluster.sum("triggers_running") == len(tables))

            cluster.found()
            create_with_stream(cluster, "busy")
            define(["busy"])
            print_delays(cluster, options.rate, options.duration)
            print_rejections(cluster, file, server.server_port)

            idle = [f"idle-{number}" for number in range(IDLE_TRIGGERS)]
            for table in idle:
                create_with_stream(cluster, table)
            for _ in range(options.rounds):
                define([])
                without = cpu_percent(cluster, options.duration)
                define(idle)
                with_them = cpu_percent(cluster, options.duration)
                print(f"idle nodes, % of a core: {without:.2f} without triggers, {with_them:.2f} with {len(idle)}")


def create_with_stream(cluster: Cluster, table: str) -> None:
    create_table(cluster.http_port(0), table)
    call(http.client.HTTPConnection(cluster.http(0)), "UpdateTable", TableName=table, StreamSpecification=STREAM)


def print_delays(cluster: Cluster, rate: int, duration_s: int) -> None:
    began, total = time.monotonic(), rate * duration_s

    def write(writer: int) -> list[float]:
        connection, took_ms = http.client.HTTPConnection(cluster.http(writer % len(NODES))), []
        for number in range(writer, total, WRITERS):
            time.sleep(max(0, began + number / rate - time.monotonic()))
            sent_ns = time.monotonic_ns()
            item = {"id": {"S": str(number)}, "sent_ns": {"N": str(sent_ns)}, "text": {"S": "x" * 1000}}
            call(connection, "PutItem", TableName="busy", Item=item)
            took_ms.append((time.monotonic_ns() - sent_ns) / 1e6)
        return took_ms

    with ThreadPoolExecutor(WRITERS) as writers:
        puts_ms = [took_ms for own in writers.map(write, range(WRITERS)) for took_ms in own]
    print(f"{total / (time.monotonic() - began):.0f} writes per second")
    cluster.wait_for("all records arrive", lambda: len(delays_ms) >= total)
    for name, times in [("its reply", puts_ms), ("its arrival at the receiver", delays_ms)]:
        percentiles = statistics.quantiles(times, n=100)
        print(f"ms from the start of a put to {name}: median {percentiles[49]:.1f}, p99 {percentiles[98]:.1f}")
    print(f"{len(delays_ms) - total} records have arrived twice")


def print_rejections(cluster: Cluster, file: Path, port: int) -> None:
    """Times a new trigger from the first record of the busy table to a last one, which alone pass its filter."""
    last = "last"
    item = {"id": {"S": last}, "sent_ns": {"N": "0"}}
    call(http.client.HTTPConnection(cluster.http(0)), "PutItem", TableName="busy", Item=item)
    cluster.wait_for("the last record arrives", lambda: last in arrivals_s)
    records = len(arrivals_s)
    ids = [next(iter(arrivals_s)), last]
    for key in ids:
        del arrivals_s[key]
    pattern = json.dumps({"dynamodb": {"Keys": {"id": {"S": ids}}}})
    keys = f"table = 'busy'\nurl = 'http://127.0.0.1:{port}'\nstart = 'oldest'\nbatch_size = 1"
    file.write_text(f"{file.read_text()}[filtered]\n{keys}\nfilters = ['{pattern}']\n")
    cluster.wait_for("the filter passes both records", lambda: all(key in arrivals_s for key in ids))
    first_s, last_s = (arrivals_s[key] for key in ids)
    print(f"with batch_size = 1, a filter rejects {records / (last_s - first_s):.0f} records per second")


def cpu_percent(cluster: Cluster, duration_s: int) -> float:
    """Returns the CPU time of all nodes together, once they have come to rest."""

    def cpu_ns() -> int:
        files = [
            file for node in cluster.running.values() for file in Path(f"/proc/{node.pid}").glob("task/*/schedstat")
        ]
        return sum(int(file.read_text().split()[0]) for file in files)

    time.sleep(5)
    before = cpu_ns()
    time.sleep(duration_s)
    return (cpu_ns() - before) / 1e7 / duration_s


if __name__ == "__main__":
    main()
