#!/usr/bin/env python3
"""Counts the instructions and allocations of one node for a PutItem and a GetItem of 1 KiB, with callgrind.

Counts hardly depend on the machine's speed. They cover all threads, but not the kernel. What the node does
without requests, such as its timers, is counted in a run of its own and subtracted.

It needs Linux, valgrind, and a node with symbols. Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from cluster import BENCH, bench, create_table
from report import row, say
from workloads import Options, node_command, scratch, server

REQUESTS = {"GetItem": ["--gets"], "PutItem": []}
ITEMS = 1000
WARMUP_S = 2
# The entry points of jemalloc, and of mimalloc, which older nodes use.
ALLOCATORS = re.compile(r"_rjem_([cm]alloc|realloc|[mr]allocx)|mi_([mz]alloc|realloc)_aligned")
VARIABLES = [
    # The node runs about 50 times more slowly.
    "SLIPRING__LIMITS__REQUEST_TIMEOUT_MS=60000",
    "SLIPRING__LIMITS__STOP_TIMEOUT_MS=120000",
    # glibc would copy and fill large blocks with `rep`, for which callgrind counts one instruction for each byte.
    "GLIBC_TUNABLES=glibc.cpu.x86_rep_stosb_threshold=0x40000000:glibc.cpu.x86_rep_movsb_threshold=0x40000000",
]
# Without fair scheduling, a busy thread starves the others.
CALLGRIND = ["valgrind", "--tool=callgrind", "--fair-sched=yes", "--instr-atstart=no", "--compress-strings=no"]


class Counts(NamedTuple):
    instructions: int
    allocations: int


class Profiler:
    """Controls callgrind in a running node."""

    def __init__(self, pid: int, output: Path, kept: Path | None) -> None:
        self.pid = pid
        self.output = output
        self.kept = kept
        self.dumps = 0

    def tell(self, *command: str) -> None:
        subprocess.run(["vgdb", f"--pid={self.pid}", *command], capture_output=True, check=True)

    def dump(self, name: str) -> Counts:
        """Returns the counts since they were last set to zero."""
        self.tell("dump")
        self.dumps += 1
        profile = Path(f"{self.output}.{self.dumps}")
        if self.kept:
            shutil.copy(profile, self.kept / f"callgrind.out.{name}")
        return counts_of(profile.read_text(errors="replace"))


def main() -> None:
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    with profiled_node(options) as profiler:
        idle = count_idle(profiler, options)
        print("| request | requests counted | instructions | allocations |")
        print("|---|--:|--:|--:|", flush=True)
        for name, flags in REQUESTS.items():
            # valgrind translates code when it first runs, which would leave time for few requests.
            load(options, WARMUP_S, *flags, "--no-preload")
            profiler.tell("zero")
            requests = load(options, options.duration, *flags, "--no-preload")
            counts = profiler.dump(name)
            if not counts.allocations:
                sys.exit("the profile names no allocator; the node needs its symbols")
            instructions = (counts.instructions - idle.instructions) / requests
            allocations = (counts.allocations - idle.allocations) / requests
            print(row([name, f"{requests:,}", f"{instructions:,.0f}", f"{allocations:.1f}"]), flush=True)


def arguments() -> Options:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("programs", type=Path, help="a folder with a slipring-node")
    add("--bench", type=Path, help="the slipring-bench that makes the load (default: the one in that folder)")
    add("--duration", type=float, default=5, help="seconds for each kind of request (default %(default)s)")
    add("--connections", type=int, default=64, help="each has one request in flight (default %(default)s)")
    add("--keep", type=Path, help="keep the profiles in this folder, for callgrind_annotate")
    add("--dir", type=Path, help="a folder for the node's data")
    add("--base-port", type=int, default=17700, help="the first of two ports")
    parser.set_defaults(workers=1)
    options = parser.parse_args()
    options.programs = options.programs.resolve()
    options.bench = (options.bench or options.programs / BENCH.name).resolve()
    for program in ["valgrind", "vgdb", options.programs / "slipring-node", options.bench]:
        if not shutil.which(program):
            parser.error(f"the program {program} is missing")
    if options.duration <= 0 or options.connections < 1:
        parser.error("--duration and --connections must be positive")
    if options.keep:
        options.keep.mkdir(parents=True, exist_ok=True)
    return options


@contextlib.contextmanager
def profiled_node(options: Options) -> Iterator[Profiler]:
    """Runs a node that holds the items. Counting begins only then, because it slows the node further."""
    say("starting the node under valgrind")
    with scratch(options) as work:
        output = work / "profile"
        wrapper = [*VARIABLES, *CALLGRIND, f"--callgrind-out-file={output}"]
        with server(options, work, node_command(options, work, wrapper), ITEMS) as node:
            create_table(options.base_port, "bench")
            replace(node, table="bench").wait_for_table(has_index=False)
            load(options, 0.1, "--gets")  # This writes every key once.
            profiler = Profiler(node.pids[0], output, options.keep)
            profiler.tell("instrumentation", "on")
            try:
                yield profiler
            finally:
                node.servers.running["server"].kill()


def count_idle(profiler: Profiler, options: Options) -> Counts:
    """Counts a run that opens its connections, but sends no request."""
    profiler.tell("zero")
    with contextlib.ExitStack() as connections:
        for _ in range(options.connections):
            connections.enter_context(socket.create_connection(("127.0.0.1", options.base_port)))
        time.sleep(options.duration)
    return profiler.dump("idle")


def load(options: Options, duration_s: float, *flags: str) -> int:
    """Returns the number of requests."""
    target = ["dynamodb", "--connect", f"127.0.0.1:{options.base_port}", "--keys", ITEMS]
    pace = ["--outstanding", options.connections, "--warmup", 0, "--duration", duration_s]
    report = bench([*target, *pace, *flags], program=options.bench)
    [line] = report["operations"]
    if line["errors"]:
        sys.exit(f"requests have failed: {line['errors']}")
    return int(line["requests"])


def counts_of(profile: str) -> Counts:
    """Reads callgrind's format, in which `fn` names a caller, `cfn` a callee, and `calls` how often it was called."""
    instructions = 0
    allocations = 0
    caller = ""
    callee = ""
    for line in profile.splitlines():
        key, _, value = line.partition("=")
        if key == "fn":
            caller = value
        elif key == "cfn":
            callee = value
        elif key == "calls" and is_allocator(callee) and not is_allocator(caller):
            allocations += int(value.split()[0])
        elif line.startswith("totals:"):
            instructions += int(line.split()[1])
    return Counts(instructions, allocations)


def is_allocator(function: str) -> bool:
    # callgrind appends the depth of a recursion after an apostrophe.
    name, _, _ = function.partition("'")
    return ALLOCATORS.fullmatch(name) is not None


if __name__ == "__main__":
    main()
