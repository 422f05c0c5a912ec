#!/usr/bin/env python3
"""Measures requests while 100,000 items expire together, beside requests before that.

One node gets the items in each round, then GetItem and PutItem of other items at a fixed rate: in quiet, from the moment at which all of
those items are over, and in quiet again. Everything listens on 127.0.0.1 only and is stopped at the end, also on failure.
"""
import argparse
import datetime
import http.client
import json
import os
import pathlib
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"
BEGIN, END = "<!-- expiry:begin -->", "<!-- expiry:end -->"
START_TIMEOUT_S = 60
KINDS = {"GetItem": ["--gets"], "PutItem": []}


def main():
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        subprocess.run(["cargo", "build", "--release", "--quiet"], cwd=ROOT, check=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="slipring-expiry-", dir=options.dir))
    node = Node(folder)
    try:
        node.wait_until_it_serves()
        rounds = [one_round(node, number, options) for number in range(options.rounds)]
    finally:
        node.process.terminate()
        node.process.wait()
        shutil.rmtree(folder)
    text = render(rounds, options)
    print(text)
    if options.document:
        before, rest = options.document.read_text().split(BEGIN)
        _, after = rest.split(END)
        options.document.write_text(f"{before}{BEGIN}\n{text}\n{END}{after}")


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--items", type=int, default=100_000, help="how many expire together")
    parser.add_argument("--rate", type=int, default=1_000, help="requests per second")
    # Puts wait where a write buffer is flushed, about every ten seconds at the default rate: each measurement has to meet that several times.
    parser.add_argument("--duration", type=int, default=45, help="seconds of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", type=pathlib.Path, help="a folder on the disk to measure")
    parser.add_argument("--document", type=pathlib.Path, help="write the table between the markers of this file")
    parser.add_argument("--no-build", action="store_true", help="measure the programs that are there")
    return parser.parse_args()


class Node:
    def __init__(self, folder):
        self.http, self.log = "127.0.0.1:8197", folder / "log"
        settings = {
            "NODE__DATA_DIR": folder / "data", "HTTP__LISTEN": self.http, "BRIDGE__LISTEN": "127.0.0.1:7597",
            "GARBAGE__WALK_INTERVAL_S": 1,
        }
        environment = dict(os.environ, **{f"SLIPRING__{name}": str(value) for name, value in settings.items()})
        self.process = subprocess.Popen([PROGRAMS / "slipring-node"], env=environment, stderr=open(self.log, "w"))
        self.connection = http.client.HTTPConnection(self.http, timeout=60)

    def wait_until_it_serves(self):
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                # The port is open before the node serves. Until then this is a 503, which is an OSError.
                urllib.request.urlopen(f"http://{self.http}/health", timeout=10).close()
                return self.create("bench")
            except OSError as error:
                if time.monotonic() > deadline or self.process.poll() is not None:
                    sys.exit(f"the node does not serve ({error}):\n{self.log.read_text()}")
                self.connection.close()
                time.sleep(0.2)

    def create(self, name):
        self.call("CreateTable", TableName=name, BillingMode="PAY_PER_REQUEST",
                  KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
                  AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}])

    def call(self, operation, **body):
        headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
        self.connection.request("POST", "/", json.dumps(body), headers)
        answer = self.connection.getresponse()
        said = json.loads(answer.read())
        if answer.status != 200:
            sys.exit(f"{operation}: {said}")
        return said

    def expired(self):
        self.connection.request("GET", "/metrics")
        lines = self.connection.getresponse().read().decode().splitlines()
        return sum(float(line.rsplit(" ", 1)[1]) for line in lines if line.startswith("slipring_items_expired_total"))

    def p99_us(self, kind, options):
        command = [PROGRAMS / "slipring-bench", "dynamodb", "--connect", self.http, "--keys", 10_000, "--rate", options.rate,
                   "--duration", options.duration, "--json", *KINDS[kind]]
        # The node closes connections that are not used for so long.
        self.connection.close()
        done = subprocess.run([str(part) for part in command], capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{' '.join(map(str, command))}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return json.loads(done.stdout)["operations"][0]["p99_us"]


def one_round(node, number, options):
    name, already = f"sessions-{number}", node.expired()
    node.create(name)
    # Without the attribute they stay until all are there, and the quiet measurements are over.
    until = {"N": str(int(time.time()) - 60)}
    for first in range(0, options.items, 25):
        puts = [{"PutRequest": {"Item": {"id": {"S": f"s{at}"}, "until": until, "note": {"S": "x" * 200}}}} for at in range(first, first + 25)]
        left = node.call("BatchWriteItem", RequestItems={name: puts})["UnprocessedItems"]
        while left:
            left = node.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]
    quiet = {kind: node.p99_us(kind, options) for kind in KINDS}
    node.call("UpdateTimeToLive", TableName=name, TimeToLiveSpecification={"AttributeName": "until", "Enabled": True})
    began = time.monotonic()
    while node.expired() == already:
        time.sleep(0.1)
    busy = {kind: node.p99_us(kind, options) for kind in KINDS}
    during = node.expired() - already
    while node.expired() < already + options.items:
        time.sleep(0.2)
    took_s = time.monotonic() - began
    quiet = {kind: (before + node.p99_us(kind, options)) / 2 for kind, before in quiet.items()}
    result = {"quiet": quiet, "busy": busy, "share": during / options.items, "took_s": took_s}
    print(json.dumps(result), file=sys.stderr, flush=True)
    return result


def render(rounds, options):
    lines = [
        f"Measured on {datetime.date.today()} with {os.cpu_count()} CPUs, {options.rate:,} requests per second, medians of {len(rounds)} round(s).",
        "",
        f"| operation | p99 without expiry | p99 while {options.items:,} items expire | ratio |",
        "|---|--:|--:|--:|",
    ]
    for kind in KINDS:
        quiet, busy = (statistics.median(one[when][kind] for one in rounds) for when in ("quiet", "busy"))
        ratio = statistics.median(one["busy"][kind] / one["quiet"][kind] for one in rounds)
        lines.append(f"| {kind} | {quiet / 1000:.2f} ms | {busy / 1000:.2f} ms | {ratio:.2f} |")
    took_s = statistics.median(one["took_s"] for one in rounds)
    lines += ["", f"All items were deleted after {took_s:.0f} seconds."]
    return "\n".join(lines)


if __name__ == "__main__":
    main()
