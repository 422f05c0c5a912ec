#!/usr/bin/env python3
"""Measures how nodes hold and move large amounts of data.

  load      fills one node, and reports each GB
  churn     fills one node with small and large items, overwrites a quarter, and deletes another
  refill    wipes the disk of one of three nodes, without clients and with them
  copy      sends the data directory of one of these nodes over the loopback
  restore   restores a backup of their table
  mongodb   wipes the disk of one member of a MongoDB replica set, which has the same items

MB and GB are decimal, and count the items' own bytes once. Nodes have the default settings, except for their memory
and for variables such as SLIPRING__NODE__WORKERS. It needs Linux. Everything listens on 127.0.0.1 only.
"""

import argparse
import contextlib
import datetime
import math
import os
import random
import shutil
import signal
import socket
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple, Self

import mongodb
from bulk_items import OVERHEAD_BYTES, TABLE, Answer, delete, key, put, steady_clients, value, write_all
from cluster import NODES, Cluster, SingleNode, cpu_s, create_table, single_node
from memory_limit import counter
from report import measured_on, publish, say, table
from workloads import settle

Options = argparse.Namespace

JOBS = ["load", "churn", "refill", "copy", "restore", "mongodb"]
BASE_PORT = 17640
MB = 10**6
GB = 10**9
ITEM_MAX_BYTES = 400_000
POLL_S = 0.25
SETTLE_PATIENCE_S = 300

# One item in 57 is large, so both kinds have about half of the bytes.
SMALL_BYTES = 900
LARGE_BYTES = 50_000
LARGE_EVERY = 57
# Tombstones stay for a day by default, and count as garbage here.
CHURN_SETTINGS = {"GARBAGE__TOMBSTONES_MIN_AGE_S": "1", "GARBAGE__WALK_INTERVAL_S": "10"}

WIPED = 2
# The other nodes take over the partitions of a killed node within this time.
FAILOVER_S = 5
MONGODB_BATCH_BYTES = 4 * MB


def main() -> None:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    paragraphs = [f"{measured_on(datetime.date.today())}, and {options.memory_gib} GiB of memory for each node."]
    if "load" in options.jobs:
        paragraphs += load(options)
    if "churn" in options.jobs:
        paragraphs += churn(options)
    if rows := list(transfers(options)):
        paragraphs.append(f"Moving {options.gb:g} GB, in {options.items:,} items of {options.item_bytes:,} bytes:")
        paragraphs.append(table(TRANSFER_HEADINGS, rows))
    publish(paragraphs, options.document, options.markers)


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="a folder with the programs")
    parser.add_argument("jobs", nargs="+", choices=JOBS, metavar="job", help="any of those above")
    parser.add_argument("--gb", type=float, default=1, help="the size of all items")
    parser.add_argument("--item-bytes", type=int, default=SMALL_BYTES, help="the size of an item, except in churn")
    parser.add_argument("--memory-gib", type=int, default=4, help="the memory of each node")
    parser.add_argument("--rate", type=float, default=50, help="requests a second beside the second refill")
    parser.add_argument("--before", type=float, default=20, help="seconds of these requests before the refill")
    parser.add_argument("--rest", type=float, default=60, help="seconds without a change after which churn ends")
    parser.add_argument("--time-limit", type=float, default=3_600, help="seconds after which a refill is cut short")
    parser.add_argument("--dir", type=Path, help="a folder on the disk to measure")
    parser.add_argument("--document", type=Path, help="write the report between the markers of this file")
    parser.add_argument("--markers", default="volume", help="the name of those markers")
    options = parser.parse_args()
    if not OVERHEAD_BYTES < options.item_bytes <= ITEM_MAX_BYTES:
        parser.error(f"--item-bytes must be above {OVERHEAD_BYTES}, and at most {ITEM_MAX_BYTES}")
    options.items = round(options.gb * GB / options.item_bytes)
    if options.items < 1 or options.rate <= 0:
        parser.error("--gb must be enough for one item, and --rate must be above 0")
    if "mongodb" in options.jobs and not shutil.which("mongod"):
        parser.error("the job mongodb needs mongod in the PATH")
    if "mongodb" in options.jobs and not (options.programs / "slipring-bench").exists():
        parser.error("the job mongodb needs slipring-bench among the programs")
    return options


def noted(row: list[str]) -> list[str]:
    """Shows a row at once, because the report comes only at the end of a long run."""
    say(" | ".join(row))
    return row


