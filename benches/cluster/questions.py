"""Measures the questions of the performance page.

A question in turns keeps its servers running, and yields the lines of all its rounds. Each other question
yields one round, for which it starts its servers afresh.
"""

import contextlib
import shutil
import subprocess
import sys
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from cluster import Cluster
from index_fanout import SHAPES, loaded_nodes
from leader_tables import ETCD_PORTS, FAULTS, NODES, etcd, outage_s, slipring
from streams import STREAM
from turns import Load, in_turns, value_bytes
from workloads import (
    PLAIN_TABLE,
    PORTS,
    SMALL_VALUE_BYTES,
    Figures,
    Lines,
    Options,
    Target,
    dynoxide_command,
    node_command,
    scratch,
    server,
)

LATENCY_RATES = [300, 1000]
ONE_NODE_WORKLOADS = ["get", "query", "put"]


def three_nodes(options: Options) -> Lines:
    with beside_etcd(options) as (nodes, members):
        # The gets come first, because writes leave compactions behind.
        yield from in_turns(gets(nodes, members), options.rounds)
        yield from in_turns(puts(nodes, members), options.rounds)


def latency(options: Options) -> Lines:
    with beside_etcd(options) as (nodes, members):
        for requests in [gets, puts]:
            for rate in LATENCY_RATES:
                loads = requests(nodes, members, "--rate", rate)
                for line, figures in in_turns(loads, options.rounds):
                    yield f"{line} at {rate}", figures


@contextlib.contextmanager
def beside_etcd(options: Options) -> Iterator[tuple[Target, Target]]:
    """Runs three nodes and three members of etcd, which hold all items."""
    with slipring(options.dir, options.programs) as cluster, etcd(options.dir, options.programs) as processes:
        ports = [cluster.http_port(n) for n in NODES]
        nodes = Target(options, cluster, ports, options.items)
        members = Target(options, processes, ETCD_PORTS, options.items)
        for target, command in [(nodes, "dynamodb"), (members, "etcd")]:
            target.run(command, "--gets", duration_s=0.1)  # This writes every key once.
            target.settle()
        yield nodes, members


def gets(nodes: Target, members: Target, *flags: object) -> list[Load]:
    return [
        Load("Slipring get", nodes, lambda _: nodes.run("dynamodb", "--gets", "--consistent", "--no-preload", *flags)),
        Load("etcd get", members, lambda _: members.run("etcd", "--gets", "--no-preload", *flags)),
    ]


def puts(nodes: Target, members: Target, *flags: object) -> list[Load]:
    def put(target: Target, command: list[str], turn: int) -> Figures:
        resized = replace(target, value_bytes=value_bytes(turn))
        return resized.run(*command, *flags)

    return [
        Load("Slipring put", nodes, partial(put, nodes, ["dynamodb", "--write", "changing-put"])),
        Load("etcd put", members, partial(put, members, ["etcd"])),
    ]


def failover(options: Options) -> Lines:
    delay_s = options.round / options.rounds
    for fault in FAULTS:
        yield fault, {"pause_s": outage_s(options.dir, fault, delay_s, options.programs)}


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
        ports = [cluster.http_port(n) for n in NODES]
        # The reads have a table of their own, so that the writes between their turns leave its cached items alone.
        read = Target(options, cluster, ports, options.items, SMALL_VALUE_BYTES, table="read")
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


def streamed_puts(cluster: Cluster, streamed: Target) -> Figures:
    before = cluster.sum("stream_written_records_total")
    figures = streamed.workload("put")
    records = cluster.sum("stream_written_records_total") - before
    if records < 0.9 * figures["rate"] * streamed.options.duration:
        sys.exit("the puts have made too few records")
    return figures


def workload(line: str, target: Target, name: str) -> Load:
    return Load(line, target, lambda _: target.workload(name))


def index_queries(options: Options) -> Lines:
    for name, (count, has_zones) in SHAPES.items():
        with loaded_nodes(options, count, has_zones) as nodes:
            yield name, nodes.workload("index-query")


def peer_version(question: str, options: Options) -> str | None:
    """Returns the version of the server that the question compares with, if there is one."""
    program = {"three-nodes": "etcd", "latency": "etcd", "one-node": options.dynoxide}.get(question)
    if program is None:
        return None
    if not shutil.which(program):
        sys.exit(f"{program} is not installed; see benches/cluster/README.md")
    ran = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    return ran.stdout.partition("\n")[0]


def changed(options: Options, **changes: object) -> Options:
    return Options(**(vars(options) | changes))
