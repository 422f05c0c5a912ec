"""Measures one round of each question on the performance page. Each round starts its servers afresh."""

import shutil
import subprocess
import sys
from dataclasses import replace

import workloads
from index_fanout import SHAPES, loaded_nodes
from leader_tables import ETCD_PORTS, FAULTS, NODES, etcd, outage_s, slipring
from streams import STREAM
from workloads import PLAIN_TABLE, SMALL_VALUE_BYTES, Lines, Options, Target, node_command, scratch, server

ONE_NODE_WORKLOADS = ["get", "query", "put"]


def three_nodes(options: Options) -> Lines:
    with slipring(options.dir, options.programs) as cluster:
        ports = [cluster.http_port(n) for n in NODES]
        nodes = Target(options, cluster, ports, options.items)
        # The gets come first, because slipring-bench writes every key once before them.
        yield "Slipring get", nodes.run("dynamodb", "--gets", "--consistent")
        yield "Slipring put", nodes.run("dynamodb", "--write", "changing-put")
    with etcd(options.dir, options.programs) as processes:
        members = Target(options, processes, ETCD_PORTS, options.items)
        yield "etcd get", members.run("etcd", "--gets")
        yield "etcd put", members.run("etcd")


def failover(options: Options) -> Lines:
    delay_s = options.round / options.rounds
    for fault in FAULTS:
        yield fault, {"pause_s": outage_s(options.dir, fault, delay_s, options.programs)}


def one_node(options: Options) -> Lines:
    options = changed(options, workloads=ONE_NODE_WORKLOADS)
    with scratch(options) as work, server(options, work, node_command(options, work), options.items) as node:
        node.load()
        for name in options.workloads:
            yield f"Slipring {name}", node.workload(name)
    for name, figures in workloads.dynoxide(options):
        yield f"Dynoxide {name}", figures


def costs(options: Options) -> Lines:
    with slipring(options.dir, options.programs) as cluster:
        ports = [cluster.http_port(n) for n in NODES]
        plain = Target(options, cluster, ports, options.items, SMALL_VALUE_BYTES)
        plain.load(PLAIN_TABLE)
        for name in ["get", "query", "put", "transact-write"]:
            yield name, plain.workload(name)
            plain.settle()

        indexed = replace(plain, table="indexed")
        indexed.load()
        yield "indexed put", indexed.workload("put")

        streamed = replace(plain, table="streamed")
        streamed.load({**PLAIN_TABLE, "StreamSpecification": STREAM})
        before = cluster.sum("stream_written_records_total")
        figures = streamed.workload("put")
        records = cluster.sum("stream_written_records_total") - before
        if records < 0.9 * figures["rate"] * options.duration:
            sys.exit("the puts have made too few records")
        yield "streamed put", figures


def index_queries(options: Options) -> Lines:
    for name, (count, has_zones) in SHAPES.items():
        with loaded_nodes(options, count, has_zones) as nodes:
            yield name, nodes.workload("index-query")


def peer_version(question: str, options: Options) -> str | None:
    """Returns the version of the server that the question compares with, if there is one."""
    program = {"three-nodes": "etcd", "one-node": options.dynoxide}.get(question)
    if program is None:
        return None
    if not shutil.which(program):
        sys.exit(f"{program} is not installed; see benches/cluster/README.md")
    ran = subprocess.run([program, "--version"], capture_output=True, text=True, check=False)
    return ran.stdout.partition("\n")[0]


def changed(options: Options, **changes: object) -> Options:
    return Options(**(vars(options) | changes))