def memory_setting(options: Options) -> dict[str, str]:
    return {"NODE__MEMORY_BYTES": str(options.memory_gib << 30)}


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

    def cells(self) -> list[str]:
        now_bytes = disk_bytes(self.node.directory(0))
        return [f"{now_bytes / GB:.2f}", f"{self.disk_bytes / GB:.2f}", f"{self.memory_bytes / MB:,.0f}"]


PEAK_HEADINGS = ["on disk, GB", "most on disk, GB", "most memory, MB"]


def load(options: Options) -> list[str]:
    step = round(GB / options.item_bytes)
    with single_node(options.dir, options.programs, BASE_PORT, **memory_setting(options)) as node:
        node.create_table(TABLE)
        rows = [
            noted(load_step(node, range(first, min(first + step, options.items)), options.item_bytes))
            for first in range(0, options.items, step)
        ]
    headings = ["GB", "s", "CPU s per GB", "GB written per GB", "slowest batch, s", *PEAK_HEADINGS]
    return [f"Loading one node with items of {options.item_bytes:,} bytes:", table(headings, rows, labels=0)]


def load_step(node: SingleNode, numbers: range, item_bytes: int) -> list[str]:
    gb = len(numbers) * item_bytes / GB
    written_before = counter(node.pid, "io", "wchar")
    watch = Stopwatch([node.pid])
    with Peaks(node) as peaks:
        slowest_s = write_all([node.http_port(0)], numbers, lambda number: put(number, item_bytes))
    spent = watch.read()
    written_gb = (counter(node.pid, "io", "wchar") - written_before) / GB
    costs = [f"{spent.wall_s:.0f}", f"{spent.cpu_s / gb:.0f}", f"{written_gb / gb:.1f}", f"{slowest_s:.2f}"]
    return [f"{numbers.stop * item_bytes / GB:.3g}", *costs, *peaks.cells()]


def mixed_bytes(number: int) -> int:
    return LARGE_BYTES if number % LARGE_EVERY == 0 else SMALL_BYTES


def churn(options: Options) -> list[str]:
    mean_bytes = sum(map(mixed_bytes, range(LARGE_EVERY))) / LARGE_EVERY
    numbers = range(round(options.gb * GB / mean_bytes))
    quarters = random.Random(0).randbytes(len(numbers))
    overwritten = [number for number in numbers if quarters[number] % 4 == 0]
    deleted = [number for number in numbers if quarters[number] % 4 == 1]
    all_bytes = sum(map(mixed_bytes, numbers))
    left_bytes = all_bytes - sum(map(mixed_bytes, deleted))
    with single_node(options.dir, options.programs, BASE_PORT, **memory_setting(options), **CHURN_SETTINGS) as node:
        node.create_table(TABLE)
        ports = [node.http_port(0)]

        def phase(name: str, live_bytes: int, work: Callable[[], float | None]) -> list[str]:
            began = time.monotonic()
            with Peaks(node) as peaks:
                slowest_s = work()
            times = [f"{time.monotonic() - began:.0f}", "" if slowest_s is None else f"{slowest_s:.2f}"]
            ratio = disk_bytes(node.directory(0)) / live_bytes
            return noted([name, *times, *peaks.cells(), f"{live_bytes / GB:.2f}", f"{ratio:.2f}"])

        rows = [
            phase("fill", all_bytes, lambda: write_all(ports, numbers, lambda n: put(n, mixed_bytes(n)))),
            phase("overwrite", all_bytes, lambda: write_all(ports, overwritten, lambda n: put(n, mixed_bytes(n), 1))),
            phase("delete", left_bytes, lambda: write_all(ports, deleted, delete)),
            phase("rest", left_bytes, lambda: wait_for_rest(node, options.rest)),
        ]
        collected = node.metric(0, "tombstones_collected_total")
    return [
        f"One node with items of {SMALL_BYTES} and {LARGE_BYTES:,} bytes, of which half are changed:",
        table(["phase", "s", "slowest batch, s", *PEAK_HEADINGS, "live, GB", "on disk / live"], rows),
        f"The node has removed {collected:,.0f} of {len(deleted):,} tombstones, with a grace period of a second.",
    ]


