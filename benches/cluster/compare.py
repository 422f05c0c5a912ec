#!/usr/bin/env python3
"""Measures Slipring beside this machine's limits, Redis and etcd.

Needs cargo, redis-server, etcd and etcdctl. Everything listens on 127.0.0.1 only and is stopped at the end, also on failure.
Each system is started afresh in every round, loaded, and stopped before the next one starts. A ratio is taken within each round, where
both of its sides saw much the same machine; the median round counts. On a noisy machine take many short rounds.
"""
import argparse
import datetime
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from typing import Any

import peers
from cluster import BENCH, NODES, ROOT, Cluster, bench, build, machine, succeeds
from report import publish, say, table
from rounds import Figures, Rounds, extremes, in_rounds

OUTSTANDING = (1, 16, 64)
RATE, P50, P99, P999 = SPEEDS = ("throughput_per_s", "p50_us", "p99_us", "p999_us")
SPEED_HEADINGS = ["per second", "lowest to highest round", "p50 µs", "p99 µs", "p99.9 µs"]
# These fields name a line.
KEY = ("system", "operation", "outstanding")
MACHINE, ONE, THREE = "this machine", "one node", "three nodes"
# Each ratio names a figure, and the two lines that it compares.
RATIOS = {
    "one node's gets per second / echo, 64 in flight": (RATE, (ONE, "get", 64), (MACHINE, "echo", 64)),
    "one node's puts per second / group commit, 64 in flight": (RATE, (ONE, "put", 64), (MACHINE, "group commit", 64)),
    "one node's get p50 / echo, 1 in flight": (P50, (ONE, "get", 1), (MACHINE, "echo", 1)),
    "three nodes' puts per second / Redis, 64 in flight": (RATE, (THREE, "put", 64), ("Redis", "put", 64)),
    "three nodes' put p99 / Redis, 64 in flight": (P99, (THREE, "put", 64), ("Redis", "put", 64)),
    "three nodes' gets per second / Redis, 64 in flight": (RATE, (THREE, "get", 64), ("Redis", "get", 64)),
    "three nodes' puts per second / etcd, 64 in flight": (RATE, (THREE, "put", 64), ("etcd", "put", 64)),
}


def main():
    parser = common_arguments(__doc__, duration_s=5, rounds=3)
    parser.add_argument("--base-port", type=int, default=17500, help="the first of 20 ports used")
    parser.add_argument("--skip", nargs="*", default=[], choices=["limits", "single", "three", "redis", "etcd"])
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        build()
    for program, part in (("redis-server", "redis"), ("etcd", "etcd"), ("etcdctl", "etcd")):
        if part not in options.skip and not shutil.which(program):
            sys.exit(f"{program} is not installed; install it or use --skip {part}")
    conditions, rounds = measure_rounds(options, lambda _: one_round(options))
    result = {
        **conditions,
        "duration_s": options.duration,
        "rounds": options.rounds,
        "value_bytes": options.value_bytes,
        "keys": options.keys,
        "rows": [dict(zip(KEY, line)) | summary(rounds, line, SPEEDS, "errors") for line in rounds.lines],
        "ratios": median_ratios(rounds, RATIOS, lambda ratio: round(ratio, 3)),
        "every_round": [[dict(zip(KEY, line)) | figures for line, figures in one.items()] for one in rounds.rounds],
    }
    write(result, paragraphs(result, options), options, "compare")


def one_round(options):
    measures = {
        "limits": limits,
        "single": lambda options: slipring(ONE, 1, options),
        "three": lambda options: slipring(THREE, 3, options),
        "redis": redis,
        "etcd": etcd,
    }
    for name, measure in measures.items():
        if name not in options.skip:
            say(name)
            yield from measure(options)


# --- what is measured ---------------------------------------------------------------------------------------------------


def limits(options):
    with tempfile.TemporaryDirectory(prefix="compare-", dir=options.dir) as work:
        found = bench(["limits", "--dir", work, "--duration", options.duration, *size(options)])
    return [((MACHINE, line["operation"], line["outstanding"]), figures_of(line)) for line in found["lines"]]


def slipring(system, count, options):
    alone = {"NODE__WORKERS": "0", "REPLICATION__N": "1", "REPLICATION__R": "1", "REPLICATION__W": "1"}
    settings = alone if count == 1 else {}
    with (
        tempfile.TemporaryDirectory(prefix="compare-", dir=options.dir) as work,
        Cluster(pathlib.Path(work), BENCH.parent, options.base_port, LOG__FILTER="warn", **settings) as cluster,
    ):
        cluster.found(count)
        for n in cluster.running:
            put = ["--connect", cluster.bridge(n), "--requests", "1", "--warmup", "0", "--keys", "1", "--reads", "0"]
            cluster.wait_for("the node takes writes", lambda: succeeds(put))
        target = ["--connect", cluster.bridge(0)]
        bench([*target, *size(options), "--preload", "--requests", 1, "--outstanding", 64])
        for reads, name in ((100, "get"), (0, "put")):
            for outstanding in OUTSTANDING:
                yield from lines(system, [*target, "--reads", reads], outstanding, name, options)


def redis(options):
    runs = [(["--gets", "--shape", "pipeline"], k, "get") for k in OUTSTANDING]
    runs += [(["--shape", "connections"], k, "put") for k in OUTSTANDING]
    runs += [(["--shape", "batch"], 64, "put, 64 SETs per WAIT")]
    target = ["redis", "--connect", f"127.0.0.1:{options.base_port}"]
    with peers.redis(options.dir, options.base_port):
        for shape, outstanding, name in runs:
            yield from lines("Redis", [*target, *shape], outstanding, name, options)


