#!/usr/bin/env python3
"""Measures the CPU time of a query by a global index on 3 nodes, and on 12 nodes with and without zones.

It needs Linux. Everything listens on 127.0.0.1 only.
"""

import argparse
import contextlib
import json
import statistics
import sys
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster
from leader_tables import BASE_PORT, spread
from workloads import SMALL_VALUE_BYTES, Target, scratch

# The number of nodes, and whether they are in three zones.
SHAPES = {"3 nodes": (3, False), "12 nodes": (12, False), "12 nodes in three zones": (12, True)}
NODES_MAX = 40
ITEMS = 10_000


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="a folder with the programs")
    parser.add_argument("--duration", type=float, default=3, help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--connections", type=int, default=32)
    parser.set_defaults(warmup=0.5, consistent=False, dir=None)
    options = parser.parse_args()
    rounds = [{name: cpu_us(options, *shape) for name, shape in SHAPES.items()} for _ in range(options.rounds)]
    print("| cluster | CPU time of all nodes | ratio to 3 nodes | range |\n|---|--:|--:|--:|")
    for name in SHAPES:
        median = statistics.median(one[name] for one in rounds)
        print(spread(f"{name} | {median:,.0f} µs", [one[name] / one["3 nodes"] for one in rounds]))


def cpu_us(options: argparse.Namespace, count: int, has_zones: bool) -> float:
    with loaded_nodes(options, count, has_zones) as nodes:
        figures = nodes.workload("index-query")
    if figures["failed"]:
        sys.exit("some queries have failed")
    return figures["cpu_us"]


@contextlib.contextmanager
def loaded_nodes(options: argparse.Namespace, count: int, has_zones: bool) -> Iterator[Target]:
    with scratch(options) as work, LargeCluster(work, options.programs, BASE_PORT) as cluster:
        cluster.found(count, has_zones)
        nodes = Target(options, cluster, cluster.http_ports, ITEMS, SMALL_VALUE_BYTES)
        nodes.load()
        yield nodes


class LargeCluster(Cluster):
    """Up to `NODES_MAX` nodes. Their HTTP ports follow the ports of that many bridges."""

    base_port: int

    @property
    def http_ports(self) -> list[int]:
        return [self.http_port(n) for n in self.running]

    def http_port(self, n: int) -> int:
        return self.base_port + NODES_MAX + n

    def found(self, count: int, has_zones: bool = False) -> None:
        """Starts the nodes, and waits until they serve."""
        self.settings["CLUSTER__FOUNDERS"] = json.dumps([self.bridge(n) for n in range(count)])
        for n in range(count):
            if has_zones:
                self.settings["NODE__ZONE"] = f"zone-{n % 3}"
            self.start(n)
        self.wait_for("the nodes are ready", self.serves)
        self.wait_for("the nodes reach each other", lambda: self.sum("peer_up") == count**2)

    def serves(self) -> bool:
        self.check_running()
        return all(map(self.is_healthy, self.running))


if __name__ == "__main__":
    main()