def wait_for_rest(node: SingleNode, rest_s: float) -> None:
    """Waits until the node has removed no tombstone for `rest_s`, and its files have changed by less than 1 %."""
    # The node has closed the connection that was idle during the writes.
    node.connection.close()
    last_bytes = 0
    last_collected = 0.0
    changed_at = time.monotonic()
    while time.monotonic() - changed_at < rest_s:
        time.sleep(1)
        size_bytes = disk_bytes(node.directory(0))
        collected = node.metric(0, "tombstones_collected_total")
        if collected != last_collected or not math.isclose(size_bytes, last_bytes, rel_tol=0.01):
            last_bytes = size_bytes
            last_collected = collected
            changed_at = time.monotonic()


class Spent(NamedTuple):
    wall_s: float
    cpu_s: float


class Stopwatch:
    """Measures the time from now on, and the CPU time of some processes."""

    def __init__(self, pids: Sequence[int]) -> None:
        self.pids = pids
        self.began = time.monotonic()
        self.cpu_before_s = cpu_s(pids)

    def read(self) -> Spent:
        return Spent(time.monotonic() - self.began, cpu_s(self.pids) - self.cpu_before_s)


TRANSFER_HEADINGS = ["job", "s", "items/s", "MB/s", "CPU s per GB", "clients' p99 before, ms", "p99 during, ms"]


def transfer_row(
    name: str, spent: Spent, options: Options, part: float = 1, p99s: Sequence[str] = ("", "")
) -> list[str]:
    """`part` is the share of the items that has arrived. The CPU time is that of all servers."""
    items = options.items * part
    moved_bytes = items * options.item_bytes
    rates = [f"{items / spent.wall_s:,.0f}", f"{moved_bytes / MB / spent.wall_s:,.1f}"]
    cost = f"{spent.cpu_s * GB / moved_bytes:,.1f}" if moved_bytes else ""
    label = name if part == 1 else f"{name}, cut short at {part:.0%}"
    return noted([label, f"{spent.wall_s:,.1f}", *rates, cost, *p99s])


def transfers(options: Options) -> Iterator[list[str]]:
    if {"refill", "copy", "restore"} & set(options.jobs):
        with loaded_cluster(options) as cluster:
            if "copy" in options.jobs:
                yield copy(cluster, options)
            if "refill" in options.jobs:
                yield refill(cluster, options, rate=0)
                yield refill(cluster, options, options.rate)
            if "restore" in options.jobs:
                yield restore(cluster, options)
    if "mongodb" in options.jobs:
        yield initial_sync(options)


class DefaultCluster(Cluster):
    """Its nodes choose their number of workers themselves."""

    def member_settings(self, n: int) -> dict[str, str]:
        return {name: setting for name, setting in super().member_settings(n).items() if name != "NODE__WORKERS"}

    def calm_down(self) -> None:
        self.wait_for("the nodes reach each other", self.is_connected)
        self.wait_for("all hints are delivered", lambda: self.hints() == 0)
        settle(self.pids, SETTLE_PATIENCE_S, sample_s=2)


@contextlib.contextmanager
def loaded_cluster(options: Options) -> Iterator[DefaultCluster]:
    with tempfile.TemporaryDirectory(prefix="slipring-", dir=options.dir) as work:
        settings = {**memory_setting(options), "BACKUP__DIRECTORY": f"{work}/backups"}
        with DefaultCluster(Path(work), options.programs, BASE_PORT, **settings) as cluster:
            cluster.found()
            create_table(cluster.http_port(0), TABLE)
            say(f"loading {options.items:,} items into three nodes")
            ports = [cluster.http_port(n) for n in NODES]
            write_all(ports, range(options.items), lambda number: put(number, options.item_bytes))
            yield cluster


def refill(cluster: DefaultCluster, options: Options, rate: float) -> list[str]:
    cluster.calm_down()
    ports = [cluster.http_port(n) for n in NODES if n != WIPED]
    with steady_clients(ports, options.items, options.item_bytes, rate) as answers:
        time.sleep(options.before if rate else 0)
        before = list(answers)
        cluster.kill(WIPED)
        shutil.rmtree(cluster.directory(WIPED))
        time.sleep(FAILOVER_S)
        cluster.start(WIPED)
        watch = Stopwatch(cluster.pids)
        part = wait_for_refill(cluster, options.time_limit)
        spent = watch.read()
    if not rate:
        return transfer_row("refill", spent, options, part)
    during = [answer for answer in answers if answer.due_at >= watch.began]
    return transfer_row(f"refill beside {rate:g} requests a second", spent, options, part, [p99(before), p99(during)])


