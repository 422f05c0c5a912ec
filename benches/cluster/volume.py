"""Measures how fast large amounts of data are loaded, refilled and restored.

MB and GB are decimal, and count the items' own bytes once. Nodes have the default settings, except for their memory.
"""

import contextlib
import os
import shutil
import sys
import tempfile
import threading
import time
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple, Self

import mongodb
from bulk_items import TABLE, Answer, key, put, steady_clients, value, write_all
from cluster import NODES, Cluster, SingleNode, counter, cpu_s, create_table, single_node
from report import say
from rounds import Figures, Lines
from workloads import Options, settle

BASE_PORT = 17640
MB = 10**6
GB = 10**9
MEMORY = {"NODE__MEMORY_BYTES": str(4 << 30)}
POLL_S = 0.25
SETTLE_PATIENCE_S = 300
TRANSFER_PATIENCE_S = 900

WIPED = 2
# The other nodes take over the partitions of a killed node within this time.
FAILOVER_S = 5
CLIENTS_PER_S = 50
# The clients run for this long before a refill.
BEFORE_S = 20
MONGODB_BATCH_BYTES = 4 * MB


class Items(NamedTuple):
    total: int
    bytes_each: int

    @property
    def gb(self) -> float:
        return self.total * self.bytes_each / GB


LOADED = Items(2_000_000, 900)
MOVED = {"small": Items(1_000_000, 100), "large": Items(20_000, 50_000)}


def measure(options: Options) -> Lines:
    yield "load", load(options)
    for size, items in MOVED.items():
        with loaded_cluster(options, items) as cluster:
            yield f"{size} refill", refill(cluster, items, rate=0)
            yield f"{size} refill beside clients", refill(cluster, items, CLIENTS_PER_S)
            yield f"{size} restore", restore(cluster)
        yield f"{size} initial sync", initial_sync(options, items)


def disk_bytes(directory: Path) -> int:
    total = 0
    for folder, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(os.path.join(folder, name)).st_blocks * 512
    return total


class Peaks:
    """The most disk space and memory that a node takes while the block runs."""

    def __init__(self, node: SingleNode) -> None:
        self.node = node
        self.disk_bytes = 0
        self.memory_bytes = 0
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self.watch)

    def __enter__(self) -> Self:
        self.thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.thread.join()
        self.sample()

    def watch(self) -> None:
        while not self.is_over.wait(2 * POLL_S):
            self.sample()

    def sample(self) -> None:
        self.disk_bytes = max(self.disk_bytes, disk_bytes(self.node.directory(0)))
        self.memory_bytes = max(self.memory_bytes, counter(self.node.pid, "status", "RssAnon") * 1024)


class Stopwatch:
    """Measures the time from now on, and the CPU time of some processes."""

    def __init__(self, pids: Sequence[int]) -> None:
        self.pids = pids
        self.began = time.monotonic()
        self.cpu_before_s = cpu_s(pids)

    def read(self) -> Figures:
        return {"wall_s": time.monotonic() - self.began, "cpu_s": cpu_s(self.pids) - self.cpu_before_s}


def load(options: Options) -> Figures:
    with single_node(options.dir, options.programs, BASE_PORT, **MEMORY) as node:
        node.create_table(TABLE)
        watch = Stopwatch([node.pid])
        with Peaks(node) as peaks:
            slowest_s = write_all([node.http_port(0)], range(LOADED.total), lambda n: put(n, LOADED.bytes_each))
        return watch.read() | {
            "slowest_batch_s": slowest_s,
            "written_gb": counter(node.pid, "io", "wchar") / GB,
            "disk_gb": peaks.disk_bytes / GB,
            "memory_mb": peaks.memory_bytes / MB,
        }


class DefaultCluster(Cluster):
    """Its nodes choose their number of workers themselves."""

    def member_settings(self, n: int) -> dict[str, str]:
        return {name: setting for name, setting in super().member_settings(n).items() if name != "NODE__WORKERS"}

    def calm_down(self) -> None:
        self.wait_for("the nodes reach each other", self.is_connected)
        self.wait_for("all hints are delivered", lambda: self.hints() == 0)
        settle(self.pids, SETTLE_PATIENCE_S, sample_s=2)


