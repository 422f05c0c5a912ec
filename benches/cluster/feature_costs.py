#!/usr/bin/env python3
"""Measures the CPU time of single features, each at a size and at ten times that size.

Each build runs one node, and all nodes do the same work at the same time. A build is a folder with its programs:

  feature_costs.py target/release
  feature_costs.py old target/release --only wide-items

It needs Linux. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import shutil
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import feature_interfaces
import feature_items
import feature_tables
from cluster import BASE_PORT, SingleNode, cpu_s
from feature_parts import Feature, Nodes
from report import row

# Each group prepares its nodes, and then yields its features.
GROUPS: dict[str, Callable[[Nodes], Iterator[Feature]]] = {
    "small-items": feature_items.small_items,
    "wide-items": feature_items.wide_items,
    "batches": feature_items.batches,
    "queries": feature_items.queries,
    "streams": feature_items.streams,
    "vectors": feature_items.vectors,
    "whole-tables": feature_tables.whole_tables,
    "expiry": feature_tables.expiry,
    "triggers": feature_tables.triggers,
    "many-tables": feature_tables.many_tables,
    "kv-api": feature_interfaces.kv_api,
    "rust-client": feature_interfaces.rust_client,
    "console": feature_interfaces.console,
}

# A node is idle once it uses less than this share of a core for this long.
IDLE_SHARE = 0.03
IDLE_S = 0.1
IDLE_WAIT_S = 30


def main() -> None:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    builds = range(1, len(options.builds) + 1)
    headings = [*(f"µs in build {number}" for number in builds), *(f"{number} of 1" for number in builds[1:])]
    print(row(["feature", "for each", "size", *headings, "growth in the last"]))
    print("|---|---|" + "--:|" * (len(headings) + 2), flush=True)
    for group in options.only:
        with contextlib.ExitStack() as stack:
            nodes = [start(stack, build, number, options) for number, build in enumerate(options.builds)]
            earlier: dict[str, float] = {}
            for feature in GROUPS[group](nodes):
                rounds = [measure(nodes, feature, turn) for turn in range(options.rounds)]
                costs = [statistics.median(of_build) for of_build in zip(*rounds, strict=True)]
                ratios = [statistics.median(turn[at] / turn[0] for turn in rounds) for at in range(1, len(nodes))]
                growth = f"{costs[-1] / earlier[feature.name]:.1f}" if feature.name in earlier else ""
                earlier[feature.name] = costs[-1]
                figures = [*(f"{cost:,.1f}" for cost in costs), *(f"{ratio:.2f}" for ratio in ratios)]
                print(row([feature.name, feature.unit, f"{feature.size:,}", *figures, growth]), flush=True)


def arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("builds", nargs="+", type=Path, metavar="FOLDER", help="a folder with the programs")
    add("--only", nargs="+", choices=GROUPS, default=list(GROUPS), help="which groups to measure (default: all)")
    add("--rounds", type=int, default=3, help="how often each feature is measured (default %(default)s)")
    add("--dir", type=Path, help="a folder on the disk to measure")
    add("--base-port", type=int, default=BASE_PORT, help="the first port; each build takes one, and another 600 above")
    options = parser.parse_args()
    for build in options.builds:
        if not shutil.which(build.resolve() / "slipring-node"):
            parser.error(f"{build / 'slipring-node'} is not built")
    if options.rounds <= 0:
        parser.error("--rounds must be positive")
    return options


def start(stack: contextlib.ExitStack, build: Path, number: int, options: argparse.Namespace) -> SingleNode:
    work = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="slipring-", dir=options.dir)))
    (work / "backups").mkdir()
    (work / feature_tables.TRIGGERS_FILE).touch()
    settings = {
        "BACKUP__DIRECTORY": str(work / "backups"),
        "STREAMS__TRIGGERS_FILE": str(work / feature_tables.TRIGGERS_FILE),
        "GARBAGE__WALK_INTERVAL_S": "2",
        "NODE__WORKERS": "2",
    }
    node = stack.enter_context(SingleNode(work, build.resolve(), options.base_port + number, **settings))
    node.start(0)
    node.wait_for("the node serves", lambda: node.is_healthy(0))
    return node


def measure(nodes: list[SingleNode], feature: Feature, turn: int) -> list[float]:
    """Returns the µs that each unit has cost in each node, with the merges that it has caused."""

    def cost(node: SingleNode) -> float:
        before = cpu_s(node.pids)
        units = feature.work(node, turn)
        wait_until_idle(node)
        return (cpu_s(node.pids) - before) / units * 1e6

    with ThreadPoolExecutor(len(nodes)) as threads:
        list(threads.map(wait_until_idle, nodes))
        return list(threads.map(cost, nodes))


def wait_until_idle(node: SingleNode) -> None:
    deadline = time.monotonic() + IDLE_WAIT_S
    while time.monotonic() < deadline:
        before = cpu_s(node.pids)
        time.sleep(IDLE_S)
        if cpu_s(node.pids) - before < IDLE_SHARE * IDLE_S:
            return


if __name__ == "__main__":
    main()
