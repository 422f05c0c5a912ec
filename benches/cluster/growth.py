#!/usr/bin/env python3
"""Measures one node as its data grows.

One node is filled with 100,000, 1,000,000 and 10,000,000 items of 1 KiB, one after the other. At each size GetItem and PutItem are
measured over 64 connections, with keys from the whole table, in turn with a second node that keeps 100,000 items all the time: a shared
machine is faster at one time than at another, and so the ratio of the two is what counts. At the largest size, or at the one that --change
names, all items are overwritten twice, and nine tenths are deleted. The full run takes about an hour and 30 GB of disk. Everything listens
on 127.0.0.1 only and is stopped at the end, also on failure.
"""
import argparse
import datetime
import json
import os
import pathlib
import platform
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"
BEGIN, END = "<!-- growth:begin -->", "<!-- growth:end -->"
VALUE_BYTES = 1024
SMALL_ITEMS = 100_000
START_TIMEOUT_S = 60


def main():
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        subprocess.run(["cargo", "build", "--release", "--quiet"], cwd=ROOT, check=True)
    started = datetime.datetime.now(datetime.timezone.utc)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="slipring-growth-", dir=options.dir))
    nodes = []
    try:
        for at in range(2):
            nodes.append(Node(folder / f"node-{at}", at))
            nodes[-1].wait_until_it_serves()
        rows = run(*nodes, options)
    finally:
        for node in nodes:
            node.process.terminate()
        for node in nodes:
            node.process.wait()
        shutil.rmtree(folder)
    text = render(rows, started, options)
    print(text)
    if options.json:
        options.json.write_text(json.dumps(rows, indent=2) + "\n")
    if options.document:
        write_between_markers(options.document, text)


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--items", type=int, nargs="+", default=[100_000, 1_000_000, 10_000_000])
    parser.add_argument("--duration", type=float, default=8, help="seconds of each measurement")
    parser.add_argument("--rounds", type=int, default=3, help="measurements of each kind; the median counts")
    parser.add_argument("--rest", type=float, default=60, help="seconds after a change of all items before the files are measured")
    parser.add_argument("--dir", type=pathlib.Path, help="a folder on the disk to measure")
    parser.add_argument("--json", type=pathlib.Path, help="write all numbers to this file")
    parser.add_argument("--document", type=pathlib.Path, help="write the table between the markers of this file")
    parser.add_argument("--no-build", action="store_true", help="measure the programs that are there")
    parser.add_argument("--change", type=int, help="overwrite and delete at this size (default: the largest; 0: at none)")
    options = parser.parse_args()
    options.change = max(options.items) if options.change is None else options.change
    return options


