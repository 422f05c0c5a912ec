#!/usr/bin/env python3
"""Measures the DynamoDB API of one node beside other servers of that API and bare actix-web handlers.

Needs cargo, node with npm, and python3 with venv. The other servers are installed under target/rivals, unless they are there:
dynalite from npm, moto from PyPI, dynoxide-rs from crates.io. Everything listens on 127.0.0.1 only and is stopped at the end,
also on failure.

Each server is started afresh in every round, on an empty folder of the same disk, loaded, and stopped before the next one
starts; the order is turned round from round to round. A ratio is taken within each round, and the median round counts.
"""
import argparse
import os
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import compare
from cluster import BENCH, ID_TABLE, Failure, Processes, ask, bench, build, lone_node_command
from compare import P99, RATE, SPEEDS
from peers import DYNALITE, DYNOXIDE, MOTO, install
from report import say, table
from rounds import Figures

SERVERS = ("actix-web", "journal", "slipring", "dynoxide", "dynalite", "moto")
BARE = ("actix-web", "journal")
OPERATIONS = {"journal": ("put",)}
NAMES = {
    "actix-web": "bare actix-web", "journal": "bare actix-web, synced", "slipring": "Slipring", "dynoxide": "Dynoxide",
    "dynalite": "dynalite", "moto": "moto",
}
TABLE = "bench"
REQUESTS = {"get": "GetItem", "put": "PutItem"}
CPU_TIMES = ("cpu_us", "own_cpu_us")
# Each ratio names a figure, a request, and the servers whose highest figure divides that of Slipring.
RATIOS = {
    "GetItem per second / dynalite": (RATE, "get", "dynalite"),
    "GetItem per second / Dynoxide": (RATE, "get", "dynoxide"),
    "GetItem per second / bare actix-web": (RATE, "get", "actix-web"),
    "PutItem per second / the faster of dynalite and Dynoxide": (RATE, "put", "dynalite", "dynoxide"),
    "PutItem per second / Dynoxide": (RATE, "put", "dynoxide"),
    "PutItem per second / bare actix-web, synced": (RATE, "put", "journal"),
    "server CPU per GetItem / Dynoxide": ("cpu_us", "get", "dynoxide"),
    **{
        f"{title} p99 / {NAMES[rival]}": (P99, operation, rival)
        for operation, title in REQUESTS.items() for rival in ("dynoxide", "dynalite", "moto")
    },
}


def main():
    parser = compare.common_arguments(__doc__, duration_s=4, rounds=5)
    parser.add_argument("--attributes", type=int, default=1, help="over which the bytes are spread (default 1)")
    parser.add_argument("--connections", type=int, default=64)
    parser.add_argument("--base-port", type=int, default=17600, help="the first of 3 ports used")
    parser.add_argument("--servers", nargs="*", default=list(SERVERS), choices=SERVERS, help="moto runs in one round only")
    parser.add_argument("--node", type=pathlib.Path, default=BENCH.with_name("slipring-node"), help="another build of slipring-node")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        build()
        install(options.servers)
    conditions, rounds = compare.measure_rounds(options, lambda number: one_round(number, options))
    wanted = {}
    for name, (figure, operation, *others) in RATIOS.items():
        wanted[name] = (figure, *((server, operation) for server in ["slipring", *others]))
    result = {
        **conditions,
        "options": {key: value for key, value in vars(options).items() if isinstance(value, (int, float))},
        "rows": [row for server in options.servers for row in medians(server, rounds)],
        "ratios": compare.median_ratios(rounds, wanted),
        "every_round": [by_server(one) for one in rounds.rounds],
    }
    compare.write(result, paragraphs(result, options), options, "compare-dynamodb")


def one_round(number: int, options: argparse.Namespace) -> Iterator[tuple[tuple[str, str], Figures]]:
    for server in options.servers if number % 2 == 0 else options.servers[::-1]:
        if server == "moto" and number > 0:
            continue
        say(server)
        try:
            yield from measure(server, options).items()
        except (Failure, subprocess.TimeoutExpired) as failure:
            say(f"{server} is left out of this round: {failure}")


# --- the servers --------------------------------------------------------------------------------------------------------