@contextlib.contextmanager
def loaded_cluster(options: Options, items: Items) -> Iterator[DefaultCluster]:
    with tempfile.TemporaryDirectory(prefix="slipring-", dir=options.dir) as work:
        settings = {**MEMORY, "BACKUP__DIRECTORY": f"{work}/backups"}
        with DefaultCluster(Path(work), options.programs, BASE_PORT, **settings) as cluster:
            cluster.found()
            create_table(cluster.http_port(0), TABLE)
            say(f"loading {items.total:,} items into three nodes")
            ports = [cluster.http_port(n) for n in NODES]
            write_all(ports, range(items.total), lambda number: put(number, items.bytes_each))
            yield cluster


def refill(cluster: DefaultCluster, items: Items, rate: float) -> Figures:
    cluster.calm_down()
    ports = [cluster.http_port(n) for n in NODES if n != WIPED]
    with steady_clients(ports, items.total, items.bytes_each, rate) as answers:
        time.sleep(BEFORE_S if rate else 0)
        before = list(answers)
        cluster.kill(WIPED)
        shutil.rmtree(cluster.directory(WIPED))
        time.sleep(FAILOVER_S)
        cluster.start(WIPED)
        watch = Stopwatch(cluster.pids)
        wait_for_refill(cluster)
        spent = watch.read()
    if not rate:
        return spent
    during = [answer for answer in answers if answer.due_at >= watch.began]
    return spent | {"p99_before_ms": p99_ms(before), "p99_during_ms": p99_ms(during)}


def wait_for_refill(cluster: Cluster) -> None:
    deadline = time.monotonic() + TRANSFER_PATIENCE_S
    has_begun = False
    left = 0.0
    while left or not has_begun:
        if time.monotonic() > deadline:
            sys.exit(f"the refill has not ended within {TRANSFER_PATIENCE_S} s")
        time.sleep(POLL_S if has_begun else POLL_S / 10)
        cluster.check_running()
        # A node that does not answer has no samples, and must not count as refilled.
        for sample in cluster.metrics(WIPED):
            if sample.startswith("slipring_aae_partitions_unfilled "):
                left = float(sample.split()[1])
        has_begun |= left > 0


def p99_ms(answers: Sequence[Answer]) -> float:
    latencies_s = sorted(answer.latency_s for answer in answers)
    return latencies_s[len(latencies_s) * 99 // 100] * 1000


def restore(cluster: DefaultCluster) -> Figures:
    def backup(*command: str) -> None:
        if cluster.admin(0, "backup", *command) is None:
            sys.exit(f"slipring-admin backup {' '.join(command)} has failed")

    cluster.calm_down()
    backup("create", "whole", "--table", TABLE)
    cluster.calm_down()
    watch = Stopwatch(cluster.pids)
    backup("restore", "whole", "--table", f"{TABLE}=restored")
    return watch.read()


def initial_sync(options: Options, items: Items) -> Figures:
    step = min(10_000, MONGODB_BATCH_BYTES // items.bytes_each)
    with mongodb.replica_set(options.dir, options.programs) as members:
        say(f"loading {items.total:,} items into MongoDB")
        mongodb.drop_probes()
        for first in range(0, items.total, step):
            numbers = range(first, min(first + step, items.total))
            mongodb.insert(TABLE, [{"_id": key(number), "v": value(number, items.bytes_each)} for number in numbers])
        settle(members.pids, SETTLE_PATIENCE_S, sample_s=2)
        port = mongodb.PORTS[WIPED]
        mongodb.restart_empty(members, port)
        watch = Stopwatch(members.pids)
        while not mongodb.is_secondary(port):
            if watch.read()["wall_s"] > TRANSFER_PATIENCE_S:
                sys.exit(f"MongoDB's initial sync has not ended within {TRANSFER_PATIENCE_S} s")
            time.sleep(POLL_S)
        spent = watch.read()
        if not mongodb.has_documents(port, TABLE, items.total):
            sys.exit("MongoDB's initial sync has not brought all items")
    return spent
