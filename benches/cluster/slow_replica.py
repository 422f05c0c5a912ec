#!/usr/bin/env python3
"""Measures puts into a table with an index while one of its three replicas is ten times as slow, beside puts while all are alike, and how far the index is behind
while that replica hangs.

The slow node is stopped (SIGSTOP) for nine tenths of the time. Clients ask the other two. Everything listens on 127.0.0.1 only and is stopped at the end, also on
failure.
"""
import argparse
import datetime
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time

from cluster import Cluster, Slowed
from report import measured_on, publish, table

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"
SLOW = 2
# So long it does not answer at all.
HANGS_S = 10


def main():
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.programs:
        subprocess.run(["cargo", "build", "--release", "--quiet"], cwd=ROOT, check=True)
    with tempfile.TemporaryDirectory(prefix="slow-replica-", dir=options.dir) as work:
        with Cluster(pathlib.Path(work), options.programs or PROGRAMS, options.base_port) as cluster:
            cluster.start_all()
            cluster.wait_for("all nodes serve", lambda: all(cluster.is_healthy(n) for n in range(3)))
            cluster.wait_for("the table is there", lambda: cluster.admin(0, "create", "items", "--key", "id", "--mode", "siblings"))
            cluster.wait_for("the index is there", lambda: cluster.admin(0, "index", "create", "items", "by-value", "--key", "value:B"))
            rounds = [one_round(cluster, options) for _ in range(options.rounds)]
            # Each entry that the slow replica has missed is there now.
            verified = json.loads(cluster.admin(0, "index", "verify", "items", "by-value", "--json") or "null")
    if not verified or verified["wrong"]:
        sys.exit(f"the index is wrong: {verified}")
    publish(paragraphs(rounds, options), options.document, "slow-replica")


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--rate", type=int, default=500, help="puts per second")
    parser.add_argument("--duration", type=int, default=30, help="seconds of each measurement")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--times", type=float, default=10, help="how many times slower the slow node is")
    parser.add_argument("--base-port", type=int, default=17800, help="the first of 6 ports")
    parser.add_argument("--dir", type=pathlib.Path, help="a folder on the disk to measure")
    parser.add_argument("--document", type=pathlib.Path, help="write the table between the markers of this file")
    parser.add_argument("--programs", type=pathlib.Path, help="where the programs are; without it they are built")
    return parser.parse_args()


def lag_s(cluster):
    return max(cluster.metric(n, "index_lag_seconds") for n in range(3) if n != SLOW)


def one_round(cluster, options):
    alike_us = puts(cluster, options.rate, options.duration)
    with Slowed(cluster.running[SLOW], options.times):
        slow_us = puts(cluster, options.rate, options.duration)
    lags, is_over = [], threading.Event()

    def watch():
        while not is_over.wait(0.5):
            lags.append(lag_s(cluster))

    watching = threading.Thread(target=watch)
    watching.start()
    cluster.running[SLOW].send_signal(signal.SIGSTOP)
    puts(cluster, options.rate, HANGS_S)
    cluster.running[SLOW].send_signal(signal.SIGCONT)
    is_over.set()
    watching.join()
    began = time.monotonic()
    cluster.wait_for("the index has caught up", lambda: lag_s(cluster) == 0)
    result = {"alike_us": alike_us, "slow_us": slow_us, "lag_s": max(lags), "caught_up_s": time.monotonic() - began}
    print(json.dumps(result), file=sys.stderr, flush=True)
    return result


def puts(cluster, rate, duration_s):
    """Their 99th percentile, in µs."""
    command = [cluster.programs / "slipring-bench", "--connect", ",".join(cluster.bridge(n) for n in range(3) if n != SLOW), "--table", "items", "--json",
               "--reads", 0, "--mode", "open", "--rate", rate, "--duration", duration_s, "--value-bytes", 200, "--keys", 5_000]
    ran = subprocess.run([str(part) for part in command], capture_output=True, text=True)
    if ran.returncode != 0:
        sys.exit(f"slipring-bench failed: {ran.stderr}{ran.stdout}")
    return next(line for line in json.loads(ran.stdout)["operations"] if line["operation"] == "put")["p99_us"]


def paragraphs(rounds, options):
    def middle(name):
        return statistics.median(one[name] for one in rounds)

    ratio = statistics.median(one["slow_us"] / one["alike_us"] for one in rounds)
    cells = [f"{middle('alike_us') / 1000:.2f} ms", f"{middle('slow_us') / 1000:.2f} ms", f"{ratio:.2f}"]
    yield (f"{measured_on(datetime.date.today())}, three nodes with N = 3 and W = 2, {options.rate:,} puts per second, medians of\n"
           f"{len(rounds)} round(s) of {options.duration} seconds.")
    yield table(["put p99 without a slow replica", "put p99 with one", "ratio"], [cells], labels=0)
    yield (f"When that replica hung for {HANGS_S} seconds, the index was reported as {middle('lag_s'):.0f} seconds behind. It caught up "
           f"{middle('caught_up_s'):.1f} seconds later.")


if __name__ == "__main__":
    main()
