#!/usr/bin/env python3
"""Measures a leader table on three nodes: throughput beside etcd, failover, and idle tables.

Needs cargo and etcd. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import datetime
import json
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

from cluster import Cluster
from compare import BENCH, ROOT, Processes, bench
from report import measured_on, publish

BASE_PORT = 17600
NODES = range(3)
ETCD_PORTS = [BASE_PORT + 10 + n for n in NODES]
IDLE_TABLES, IDLE_S = 1000, 20
PROBED_KEYS, PROBE_TIMEOUT_S = 16, 0.1

# The arguments of slipring-bench for each row of the table.
REQUESTS = {
    "PutItem": [],
    "conditional PutItem": ["--write", "conditional-put"],
    "UpdateItem": ["--write", "update", "--no-preload"],
    "ConsistentRead": ["--gets", "--consistent", "--no-preload"],
    "transaction of two puts": ["--write", "transaction"],
}
ETCD_REQUESTS = {"etcd put": [], "etcd linearizable get": ["--gets"]}

# The signal of each fault, and whether it hits the leader of the metadata log.
FAULTS = {
    "a node is killed": (signal.SIGKILL, False),
    "the leader of the metadata log is killed": (signal.SIGKILL, True),
    "a node is paused": (signal.SIGSTOP, False),
    "the leader of the metadata log is paused": (signal.SIGSTOP, True),
}


class Result(NamedTuple):
    per_second: float
    p99_ms: float
    cpu_us: float


def main() -> None:
    parts = {"throughput": throughput, "failover": failover, "idle": idle}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--duration", type=float, default=5, help="seconds per measurement")
    parser.add_argument("--rounds", type=int, default=3, help="how often to measure")
    parser.add_argument("--only", choices=parts, help="measure only this")
    parser.add_argument("--dir", type=Path, default=BENCH.parent, help="a folder on the disk to measure")
    parser.add_argument("--document", type=Path, help="write the result there, between its markers")
    parser.add_argument("--no-build", action="store_true", help="use the programs that are there")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        subprocess.run(["cargo", "build", "--release", "--bins"], cwd=ROOT, check=True)
    today = datetime.datetime.now(datetime.UTC).date()
    paragraphs = [f"{measured_on(today)}, in {options.rounds} rounds."]
    for name in [options.only] if options.only else parts:
        lines = parts[name](options)
        paragraphs.append("\n".join(lines))
    publish(paragraphs, options.document, "leaders")


def throughput(options: argparse.Namespace) -> Iterator[str]:
    rounds = [load_slipring(options) | load_etcd(options) for _ in range(options.rounds)]
    yield "| request | per second | p99 | CPU time of all three servers |"
    yield "|---|--:|--:|--:|"
    for name in rounds[0]:
        per_second, p99_ms, cpu_us = map(statistics.median, zip(*(one[name] for one in rounds), strict=True))
        yield f"| {name} | {per_second:,.0f} | {p99_ms:.1f} ms | {cpu_us:,.0f} µs |"
    yield "\n| ratio | median | range |"
    yield "|---|--:|--:|"
    for ours, theirs in zip(["PutItem", "ConsistentRead"], ETCD_REQUESTS, strict=True):
        yield spread(f"{ours} per second / {theirs}", [one[ours].per_second / one[theirs].per_second for one in rounds])
    for name in ["conditional PutItem", "UpdateItem", "transaction of two puts"]:
        yield spread(f"CPU time: {name} / PutItem", [one[name].cpu_us / one["PutItem"].cpu_us for one in rounds])


def load_slipring(options: argparse.Namespace) -> dict[str, Result]:
    with slipring(options.dir) as cluster:
        target = ["dynamodb", "--connect", ",".join(map(cluster.http, NODES))]
        bench([*target, "--gets", "--duration", 0.1])  # This writes every key once.
        return {name: load(cluster, [*target, *more], options.duration) for name, more in REQUESTS.items()}


def load_etcd(options: argparse.Namespace) -> dict[str, Result]:
    target = ["etcd", "--connect", ",".join(f"127.0.0.1:{port}" for port in ETCD_PORTS)]
    with etcd(options.dir) as members:
        return {name: load(members, [*target, *more], options.duration) for name, more in ETCD_REQUESTS.items()}


@contextlib.contextmanager
def etcd(folder: Path, programs: Path = BENCH.parent) -> Iterator[Processes]:
    """Runs three members that take writes."""
    clients = [f"127.0.0.1:{port}" for port in ETCD_PORTS]
    peers = [f"http://127.0.0.1:{BASE_PORT + 13 + n}" for n in NODES]
    with tempfile.TemporaryDirectory(dir=folder) as work, Processes(Path(work)) as members:
        for n in NODES:
            command = ["etcd", "--name", f"m{n}", "--data-dir", f"{work}/{n}"]
            command += ["--listen-client-urls", f"http://{clients[n]}"]
            command += ["--advertise-client-urls", f"http://{clients[n]}"]
            command += ["--listen-peer-urls", peers[n], "--initial-advertise-peer-urls", peers[n]]
            command += ["--initial-cluster", ",".join(f"m{m}={peers[m]}" for m in NODES)]
            members.start(f"etcd-{n}", command)
        probe = ["etcd", "--connect", ",".join(clients), "--duration", 0.5]
        members.wait_for(lambda: bench(probe, may_fail=True, program=programs / BENCH.name))
        yield members
        for member in members.running.values():
            member.kill()  # Otherwise, the leader spends seconds on handing over to members that have stopped.


def load(servers: Cluster | Processes, arguments: list[str], duration_s: float) -> Result:
    pids = ",".join(str(process.pid) for process in servers.running.values())
    report = bench([*arguments, "--duration", duration_s, "--server-pid", pids])
    line = report["operations"][0]
    if line["errors"]:
        sys.exit(f"{' '.join(arguments)}: requests failed: {line['errors']}")
    return Result(line["throughput_per_s"], line["p99_us"] / 1000, report["server_cpu_us"])


def failover(options: argparse.Namespace) -> Iterator[str]:
    yield "| seconds until all partitions take writes again | median | range |"
    yield "|---|--:|--:|"
    for fault in FAULTS:
        times = [outage_s(options.dir, fault, turn / options.rounds) for turn in range(options.rounds)]
        yield spread(fault, times)


def outage_s(folder: Path, fault: str, delay_s: float, programs: Path = BENCH.parent) -> float:
    """The delay varies where the fault falls between two heartbeats."""
    fault_signal, hits_metadata_leader = FAULTS[fault]
    with slipring(folder, programs) as cluster, ThreadPoolExecutor(PROBED_KEYS) as clients:
        victim = next(n for n in NODES if cluster.metric(n, "metadata_leader") == hits_metadata_leader)
        survivor = cluster.http((victim + 1) % len(NODES))

        def write_all() -> None:
            list(clients.map(lambda key: put_until_done(survivor, "bench", key), range(PROBED_KEYS)))

        write_all()
        time.sleep(delay_s)
        cluster.running[victim].send_signal(fault_signal)
        begun = time.monotonic()
        write_all()
        return time.monotonic() - begun


def idle(options: argparse.Namespace) -> Iterator[str]:
    yield "| idle leader tables | CPU use of one node | messages between logs |"
    yield "|--:|--:|--:|"
    with slipring(options.dir) as cluster:
        yield f"| 1 | {idle_cost(cluster)} |"
        for number in range(1, IDLE_TABLES):
            create_table(cluster.http(0), f"idle{number}")
            put_until_done(cluster.http(0), f"idle{number}", number)
        yield f"| {IDLE_TABLES:,} | {idle_cost(cluster)} |"


def idle_cost(cluster: Cluster) -> str:
    time.sleep(5)  # The logs are trimmed meanwhile.
    pids = [process.pid for process in cluster.running.values()]
    messages, before_s = cluster.sum("leader_messages_total"), cpu_s(pids)
    time.sleep(IDLE_S)
    share = (cpu_s(pids) - before_s) / IDLE_S / len(pids)
    return f"{share:.2%} of a core | {cluster.sum('leader_messages_total') - messages:.0f}"


def cpu_s(pids: Iterable[int]) -> float:
    """Returns the CPU time of processes, including that of their threads that have ended."""
    return sum(time.clock_gettime(cpu_clock(pid)) for pid in pids)


def cpu_clock(pid: int) -> int:
    """Returns what `clock_getcpuclockid` returns on Linux, because Python lacks that function."""
    return ~pid << 3 | 2


@contextlib.contextmanager
def slipring(folder: Path, programs: Path = BENCH.parent, base_port: int = BASE_PORT) -> Iterator[Cluster]:
    """Runs three nodes that all lead partitions of the table `bench`."""
    with tempfile.TemporaryDirectory(dir=folder) as work, Cluster(Path(work), programs, base_port) as cluster:
        cluster.start_all()
        cluster.wait_for("the nodes reach each other", lambda: cluster.sum("peer_up") == len(NODES) ** 2)
        create_table(cluster.http(0), "bench")
        cluster.wait_for("all nodes lead", lambda: all(cluster.metric(n, "leader_partitions") for n in NODES))
        yield cluster


def create_table(address: str, name: str) -> None:
    table = {
        "TableName": name,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    }
    call(address, "CreateTable", table, timeout_s=30)


def put_until_done(address: str, table: str, key: int) -> None:
    for _ in range(600):
        with contextlib.suppress(OSError):
            return call(address, "PutItem", {"TableName": table, "Item": {"id": {"S": str(key)}}}, PROBE_TIMEOUT_S)
        time.sleep(0.02)
    sys.exit(f"{address} takes no writes")


def call(address: str, operation: str, body: object, timeout_s: float) -> None:
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    request = urllib.request.Request(f"http://{address}", json.dumps(body).encode(), headers)
    urllib.request.urlopen(request, timeout=timeout_s).close()


def spread(name: str, values: list[float]) -> str:
    return f"| {name} | {statistics.median(values):.2f} | {min(values):.2f} to {max(values):.2f} |"


if __name__ == "__main__":
    main()
