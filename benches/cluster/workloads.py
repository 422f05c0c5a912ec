"""Starts single servers, fills their tables, and puts the load of `slipring-bench` on any server."""

import argparse
import contextlib
import itertools
import signal
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from cluster import BENCH, Processes, ask, bench, cpu_s, lone_node_command
from report import say
from rounds import Figures

PORTS = 6
VALUE_BYTES = 1024
SMALL_VALUE_BYTES = 196  # With its keys and the names of its attributes, such an item has 250 bytes.
BATCH_CONNECTIONS = 16  # With more, a batch can take as long as a short measurement.

STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
PLAIN_TABLE = {
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "slot", "KeyType": "RANGE"}],
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in {"id": "S", "slot": "N"}.items()
    ],
}
INDEXED_TABLE = {
    **PLAIN_TABLE,
    "AttributeDefinitions": [
        {"AttributeName": name, "AttributeType": kind} for name, kind in {"id": "S", "slot": "N", "tag": "S"}.items()
    ],
    "GlobalSecondaryIndexes": [
        {
            "IndexName": "by-tag",
            "KeySchema": [{"AttributeName": "tag", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}

Options = argparse.Namespace


def figures_of(options: Options, *arguments: object) -> Figures:
    """Runs slipring-bench. The latencies at a fixed rate have names of their own, such as `get_p99_ms`."""
    report = bench(arguments, options.programs / BENCH.name, timeout_s=None)
    lines = report["operations"]
    errors = [error for line in lines for error in line["errors"].items()]
    if errors:
        say(f"operations have failed: {errors}")
    rate = sum(line["requests"] for line in lines) / report["elapsed_s"]
    figures = {"failed": sum(count for _, count in errors)}
    if "--rate" in arguments:
        answered = [line for line in lines if line["requests"]]
        for line, name in itertools.product(answered, ["p50", "p99"]):
            figures[f"{line['operation']}_{name}_ms"] = line[f"{name}_us"] / 1000
        return figures | {"fixed_rate": rate}
    if rate and "server_cpu_us" in report:
        figures["cpu_us"] = report["server_cpu_us"]
    if len(lines) == 1:
        figures |= {f"{name}_ms": lines[0][f"{name}_us"] / 1000 for name in ("p50", "p99", "p999", "max")}
    return figures | {"rate": rate}


@dataclass(frozen=True)
class Target:
    """Running servers, and the items that they hold."""

    options: Options
    servers: Processes
    ports: Sequence[int]
    items: int
    value_bytes: int = VALUE_BYTES
    table: str = "workloads"

    @property
    def pids(self) -> list[int]:
        return self.servers.pids

    def run(self, *command: object, duration_s: float | None = None) -> Figures:
        options = self.options
        flags = {
            "connect": ",".join(f"127.0.0.1:{port}" for port in self.ports),
            "server-pid": ",".join(map(str, self.pids)),
            "keys": self.items,
            "value-bytes": self.value_bytes,
            "outstanding": BATCH_CONNECTIONS if "--load" in command else options.connections,
            "duration": duration_s or options.duration,
            "warmup": options.warmup,
        }
        return figures_of(options, *command, *(f"--{flag}={value}" for flag, value in flags.items()))

    def workload(self, *arguments: object) -> Figures:
        attributes = self.options.attributes if self.value_bytes == VALUE_BYTES else 1
        flags = ["--table", self.table, "--attributes", attributes]
        return self.run("workload", *arguments, *flags)

    def load(self, definition: Mapping[str, object] = INDEXED_TABLE) -> None:
        ask(self.ports[0], "CreateTable", TableName=self.table, **definition)
        self.wait_for_table(has_index="GlobalSecondaryIndexes" in definition)
        if self.workload("--load")["failed"]:
            sys.exit("the table could not be loaded")
        self.settle()

    def wait_for_table(self, *, has_index: bool = True) -> None:
        index = {"IndexName": "by-tag"} if has_index else {}

        def is_served(port: int) -> bool:
            return bool(ask(port, "Scan", TableName=self.table, Limit=1, **index))

        self.servers.wait_for("the table is ready", lambda: all(map(is_served, self.ports)))

    def settle(self, patience_s: int = 5) -> None:
        settle(self.pids, patience_s)


def settle(pids: Sequence[int], patience_s: int = 5, sample_s: float = 0.25) -> None:
    """Waits until the servers use less than a fifth of a core, so that their background work is not measured."""
    deadline = time.monotonic() + patience_s
    while time.monotonic() < deadline:
        before_s = cpu_s(pids)
        time.sleep(sample_s)
        if cpu_s(pids) - before_s < sample_s / 5:
            return
    say(f"the servers are still busy after {patience_s} s")


@contextlib.contextmanager
def scratch(options: Options) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="workloads-", dir=options.dir) as work:
        yield Path(work)


@contextlib.contextmanager
def server(options: Options, work: Path, command: Sequence[object], items: int) -> Iterator[Target]:
    """Runs a command that serves HTTP on the base port."""
    with Processes(work) as processes:
        processes.launch("server", command)
        processes.wait_for("the server answers", lambda: ask(options.base_port, "ListTables"))
        try:
            yield Target(options, processes, [options.base_port], items)
        finally:
            if processes.running["server"].poll() == -signal.SIGKILL:
                say("the server was killed, probably because it ran out of memory")


def node_command(options: Options, work: Path, wrapper: Sequence[str] = (), **storage: object) -> list[object]:
    """`wrapper` can hold further variables, and then a program that runs the node."""
    settings = [f"SLIPRING__STORAGE__{key.upper()}={value}" for key, value in storage.items()]
    settings.append(f"SLIPRING__NODE__WORKERS={options.workers}")
    node = lone_node_command(options.programs / "slipring-node", work, options.base_port)
    return ["env", *settings, *wrapper, *node]


def dynoxide_command(options: Options, work: Path) -> list[object]:
    return ["dynoxide", "serve", "--port", options.base_port, "--db-path", work / "dynoxide.db"]