class Node:
    def __init__(self, folder, at):
        self.http, self.data, self.log = f"127.0.0.1:{8190 + at}", folder / "data", folder / "log"
        folder.mkdir()
        settings = {
            "NODE__DATA_DIR": self.data,
            "HTTP__LISTEN": self.http,
            "BRIDGE__LISTEN": f"127.0.0.1:{7590 + at}",
            # What is left of deleted items stays for a day by default, in case that a node is set back to a copy.
            "GARBAGE__TOMBSTONES_MIN_AGE_S": 1,
            "GARBAGE__WALK_INTERVAL_S": 10,
        }
        environment = dict(os.environ, **{f"SLIPRING__{name}": str(value) for name, value in settings.items()})
        self.process = subprocess.Popen([PROGRAMS / "slipring-node"], env=environment, stderr=open(self.log, "w"))

    def wait_until_it_serves(self):
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                # The port is open before the node serves. Until then this is a 503, which is an OSError.
                urllib.request.urlopen(f"http://{self.http}/health", timeout=10).close()
                return self.call("CreateTable", TableName="bench", BillingMode="PAY_PER_REQUEST",
                                 KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
                                 AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}])
            except OSError as error:
                if time.monotonic() > deadline or self.process.poll() is not None:
                    sys.exit(f"the node does not serve ({error}):\n{self.log.read_text()}")
                time.sleep(0.2)

    def call(self, operation, **body):
        headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
        request = urllib.request.Request(f"http://{self.http}/", json.dumps(body).encode(), headers)
        return json.load(urllib.request.urlopen(request, timeout=10))

    def write_all(self, items):
        """Writes each key once, then reads for a moment. Returns how many per second."""
        began = time.monotonic()
        self.bench("--gets", "--keys", items, "--duration", 0.1)
        return items / (time.monotonic() - began)

    def bench(self, *extra):
        command = [PROGRAMS / "slipring-bench", "dynamodb", "--connect", self.http, "--outstanding", 64,
                   "--value-bytes", VALUE_BYTES, "--server-pid", self.process.pid, "--json"]
        command = [str(part) for part in [*command, *extra]]
        done = subprocess.run(command, capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{' '.join(command)}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    def room(self, live):
        """Memory of the process, and files beside what the live items take as keys and values."""
        status = pathlib.Path(f"/proc/{self.process.pid}/status").read_text()
        memory = next(int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith("RssAnon"))
        files, journals = 0, 0
        for path in self.data.rglob("*"):
            try:
                size = path.stat().st_blocks * 512
            except FileNotFoundError:
                continue
            files += size
            journals += size if path.suffix == ".jnl" else 0
        data_bytes = live * (VALUE_BYTES + len("id") + len("bench-000000000000") + len("value0"))
        return {"memory": memory, "files": files, "journals": journals, "files_to_data": (files - journals) / data_bytes}


def run(node, small, options):
    rows = []
    small.write_all(SMALL_ITEMS)
    for items in options.items:
        say(f"{items:,} items: loading")
        loaded_per_s = node.write_all(items)
        say(f"{items:,} items: measuring")
        kinds = {"get": ["--gets", "--no-preload"], "put": []}
        rounds = {kind: [] for kind in kinds}
        for _ in range(options.rounds):
            for kind, flags in kinds.items():
                length = ["--duration", options.duration]
                rounds[kind].append([small.bench(*flags, *length, "--keys", SMALL_ITEMS), node.bench(*flags, *length, "--keys", items)])
        measured = {kind: compare(pairs) for kind, pairs in rounds.items()}
        rows.append({"what": f"{items:,} items", "live": items, "loaded_per_s": loaded_per_s, **measured, **node.room(items)})
        say(json.dumps(rows[-1]))
        if items == options.change:
            rows += change_all(node, items, options)
    return rows


def compare(pairs):
    """Medians of the node's rate and 99th percentile, by themselves and as a ratio to the small node's in the same round."""
    numbers = {"per_s": lambda report: report["operations"][0]["throughput_per_s"], "p99_us": lambda report: report["operations"][0]["p99_us"],
               "cpu_us": lambda report: report["server_cpu_us"]}
    compared = {}
    for name, of in numbers.items():
        compared[name] = statistics.median(of(large) for _, large in pairs)
        compared[f"{name}_ratio"] = statistics.median(of(large) / of(small) for small, large in pairs)
    return compared


def change_all(node, items, options):
    rows = []
    for _ in range(2):
        say("overwriting all")
        node.write_all(items)
    rows.append({"what": f"all {items:,} overwritten twice", "live": items, **node.room(items)})
    time.sleep(options.rest)
    rows.append({"what": f"... and {options.rest:.0f} s later", "live": items, **node.room(items)})
    say("deleting nine tenths")
    left = items // 10
    node.bench("--deletes", "--keys", items - left)
    rows.append({"what": "nine tenths deleted", "live": left, **node.room(left)})
    for waited in (1, 2, 4, 8):
        time.sleep(options.rest)
        rows.append({"what": f"... and {options.rest * waited:.0f} s later", "live": left, **node.room(left)})
        if rows[-1]["files_to_data"] < 1.5:
            break
        time.sleep(options.rest * (waited - 1))
    say(json.dumps(rows))
    return rows


def render(rows, started, options):
    lines = [
        f"Measured on {started:%Y-%m-%d} with {os.cpu_count()} CPUs ({platform.machine()}), everything on the same machine: the median of "
        f"{options.rounds} rounds of {options.duration:.0f} s. In parentheses is the ratio to a second node with {SMALL_ITEMS:,} "
        "items in the same round.",
        "",
        "| state | items loaded/s | GetItem/s | p99 | PutItem/s | p99 | memory | files / data |",
        "|---|--:|--:|--:|--:|--:|--:|--:|",
    ]
    for row in rows:
        cells = [f"{row['loaded_per_s']:,.0f}" if "loaded_per_s" in row else ""]
        for kind in ("get", "put"):
            cells += measured(row[kind]) if kind in row else ["", ""]
        cells += [f"{row['memory'] / 2**20:,.0f} MiB", f"{row['files_to_data']:.2f}"]
        lines.append(f"| {row['what']} | {' | '.join(cells)} |")
    return "\n".join(lines)


def measured(kind):
    return [f"{kind['per_s']:,.0f} ({kind['per_s_ratio']:.2f})", f"{kind['p99_us'] / 1000:.1f} ms ({kind['p99_us_ratio']:.1f})"]


def write_between_markers(path, text):
    before, rest = path.read_text().split(BEGIN)
    _, after = rest.split(END)
    path.write_text(f"{before}{BEGIN}\n{text}\n{END}{after}")


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    main()