def command_of(server, options, work, body_bytes):
    port = options.base_port
    match server:
        case "slipring":
            return lone_node_command(options.node, work, port)
        case "actix-web":
            listen = ["--listen", f"127.0.0.1:{port}"]
            return [BENCH, "constant-server", *listen, "--workers", os.cpu_count(), "--body-bytes", body_bytes]
        case "journal":
            # It answers a put as the API does, with {}.
            append = ["--body-bytes", 2, "--append-to", work / "journal"]
            return [BENCH, "constant-server", "--listen", f"127.0.0.1:{port}", *append]
        case "dynoxide":
            return [DYNOXIDE, "serve", "--port", port, "--db-path", work / "dynoxide.db"]
        case "dynalite":
            return ["node", DYNALITE, "--host", "127.0.0.1", "--port", port, "--path", work / "dynalite"]
        case "moto":
            return [MOTO, "-H", "127.0.0.1", "-p", port]


def create_table(processes, port):
    is_active = lambda: b"ACTIVE" in (ask(port, "DescribeTable", TableName=TABLE) or b"")
    processes.wait_for("the table exists", lambda: ask(port, "CreateTable", TableName=TABLE, **ID_TABLE) or is_active())
    processes.wait_for("the table is active", is_active)


# --- what is measured ---------------------------------------------------------------------------------------------------


def measure(server, options):
    port = options.base_port
    with tempfile.TemporaryDirectory(prefix="compare-", dir=options.dir) as work:
        with Processes(pathlib.Path(work)) as processes:
            # The least that an answer with the item has.
            body_bytes = options.value_bytes + 60 + 18 * (options.attributes - 1)
            processes.launch(server, command_of(server, options, pathlib.Path(work), body_bytes))
            pid = processes.running[server].pid
            if server in BARE:
                processes.wait_for("the server answers", lambda: ask(port, "Nothing"))
            else:
                create_table(processes, port)
            rows = {}
            for operation in OPERATIONS.get(server, REQUESTS):
                command = ["dynamodb", "--connect", f"127.0.0.1:{port}", "--table", TABLE, "--outstanding", options.connections]
                command += ["--server-pid", pid, "--attributes", options.attributes, *compare.times(options), *compare.size(options)]
                command += ["--gets"] if operation == "get" else []
                # A constant is no item: nothing to write before.
                command += ["--no-preload"] if server in BARE else []
                found = bench(command)
                line = found["operations"][0]
                picked = {key: line[key] for key in SPEEDS}
                cpu = {"cpu_us": found.get("server_cpu_us"), "own_cpu_us": found.get("own_cpu_us")}
                rows[server, operation] = {**picked, **cpu, "failed": sum(line["errors"].values())}
                time.sleep(0.5)
            return rows


# --- what it means ------------------------------------------------------------------------------------------------------


def medians(server, rounds):
    for operation in REQUESTS:
        if rates := rounds.values((server, operation), RATE):
            summary = compare.summary(rounds, (server, operation), SPEEDS + CPU_TIMES, "failed")
            yield {"server": server, "operation": operation, **summary, "rounds": len(rates)}


def by_server(lines: dict[tuple[str, str], Figures]) -> dict[str, dict[str, Figures]]:
    servers = {}
    for (server, operation), figures in lines.items():
        servers.setdefault(server, {})[operation] = figures
    return servers


def paragraphs(result, options):
    attributes = f" in {options.attributes} attributes" if options.attributes > 1 else ""
    yield (f"Commit {result['commit']}, {result['date']}. {result['machine']}.\n"
           f"{options.rounds} rounds of {options.duration:g} s per measurement (moto: one), {options.connections} connections, "
           f"{options.value_bytes} byte values{attributes}, {options.keys} keys; the median of the rounds.")
    yield compare.ratio_table(result["ratios"])
    rows = []
    for r in result["rows"]:
        cpu = [f"{r['cpu_us']:.1f}", f"{r['own_cpu_us']:.1f}"]
        operation = REQUESTS[r["operation"]] if r["server"] not in BARE else f"as {r['operation']}"
        rows.append([NAMES[r["server"]], operation, *compare.speed_cells(r), *cpu, str(r["failed"])])
    yield table(["server", "operation", *compare.SPEED_HEADINGS, "server CPU µs", "client CPU µs", "failed"], rows, labels=2)


if __name__ == "__main__":
    main()
