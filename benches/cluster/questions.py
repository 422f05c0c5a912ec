"""Measures the questions of the performance page.

A question in turns keeps its servers running, and yields the lines of all its rounds. Each other question
yields one round, for which it starts its servers afresh.
"""

import contextlib
import re
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import etcd
import mongodb
from cluster import NODES, Cluster, ask, slipring
from rounds import Figures, Lines
from turns import Load, in_turns, value_bytes
from workloads import (
    PLAIN_TABLE,
    PORTS,
    SMALL_VALUE_BYTES,
    STREAM,
    Options,
    Target,
    dynoxide_command,
    node_command,
    scratch,
    server,
)

LATENCY_RATES = [300, 1000]
# The commands of slipring-bench for the servers that do not speak the DynamoDB API.
PEER_COMMANDS = {"etcd": ["etcd"], "MongoDB": ["mongodb"]}
ONE_NODE_WORKLOADS = ["get", "query", "put"]
PROBED_KEYS, PROBE_TIMEOUT_S = 16, 0.1
# The signal of each fault, and whether it hits the leader of the metadata log.
FAULTS = {
    "a node is killed": (signal.SIGKILL, False),
    "the leader of the metadata log is killed": (signal.SIGKILL, True),
    "a node is paused": (signal.SIGSTOP, False),
    "the leader of the metadata log is paused": (signal.SIGSTOP, True),
}


def three_nodes(options: Options) -> Lines:
    with contextlib.ExitStack() as stack:
        targets = {"Slipring": stack.enter_context(filled_nodes(options))}
        targets["etcd"] = stack.enter_context(filled_etcd(options))
        targets["MongoDB"] = stack.enter_context(filled_mongodb(options))
        # The gets come first, because writes leave compactions behind.
        for requests in [gets, puts]:
            loads = [requests(server, target) for server, target in targets.items()]
            yield from in_turns(loads, options.rounds)


def latency(options: Options) -> Lines:
    with filled_nodes(options) as nodes, filled_etcd(options) as members:
        for requests in [gets, puts]:
            for rate in LATENCY_RATES:
                loads = [requests("Slipring", nodes, "--rate", rate), requests("etcd", members, "--rate", rate)]
                for line, figures in in_turns(loads, options.rounds):
                    yield f"{line} at {rate}", figures


@contextlib.contextmanager
def filled_nodes(options: Options) -> Iterator[Target]:
    with slipring(options.dir, options.programs) as cluster:
        yield filled(Target(options, cluster, cluster.http_ports, options.items), "dynamodb")


@contextlib.contextmanager
def filled_etcd(options: Options) -> Iterator[Target]:
    with etcd.members(options.dir, options.programs) as members:
        yield filled(Target(options, members, etcd.PORTS, options.items), "etcd")


@contextlib.contextmanager
def filled_mongodb(options: Options) -> Iterator[Target]:
    with mongodb.replica_set(options.dir, options.programs) as members:
        yield filled(Target(options, members, mongodb.PORTS, options.items), "mongodb")


def filled(target: Target, command: str) -> Target:
    target.run(command, "--gets", duration_s=0.1)  # This writes every key once.
    target.settle()
    return target


def gets(server: str, target: Target, *flags: object) -> Load:
    command = PEER_COMMANDS.get(server, ["dynamodb", "--consistent"])
    return Load(f"{server} get", target, lambda _: target.run(*command, "--gets", "--no-preload", *flags))


def puts(server: str, target: Target, *flags: object) -> Load:
    command = PEER_COMMANDS.get(server, ["dynamodb", "--write", "changing-put"])

    def put(turn: int) -> Figures:
        resized = replace(target, value_bytes=value_bytes(turn))
        return resized.run(*command, *flags)

    return Load(f"{server} put", target, put)


def failover(options: Options) -> Lines:
    delay_s = options.round / options.rounds
    for fault in FAULTS:
        yield fault, {"pause_s": outage_s(options.dir, fault, delay_s, options.programs)}


def outage_s(folder: Path, fault: str, delay_s: float, programs: Path) -> float:
    """The delay varies where the fault falls between two heartbeats."""
    fault_signal, hits_metadata_leader = FAULTS[fault]
    with slipring(folder, programs) as cluster, ThreadPoolExecutor(PROBED_KEYS) as clients:
        victim = next(n for n in NODES if cluster.metric(n, "metadata_leader") == hits_metadata_leader)
        survivor = cluster.http_port((victim + 1) % len(NODES))

        def write_all() -> None:
            list(clients.map(lambda key: put_until_done(survivor, "bench", key), range(PROBED_KEYS)))

        write_all()
        time.sleep(delay_s)
        cluster.running[victim].send_signal(fault_signal)
        begun = time.monotonic()
        write_all()
        return time.monotonic() - begun


def put_until_done(port: int, table: str, key: int) -> None:
    for _ in range(600):
        if ask(port, "PutItem", PROBE_TIMEOUT_S, TableName=table, Item={"id": {"S": str(key)}}):
            return
        time.sleep(0.02)
    sys.exit(f"the node on port {port} takes no writes")


def one_node(options: Options) -> Lines:
    with contextlib.ExitStack() as stack:
        targets: dict[str, Target] = {}
        for name, command in {"Slipring": node_command, "Dynoxide": dynoxide_command}.items():
            own = changed(options, base_port=options.base_port + PORTS * len(targets))
            work = stack.enter_context(scratch(own))
            targets[name] = stack.enter_context(server(own, work, command(own, work), own.items))
            targets[name].load()
        for request in ONE_NODE_WORKLOADS:
            loads = [workload(f"{name} {request}", target, request) for name, target in targets.items()]
            yield from in_turns(loads, options.rounds)


def costs(options: Options) -> Lines:
    with slipring(options.dir, options.programs) as cluster:
        # The reads have a table of their own, so that the writes between their turns leave its cached items alone.
        read = Target(options, cluster, cluster.http_ports, options.items, SMALL_VALUE_BYTES, table="read")
        read.load(PLAIN_TABLE)
        plain = replace(read, table="plain")
        plain.load(PLAIN_TABLE)
        indexed = replace(read, table="indexed")
        indexed.load()
        streamed = replace(read, table="streamed")
        streamed.load({**PLAIN_TABLE, "StreamSpecification": STREAM})
        # The plain put stands in the middle, because the other writes are compared with it.
        loads = [
            workload("query", read, "query"),
            workload("get", read, "get"),
            workload("indexed put", indexed, "put"),
            workload("put", plain, "put"),
            Load("streamed put", streamed, lambda _: streamed_puts(cluster, streamed)),
            workload("transact-write", plain, "transact-write"),
        ]
        yield from in_turns(loads, options.rounds)


def workload(line: str, target: Target, name: str) -> Load:
    return Load(line, target, lambda _: target.workload(name))


def streamed_puts(cluster: Cluster, target: Target) -> Figures:
    before = cluster.sum("stream_written_records_total")
    figures = target.workload("put")
    records = cluster.sum("stream_written_records_total") - before
    if records < 0.9 * figures["rate"] * target.options.duration:
        sys.exit("the puts have made too few records")
    return figures


def version_of(program: str | Path) -> str:
    if not shutil.which(program):
        sys.exit(f"{program} is not installed; see benches/cluster/README.md")
    ran = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    version = re.search(r"\d+\.\d+\.\d+", ran.stdout)
    if not version:
        sys.exit(f"{program} --version names no version")
    return version[0]


def changed(options: Options, **changes: object) -> Options:
    return Options(**(vars(options) | changes))