def etcd(options):
    ports = [options.base_port + n for n in NODES]
    endpoints = ",".join(f"http://127.0.0.1:{port}" for port in ports)
    with peers.etcd(options.dir, BENCH.parent, ports) as members:
        members.wait_for("etcd has a leader", lambda: leader(endpoints))
        target = ["etcd", "--connect", leader(endpoints).removeprefix("http://")]
        for outstanding in OUTSTANDING:
            yield from lines("etcd", target, outstanding, "put", options)


def leader(endpoints):
    command = ["etcdctl", "--endpoints", endpoints, "endpoint", "status", "-w", "json"]
    environment = {**os.environ, "ETCDCTL_API": "3"}
    asked = subprocess.run(command, capture_output=True, text=True, timeout=30, env=environment)
    if asked.returncode != 0:
        return None
    status = [(each["Endpoint"], each["Status"]) for each in json.loads(asked.stdout)]
    return next((at for at, it in status if it.get("leader") and it["leader"] == it["header"]["member_id"]), None)


def lines(system, load, outstanding, name, options):
    found = bench([*load, "--outstanding", outstanding, *times(options), *size(options)])
    for line in found["operations"]:
        if name.startswith(line["operation"]):
            yield (system, name, outstanding), figures_of(line)


def figures_of(line: dict[str, Any]) -> Figures:
    errors = sum(line["errors"].values()) + line["not_found"]
    return {key: line[key] for key in SPEEDS} | {"errors": errors}


def paragraphs(result, options):
    run = f"{result['rounds']} round{'s' if result['rounds'] > 1 else ''} of {result['duration_s']:g} s per measurement"
    skipped = f" Left out: {', '.join(options.skip)}." if options.skip else ""
    yield (f"Commit {result['commit']}, {result['date']}. {result['machine']}.\n"
           f"{run}, {result['value_bytes']} byte values, {result['keys']} keys; the median of the rounds.{skipped}")
    yield ratio_table(result["ratios"])
    rows = [[r["system"], r["operation"], str(r["outstanding"]), *speed_cells(r), str(r["errors"])] for r in result["rows"]]
    yield table(["system", "operation", "in flight", *SPEED_HEADINGS, "failed"], rows, labels=2)


# --- what compare_dynamodb.py shares ------------------------------------------------------------------------------------


def common_arguments(description: str, duration_s: float, rounds: int) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--duration", type=float, default=duration_s, help="seconds per measurement (default %(default)s)")
    parser.add_argument("--rounds", type=int, default=rounds, help="how often everything is measured (default %(default)s)")
    parser.add_argument("--keys", type=int, default=10_000)
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--dir", type=pathlib.Path, default=ROOT / "target", help="on the disk to measure (default target/)")
    parser.add_argument("--document", type=pathlib.Path, help="write the result there, between its markers")
    parser.add_argument("--json", type=pathlib.Path, help="write all numbers there")
    parser.add_argument("--no-build", action="store_true", help="use what is built and installed")
    return parser


def times(options):
    return ["--duration", options.duration, "--warmup", 1]


def size(options):
    return ["--keys", options.keys, "--value-bytes", options.value_bytes]


def measure_rounds(options: argparse.Namespace, measure: Callable[[int], Any]) -> tuple[dict[str, str], Rounds]:
    """Measures all rounds, and returns them after the conditions under which they began."""
    options.dir.mkdir(parents=True, exist_ok=True)
    date = datetime.datetime.now(datetime.UTC).strftime("%Y-%m-%d %H:%M UTC")
    conditions = {"date": date, "commit": commit(), "machine": machine(options.dir, os.getloadavg()[0])}
    return conditions, in_rounds("comparison", options.rounds, measure)


def commit():
    ask = lambda *words: subprocess.run(["git", *words], cwd=ROOT, capture_output=True, text=True).stdout.strip()
    changed = " with local changes" if ask("status", "--porcelain", "--untracked-files=no") else ""
    return (ask("rev-parse", "--short=12", "HEAD") or "unknown") + changed


def summary(rounds: Rounds, line: tuple, figures: tuple[str, ...], failures: str) -> dict[str, Any]:
    """Returns the medians of the figures, the range of the rate, and the sum of the failures."""
    medians = {figure: rounds.median(line, figure) for figure in figures}
    _, low, high = extremes(rounds.values(line, RATE))
    return medians | {"spread": [low, high], failures: sum(rounds.values(line, failures))}


def median_ratios(rounds: Rounds, wanted: dict[str, tuple], shown: Callable[[float], float] = float) -> list[dict[str, Any]]:
    """Leaves out a ratio whose lines no round has."""
    found = []
    for name, compared in wanted.items():
        if ratios := rounds.ratios(*compared):
            median, low, high = map(shown, extremes(ratios))
            found.append({"name": name, "ratio": median, "spread": [low, high]})
    return found


def ratio_table(ratios: list[dict[str, Any]]) -> str:
    rows = []
    for r in ratios:
        low, high = r["spread"]
        rows.append([r["name"], f"{r['ratio']:.2f}x", f"{low:.2f}x to {high:.2f}x"])
    return table(["ratio", "median round", "lowest to highest round"], rows)


def speed_cells(r: dict[str, Any]) -> list[str]:
    low, high = r["spread"]
    latencies = [f"{r[key]:,.0f}" for key in ("p50_us", "p99_us", "p999_us")]
    return [f"{r['throughput_per_s']:,.0f}", f"{low:,.0f} to {high:,.0f}", *latencies]


def write(result: dict[str, Any], text: Iterator[str], options: argparse.Namespace, block: str) -> None:
    if options.json:
        options.json.write_text(json.dumps(result, indent=2) + "\n")
    publish(text, options.document, block)


if __name__ == "__main__":
    main()
