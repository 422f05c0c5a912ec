#!/usr/bin/env python3
"""Measures a leader table on three nodes: throughput beside etcd, failover, and idle tables.

Needs cargo and etcd. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import datetime
import signal
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import questions
from cluster import BASE_PORT, BENCH, Cluster, build, cpu_s, create_table, slipring
from report import measured_on, publish
from rounds import Lines, checked, in_rounds, spread
from workloads import cost_table

IDLE_TABLES, IDLE_S = 1000, 20

# The arguments of slipring-bench for each row of the table.
REQUESTS = {
    "PutItem": [],
    "conditional PutItem": ["--write", "conditional-put"],
    "UpdateItem": ["--write", "update", "--no-preload"],
    "ConsistentRead": ["--gets", "--consistent", "--no-preload"],
    "transaction of two puts": ["--write", "transaction"],
}
ETCD_REQUESTS = {"etcd put": [], "etcd linearizable get": ["--gets"]}


def main() -> None:
    parts = {"throughput": throughput, "failover": failover, "idle": idle}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duration", type=float, default=5, help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3, help="how often to measure")
    parser.add_argument("--only", choices=parts, help="measure only this")
    parser.add_argument("--dir", type=Path, default=BENCH.parent, help="a folder on the disk to measure")
    parser.add_argument("--document", type=Path, help="write the result there, between its markers")
    parser.add_argument("--no-build", action="store_true", help="use the programs that are there")
    parser.set_defaults(programs=BENCH.parent, items=10_000, connections=64, warmup=1)
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        build()
    today = datetime.datetime.now(datetime.UTC).date()
    paragraphs = [f"{measured_on(today)}, in {options.rounds} rounds."]
    for name in [options.only] if options.only else parts:
        lines = parts[name](options)
        paragraphs.append("\n".join(lines))
    publish(paragraphs, options.document, "leaders")


def throughput(options: argparse.Namespace) -> Iterator[str]:
    rounds = in_rounds("throughput", options.rounds, lambda _: loads(options))
    yield cost_table("request", rounds)
    yield "\n| ratio | median | range |"
    yield "|---|--:|--:|"
    for ours, theirs in zip(["PutItem", "ConsistentRead"], ETCD_REQUESTS, strict=True):
        yield spread(f"{ours} per second / {theirs}", rounds.ratios("rate", ours, theirs))
    for name in ["conditional PutItem", "UpdateItem", "transaction of two puts"]:
        yield spread(f"CPU time: {name} / PutItem", rounds.ratios("cpu_us", name, "PutItem"))


def loads(options: argparse.Namespace) -> Lines:
    with questions.filled_nodes(options, options.programs, BASE_PORT) as nodes:
        for name, flags in REQUESTS.items():
            yield name, checked(name, nodes.run("dynamodb", *flags))
    with questions.filled_etcd(options) as members:
        for name, flags in ETCD_REQUESTS.items():
            yield name, checked(name, members.run("etcd", *flags))


def failover(options: argparse.Namespace) -> Iterator[str]:
    def pauses(number: int) -> Lines:
        return questions.failover(questions.changed(options, round=number))

    rounds = in_rounds("failover", options.rounds, pauses)
    yield "| seconds until all partitions take writes again | median | range |"
    yield "|---|--:|--:|"
    for fault in rounds.lines:
        yield spread(fault, rounds.values(fault, "pause_s"))


def idle(options: argparse.Namespace) -> Iterator[str]:
    yield "| idle leader tables | CPU use of one node | messages between logs |"
    yield "|--:|--:|--:|"
    with slipring(options.dir) as cluster:
        yield f"| 1 | {idle_cost(cluster)} |"
        for number in range(1, IDLE_TABLES):
            create_table(cluster.http_port(0), f"idle{number}")
            questions.put_until_done(cluster.http_port(0), f"idle{number}", number)
        yield f"| {IDLE_TABLES:,} | {idle_cost(cluster)} |"


def idle_cost(cluster: Cluster) -> str:
    time.sleep(5)  # The logs are trimmed meanwhile.
    pids = cluster.pids
    messages, before_s = cluster.sum("leader_messages_total"), cpu_s(pids)
    time.sleep(IDLE_S)
    share = (cpu_s(pids) - before_s) / IDLE_S / len(pids)
    return f"{share:.2%} of a core | {cluster.sum('leader_messages_total') - messages:.0f}"


if __name__ == "__main__":
    main()
