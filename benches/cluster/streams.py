#!/usr/bin/env python3
"""Measures a stream with both images on three nodes: what it costs a put, and how soon a record can be read.

Needs cargo. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import datetime
import http.client
import json
import signal
import sys
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

from cluster import BENCH, Cluster, build, slipring
from report import measured_on, publish
from rounds import Figures, Lines, checked, in_rounds, spread
from workloads import Target, cost_table

PROBES = 200
PLAIN, STREAMED = "without a stream", "with a stream"
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duration", type=float, default=5, help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3, help="how often to measure")
    parser.add_argument("--dir", type=Path, default=BENCH.parent, help="a folder on the disk to measure")
    parser.add_argument("--document", type=Path, help="write the result there, between its markers")
    parser.add_argument("--no-build", action="store_true", help="use the programs that are there")
    parser.set_defaults(programs=BENCH.parent, items=10_000, connections=64, warmup=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        build()
    rounds = in_rounds("puts", options.rounds, lambda _: puts(options))
    today = datetime.datetime.now(datetime.UTC).date()
    lines = [cost_table("PutItem", rounds), "\n| figure | median | range |", "|---|--:|--:|"]
    lines.append(spread("CPU time with a stream / without", rounds.ratios("cpu_us", STREAMED, PLAIN)))
    lines.append(spread("ms from a put's reply until another node has returned its record", delays_ms(options.dir)))
    heading = f"{measured_on(today)}, in {options.rounds} rounds."
    publish([heading, "\n".join(lines)], options.document, "streams")


def puts(options: argparse.Namespace) -> Lines:
    for line in [PLAIN, STREAMED]:
        with slipring(options.dir) as cluster:
            if line == STREAMED:
                connection = http.client.HTTPConnection(cluster.http(0))
                call(connection, "UpdateTable", TableName="bench", StreamSpecification=STREAM)
            nodes = Target(options, cluster, cluster.http_ports, options.items)
            nodes.run("dynamodb", "--gets", duration_s=0.1)  # This writes every key once.
            load = partial(nodes.run, "dynamodb", "--write", "changing-put", "--no-preload")
            figures = streamed_puts(cluster, options.duration, load) if line == STREAMED else load()
            yield line, checked(line, figures)


def streamed_puts(cluster: Cluster, duration_s: float, load: Callable[[], Figures]) -> Figures:
    before = cluster.sum("stream_written_records_total")
    figures = load()
    records = cluster.sum("stream_written_records_total") - before
    if records < 0.9 * figures["rate"] * duration_s:
        sys.exit("the puts have made too few records")
    return figures


def delays_ms(folder: Path) -> list[float]:
    with slipring(folder) as cluster:
        writer, reader = (http.client.HTTPConnection(cluster.http(n)) for n in (0, 1))
        table = call(writer, "UpdateTable", TableName="bench", StreamSpecification=STREAM)["TableDescription"]
        stream = {"StreamArn": table["LatestStreamArn"]}
        [shard] = call(reader, "DescribeStream", **stream)["StreamDescription"]["Shards"]
        place = call(reader, "GetShardIterator", **stream, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
        iterator, delays = place["ShardIterator"], []
        for number in range(PROBES):
            call(writer, "PutItem", TableName="bench", Item={"id": {"S": str(number)}})
            acknowledged, records = time.monotonic(), None
            while not records:
                page = call(reader, "GetRecords", ShardIterator=iterator)
                iterator, records = page["NextShardIterator"], page["Records"]
            delays.append((time.monotonic() - acknowledged) * 1000)
        return delays


def call(connection: http.client.HTTPConnection, operation: str, **body: object) -> Any:
    service = "DynamoDB" if operation in {"UpdateTable", "PutItem", "GetItem"} else "DynamoDBStreams"
    headers = {"X-Amz-Target": f"{service}_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    connection.request("POST", "/", json.dumps(body).encode(), headers)
    response = connection.getresponse()
    reply = json.load(response)
    if response.status != http.HTTPStatus.OK:
        sys.exit(f"{operation}: {reply}")
    return reply


if __name__ == "__main__":
    main()
