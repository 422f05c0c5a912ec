#!/usr/bin/env python3
"""Measures puts while a backup is taken, beside puts before and after it, and what a second backup writes after a hundredth of the items has
changed.

One node with 200,000 items. Everything listens on 127.0.0.1 only and is stopped at the end, also on failure.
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
import threading
import time
import urllib.request

ROOT = pathlib.Path(__file__).resolve().parents[2]
PROGRAMS = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target")) / "release"
BEGIN, END = "<!-- backups:begin -->", "<!-- backups:end -->"
START_TIMEOUT_S = 60


def main():
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.programs:
        subprocess.run(["cargo", "build", "--release", "--quiet"], cwd=ROOT, check=True)
    folder = pathlib.Path(tempfile.mkdtemp(prefix="slipring-backup-", dir=options.dir))
    node = Node(folder, options.programs or PROGRAMS)
    try:
        node.wait_until_it_serves()
        node.write(range(options.items), "first")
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
    parser.add_argument("--items", type=int, default=200_000, help="how many there are")
    parser.add_argument("--rate", type=int, default=1_000, help="puts per second")
    # Puts wait where a write buffer is flushed, about every ten seconds at the default rate: each measurement has to meet that several times.
    parser.add_argument("--duration", type=int, default=45, help="seconds of each measurement")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--dir", type=pathlib.Path, help="a folder on the disk to measure")
    parser.add_argument("--document", type=pathlib.Path, help="write the table between the markers of this file")
    parser.add_argument("--programs", type=pathlib.Path, help="where the programs are; without it they are built")
    return parser.parse_args()


class Node:
    def __init__(self, folder, programs):
        self.http, self.bridge, self.log, self.programs = "127.0.0.1:8198", "127.0.0.1:7598", folder / "log", programs
        settings = {
            "NODE__DATA_DIR": folder / "data", "HTTP__LISTEN": self.http, "BRIDGE__LISTEN": self.bridge,
            "BACKUP__DIRECTORY": folder / "backups",
        }
        environment = dict(os.environ, **{f"SLIPRING__{name}": str(value) for name, value in settings.items()})
        self.process = subprocess.Popen([programs / "slipring-node"], env=environment, stderr=open(self.log, "w"))
        self.connection = http.client.HTTPConnection(self.http, timeout=60)

    def wait_until_it_serves(self):
        deadline = time.monotonic() + START_TIMEOUT_S
        while True:
            try:
                # The port is open before the node serves. Until then this is a 503, which is an OSError.
                urllib.request.urlopen(f"http://{self.http}/health", timeout=10).close()
                return [self.create(name) for name in ("bench", "items")]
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

    def write(self, keys, text):
        """Puts items of 200 bytes that differ, as those of an application do."""
        keys = list(keys)
        for first in range(0, len(keys), 25):
            puts = [{"PutRequest": {"Item": {"id": {"S": f"item-{at}"}, "note": {"S": f"{text} {at * 7919} " + "x" * 170}}}} for at in keys[first:first + 25]]
            left = self.call("BatchWriteItem", RequestItems={"items": puts})["UnprocessedItems"]
            while left:
                left = self.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]
        # The node closes connections that are not used for so long.
        self.connection.close()

    def run(self, program, *arguments):
        command = [self.programs / program, *arguments]
        done = subprocess.run([str(part) for part in command], capture_output=True, text=True)
        if done.returncode != 0:
            sys.exit(f"{' '.join(map(str, command))}: exit code {done.returncode}\n{done.stdout}{done.stderr}")
        return json.loads(done.stdout)

    def back_up(self, name):
        return self.run("slipring-admin", "--connect", self.bridge, "--json", "backup", "create", name, "--table", "items")

    def puts(self, options):
        said = self.run("slipring-bench", "dynamodb", "--connect", self.http, "--keys", 10_000, "--rate", options.rate,
                        "--duration", options.duration, "--json")
        return said["operations"][0]


def one_round(node, number, options):
    before = node.puts(options)
    ends, taken = threading.Event(), []

    def back_up():
        while not ends.is_set():
            # A backup of all: with a base it would write next to nothing.
            shown = node.back_up(f"whole-{number}-{len(taken)}")
            taken.append(shown)
            node.run("slipring-admin", "--connect", node.bridge, "--json", "backup", "delete", shown["name"], "--confirm", shown["name"])

    thread = threading.Thread(target=back_up)
    thread.start()
    during = node.puts(options)
    ends.set()
    thread.join()
    after = node.puts(options)
    whole = node.back_up(f"first-{number}")
    node.write(range(0, options.items, 100), f"changed-{number}")
    changed = node.back_up(f"second-{number}")
    for name in (whole["name"], changed["name"]):
        node.run("slipring-admin", "--connect", node.bridge, "--json", "backup", "delete", name, "--confirm", name)
    result = {
        "quiet_us": (before["p99_us"] + after["p99_us"]) / 2, "during_us": during["p99_us"], "longest_us": during["max_us"],
        "backups": len(taken), "whole_bytes": whole["new_bytes"], "changed_bytes": changed["new_bytes"],
    }
    print(json.dumps(result), file=sys.stderr, flush=True)
    return result


def render(rounds, options):
    def middle(name):
        return statistics.median(one[name] for one in rounds)

    ratio = statistics.median(one["during_us"] / one["quiet_us"] for one in rounds)
    share = statistics.median(one["changed_bytes"] / one["whole_bytes"] for one in rounds)
    return "\n".join([
        f"Measured on {datetime.date.today()} with {os.cpu_count()} CPUs, {options.items:,} items, {options.rate:,} puts per second, medians of "
        f"{len(rounds)} round(s).",
        "",
        "| put p99 without a backup | put p99 during backups | ratio | slowest put |",
        "|--:|--:|--:|--:|",
        f"| {middle('quiet_us') / 1000:.2f} ms | {middle('during_us') / 1000:.2f} ms | {ratio:.2f} | {middle('longest_us') / 1000:.0f} ms |",
        "",
        f"After 1% of the items have changed, the next backup writes {share:.1%} of the bytes of the first one.",
    ])


if __name__ == "__main__":
    main()
