#!/usr/bin/env python3
"""Measures the CPU time of a query by a global index on 3 nodes, and on 12 nodes with and without zones.

It needs Linux. Everything listens on 127.0.0.1 only.
"""

import argparse
import contextlib
from collections.abc import Iterator
from pathlib import Path

from cluster import BASE_PORT, Cluster
from rounds import Lines, checked, in_rounds, spread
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
    rounds = in_rounds("index queries", options.rounds, lambda _: index_queries(options))
    print("| cluster | CPU time of all nodes | ratio to 3 nodes | range |\n|---|--:|--:|--:|")
    for name in SHAPES:
        print(spread(f"{name} | {rounds.text(name, 'cpu_us')} µs", rounds.ratios("cpu_us", name, "3 nodes")))


def index_queries(options: argparse.Namespace) -> Lines:
    for name, (count, has_zones) in SHAPES.items():
        with loaded_nodes(options, count, has_zones) as nodes:
            yield name, checked(name, nodes.workload("index-query"))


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

    def http_port(self, n: int) -> int:
        return self.base_port + NODES_MAX + n


if __name__ == "__main__":
    main()