def wait_for_refill(cluster: Cluster, time_limit_s: float) -> float:
    """Returns the share of its partitions that the wiped node has got back."""
    deadline = time.monotonic() + time_limit_s
    lost = 0.0
    left = 0.0
    while (left or not lost) and time.monotonic() < deadline:
        time.sleep(POLL_S if lost else POLL_S / 10)
        cluster.check_running()
        # A node that does not answer has no samples, and must not count as refilled.
        for sample in cluster.metrics(WIPED):
            if sample.startswith("slipring_aae_partitions_unfilled "):
                left = float(sample.split()[1])
        lost = max(lost, left)
    return 1 - left / lost if lost else 0


def p99(answers: Sequence[Answer]) -> str:
    latencies_s = sorted(answer.latency_s for answer in answers)
    return f"{latencies_s[len(latencies_s) * 99 // 100] * 1000:.1f}" if latencies_s else ""


def restore(cluster: DefaultCluster, options: Options) -> list[str]:
    def backup(*command: str) -> None:
        if cluster.admin(0, "backup", *command) is None:
            sys.exit(f"slipring-admin backup {' '.join(command)} has failed")

    cluster.calm_down()
    backup("create", "whole", "--table", TABLE)
    cluster.calm_down()
    watch = Stopwatch(cluster.pids)
    backup("restore", "whole", "--table", f"{TABLE}=restored")
    return transfer_row("restore", watch.read(), options)


def copy(cluster: DefaultCluster, options: Options) -> list[str]:
    """Copies the files of a stopped node, and syncs each. No refill can be faster than that."""
    cluster.calm_down()
    cluster.stop(WIPED)
    sizes = {path: written_bytes(path) for path in cluster.directory(WIPED).rglob("*") if path.is_file()}
    with (
        tempfile.TemporaryDirectory(dir=cluster.work) as target,
        socket.create_server(("127.0.0.1", 0)) as server,
        ThreadPoolExecutor(1) as pool,
    ):
        watch = Stopwatch([os.getpid()])
        sent = pool.submit(send_files, server.getsockname(), sizes)
        with server.accept()[0] as link:
            for number, size in enumerate(sizes.values()):
                receive_file(link, Path(target) / str(number), size)
        sent.result()
        spent = watch.read()
    cluster.start(WIPED)
    return transfer_row(f"copy of a data directory of {sum(sizes.values()) / GB:.2f} GB", spent, options)


def written_bytes(path: Path) -> int:
    """Returns the length of a file without the hole that ends a journal."""
    with path.open("rb") as file:
        return os.lseek(file.fileno(), 0, os.SEEK_HOLE) if path.stat().st_size else 0


def send_files(address: tuple[str, int], sizes: dict[Path, int]) -> None:
    with socket.create_connection(address) as link:
        for path, size in sizes.items():
            if size:
                with path.open("rb") as file:
                    link.sendfile(file, count=size)


def receive_file(link: socket.socket, path: Path, size: int) -> None:
    buffer = memoryview(bytearray(MB))
    with path.open("wb") as file:
        while missing := size - file.tell():
            received = link.recv_into(buffer[:missing])
            if not received:
                raise ConnectionError("the sender of the files has failed")
            file.write(buffer[:received])
        file.flush()
        os.fsync(file)


def initial_sync(options: Options) -> list[str]:
    step = min(10_000, MONGODB_BATCH_BYTES // options.item_bytes)
    with mongodb.replica_set(options.dir, options.programs) as members:
        say(f"loading {options.items:,} items into MongoDB")
        mongodb.drop_probes()
        for first in range(0, options.items, step):
            numbers = range(first, min(first + step, options.items))
            mongodb.insert(TABLE, [{"_id": key(number), "v": value(number, options.item_bytes)} for number in numbers])
        settle(members.pids, SETTLE_PATIENCE_S, sample_s=2)
        port = mongodb.PORTS[WIPED]
        mongodb.restart_empty(members, port)
        watch = Stopwatch(members.pids)
        while not mongodb.is_secondary(port):
            if watch.read().wall_s > options.time_limit:
                sys.exit(f"MongoDB's initial sync has not ended within {options.time_limit:g} s")
            time.sleep(POLL_S)
        spent = watch.read()
        if not mongodb.has_documents(port, TABLE, options.items):
            sys.exit("MongoDB's initial sync has not brought all items")
    return transfer_row("MongoDB's initial sync", spent, options)


if __name__ == "__main__":
    main()
