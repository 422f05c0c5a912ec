#!/usr/bin/env python3
"""Does a cluster hold out? Three nodes under load for an hour, each restarted every five minutes.

First the highest rates are measured: as many gets and puts side by side as three nodes answer. Then half of each is sent all the time,
and every five minutes the nodes are stopped and started again, one after the other, as `docs/operate/production.md` says. A request that a
node cannot answer is repeated as client libraries do, three attempts in all. Memory and journals are looked at every few seconds.

Exits with 1 where a request failed, an acknowledged item is missing, the journals exceeded their limit, or memory grew. Needs cargo.
Everything listens on 127.0.0.1 only and is stopped at the end, also on failure.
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
import time
import urllib.request

from cluster import Cluster
from report import fill, measured_on, table

ROOT = pathlib.Path(__file__).resolve().parents[2]
TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", ROOT / "target"))
MIB = 2**20
JOURNALS_MAX = 384 * MIB
# The engine's cache is full within minutes, so that what grows beside it shows.
CACHE_BYTES = 128 * MIB
# How much more memory than in the first rounds is still called flat.
FLAT = 1.1
LOOK_EVERY_S = 5
# Long enough for flushes and compactions, which half of the rate has to bear as well.
HIGHEST_S = 120


def main():
    options = arguments()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    if not options.no_build:
        subprocess.run(["cargo", "build", "--release", "--bins"], cwd=ROOT, check=True)
    started = datetime.datetime.now(datetime.timezone.utc)
    options.dir.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="soak-", dir=options.dir) as work, \
            Cluster(pathlib.Path(work), options.programs, options.base_port, STORAGE__ENGINE_CACHE_BYTES=str(CACHE_BYTES)) as cluster:
        result = story(cluster, options)
    text = "\n\n".join(paragraphs(result, started, options))
    print(json.dumps(result, indent=2) if options.json else text)
    if options.document:
        fill(options.document, "soak", [text])
    return 1 if result["wrong"] else 0


def arguments():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--duration", type=float, default=3600, help="seconds (default 3600)")
    parser.add_argument("--restart-every", type=float, default=300, help="seconds from one round of restarts to the next (default 300)")
    parser.add_argument("--items", type=int, default=200_000)
    parser.add_argument("--value-bytes", type=int, default=1024)
    parser.add_argument("--dir", type=pathlib.Path, default=ROOT / "target", help="on the disk to use (default target/)")
    parser.add_argument("--base-port", type=int, default=17700, help="the first of 6 ports used")
    parser.add_argument("--json", action="store_true", help="print JSON")
    parser.add_argument("--document", type=pathlib.Path, help="write the results between the markers of this file")
    parser.add_argument("--programs", type=pathlib.Path, default=TARGET / "release", help="where they are (default target/release)")
    parser.add_argument("--no-build", action="store_true", help="use the programs that are there")
    return parser.parse_args()


def story(cluster, options):
    cluster.start_all()
    wait_for_health(cluster, range(3))
    create_table(cluster)
    finish(load(cluster, options, "--gets", "--duration", 0.1))
    say("measuring the highest rates")
    highest = [finish(running) for running in gets_and_puts(cluster, options, HIGHEST_S, [None, None])]
    rates = [line["throughput_per_s"] / 2 for line in highest]
    say(f"half of them: {rates[0]:,.0f} gets/s and {rates[1]:,.0f} puts/s")
    begun, processors = time.monotonic(), processor_time()
    running = gets_and_puts(cluster, options, options.duration, rates)
    journals, rounds = 0, []
    while (passed := time.monotonic() - begun) < options.duration:
        journals = max(journals, *(cluster.metric(n, "journal_bytes") for n in cluster.running))
        if passed >= options.restart_every * (len(rounds) + 1) and options.duration - passed > options.restart_every / 2:
            rounds.append(restart_all(cluster))
            say(json.dumps(rounds[-1]))
        time.sleep(LOOK_EVERY_S)
    lines = [finish(one) for one in running]
    whole, taken = (now - before for now, before in zip(processor_time(), processors))
    memory = [one["memory"] for one in rounds] + [memory_of(cluster)]
    # All items are read once more, without another attempt.
    last = finish(load(cluster, options, "--gets", "--no-preload", "--duration", 20))
    return {
        "gets": lines[0], "puts": lines[1], "read_afterwards": last, "highest_per_s": [line["throughput_per_s"] for line in highest],
        "restarts": rounds, "journals_max": journals, "memory": memory,
        "taken_by_other_machines": taken / whole,
        "wrong": wrong(lines, last, journals, memory),
    }


def wrong(lines, last, journals, memory):
    """What did not hold."""
    failed = sum(sum(line["errors"].values()) for line in [*lines, last])
    early, late = (statistics.median(some) for some in (memory[:len(memory) // 2] or memory, memory[len(memory) // 2:]))
    found = [
        (failed > 0, f"{failed} requests failed"),
        (journals > JOURNALS_MAX, f"journals took {journals / MIB:.0f} MiB"),
        (late > early * FLAT, f"memory grew from {early / MIB:.0f} to {late / MIB:.0f} MiB"),
    ]
    return [text for holds, text in found if holds]


def restart_all(cluster):
    """Stops and starts each node. Returns how long that took, and the memory of the largest one before."""
    begun, memory = time.monotonic(), memory_of(cluster)
    for n in range(3):
        code = cluster.stop(n)
        if code != 0:
            sys.exit(f"node-{n} ended with {code}")
        cluster.start(n)
        wait_for_health(cluster, [n])
    return {"took_s": round(time.monotonic() - begun, 1), "memory": memory}


def wait_for_health(cluster, nodes):
    """What `docs/operate/production.md` has an operator wait for."""
    cluster.wait_for("the nodes are healthy", lambda: all(cluster.is_healthy(n) for n in nodes))


def memory_of(cluster):
    """What the largest node has allocated."""
    def allocated(process):
        status = pathlib.Path(f"/proc/{process.pid}/status").read_text()
        return next(int(line.split()[1]) * 1024 for line in status.splitlines() if line.startswith("RssAnon"))
    return max(map(allocated, cluster.running.values()))


def processor_time():
    """All of it since the start of this machine, and what its host gave to others meanwhile."""
    times = [int(part) for part in pathlib.Path("/proc/stat").read_text().splitlines()[0].split()[1:9]]
    return sum(times), times[7]


def create_table(cluster):
    body = {
        "TableName": "bench", "BillingMode": "PAY_PER_REQUEST", "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
    }
    headers = {"X-Amz-Target": "DynamoDB_20120810.CreateTable", "Content-Type": "application/x-amz-json-1.0"}
    urllib.request.urlopen(urllib.request.Request(f"http://{cluster.http(0)}/", json.dumps(body).encode(), headers), timeout=30).read()


def gets_and_puts(cluster, options, duration, rates):
    """Both at once, each over half of the connections."""
    paced = [["--rate", rate] if rate else [] for rate in rates]
    return [load(cluster, options, "--outstanding", 32, "--duration", duration, *extra, *pace)
            for extra, pace in zip((["--gets", "--no-preload"], []), paced)]


def load(cluster, options, *extra):
    nodes = ",".join(cluster.http(n) for n in range(3))
    command = [options.programs / "slipring-bench", "dynamodb", "--connect", nodes, "--keys", options.items, "--value-bytes", options.value_bytes,
               "--json", *extra]
    cluster.loads.append(subprocess.Popen([str(part) for part in command], stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
    return cluster.loads[-1]


def finish(running):
    """The line of its report."""
    told, complaint = running.communicate()
    if running.returncode not in (0, 10):
        sys.exit(f"slipring-bench failed: {complaint}")
    return json.loads(told)["operations"][0]


def paragraphs(result, started, options):
    yield f"{measured_on(started)}, {options.duration / 60:.0f} minutes, {len(result['restarts'])} rounds of restarts, {options.items:,} items."
    rows = []
    for name, highest in zip(("gets", "puts"), result["highest_per_s"]):
        line = result[name]
        latencies = [f"{line[part] / 1000:.1f} ms" for part in ("p50_us", "p99_us", "p999_us")]
        share = line["throughput_per_s"] / highest
        rows.append([name, f"{line['throughput_per_s']:,.0f}", f"{share:.0%}", *latencies, f"{line['repeated']:,}", f"{sum(line['errors'].values()):,}"])
    yield table(["requests", "per second", "share of peak rate", "p50", "p99", "p99.9", "retried", "failed"], rows)
    memory = [round(bytes_ / MIB) for bytes_ in result["memory"]]
    lines = [f"A node's journals took at most {result['journals_max'] / MIB:.0f} MiB. Before each round of restarts and at "
             f"the end, the largest node had allocated {', '.join(map(str, memory))} MiB, of which {CACHE_BYTES // MIB} MiB are the engine's cache.",
             f"The host gave {result['taken_by_other_machines']:.0%} of the CPU time to other virtual machines, which delayed requests."]
    yield "\n".join(lines + [f"**Wrong: {text}.**" for text in result["wrong"]])


def say(text):
    print(f"{time.strftime('%H:%M:%S')} {text}", file=sys.stderr, flush=True)


if __name__ == "__main__":
    sys.exit(main())
