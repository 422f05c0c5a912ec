#!/usr/bin/env python3
"""Requests per second of builds of the node, as a share of the first one's.

The builds take turns in short rounds, because a machine's speed drifts. Each round has new nodes.
With --together they run at the same time: all nodes share one core, and all clients another one.
Then a drift slows all builds alike, which shows smaller differences. It needs Linux.
Everything listens on 127.0.0.1 only.
"""
import argparse
import contextlib
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import urllib.request

from cluster import Cluster

TARGET = pathlib.Path(os.environ.get("CARGO_TARGET_DIR", pathlib.Path(__file__).resolve().parents[2] / "target"))
TABLE = {
    "TableName": "bench",
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
    "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
}


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("builds", nargs="+", type=pathlib.Path, help="folders with a slipring-node")
    parser.add_argument("--bench", type=pathlib.Path, default=TARGET / "release/slipring-bench")
    parser.add_argument("--nodes", type=int, choices=[1, 3], default=3)
    parser.add_argument("--rounds", type=int, default=15)
    parser.add_argument("--together", action="store_true")
    parser.add_argument("--dir", help="where the nodes keep their data; in memory, no disk hides a difference")
    parser.add_argument("--base-port", type=int, default=17600)
    options = parser.parse_args()
    for program in [options.bench, *(build / "slipring-node" for build in options.builds)]:
        if not program.is_file():
            parser.error(f"{program} is not built")
    if options.rounds < 2 or len(set(options.builds)) < 2:
        parser.error("it takes two builds and two rounds")

    rounds = []
    for number in range(options.rounds):
        builds = options.builds[:: -1 if number % 2 else 1]
        groups = [builds] if options.together else [[build] for build in builds]
        rounds.append({build: rates for group in groups for build, rates in measure(group, options).items()})
    first, *others = options.builds
    for build in others:
        for load in rounds[0][first]:
            shares = [one[build][load] / one[first][load] for one in rounds]
            low, median, high = statistics.quantiles(shares, method="inclusive")
            rate = statistics.median(one[build][load] for one in rounds)
            print(f"{build} {load:8}{rate:9,.0f}/s  {median:.2f} (quartiles {low:.2f} and {high:.2f})")


def measure(builds, options):
    """The requests per second of each of these builds, which run at the same time."""
    rates = {build: {} for build in builds}
    with contextlib.ExitStack() as stack:
        loads = [start(build, options.base_port + 6 * at, options, stack) for at, build in enumerate(builds)]
        for name in loads[0]:
            command = ["taskset", "-c", str(max(os.sched_getaffinity(0)))] if options.together else []
            settings = ["--outstanding", "64", "--warmup", "0.2", "--duration", "1", "--json"]
            clients = [subprocess.Popen([*command, options.bench, *load[name], *settings], stdout=subprocess.PIPE) for load in loads]
            for build, client in zip(builds, clients):
                report, _ = client.communicate()
                if client.returncode:
                    raise SystemExit(f"{name} has failed at {build}")
                rates[build][name] = json.loads(report)["operations"][0]["throughput_per_s"]
    return rates


def start(build, port, options, stack):
    """Starts a cluster that ends with the stack. Returns the arguments of each load for it."""
    work = stack.enter_context(tempfile.TemporaryDirectory(dir=options.dir))
    cluster = stack.enter_context(Cluster(pathlib.Path(work), build.resolve(), port))
    nodes = range(options.nodes)
    cluster.settings["CLUSTER__FOUNDERS"] = json.dumps([cluster.bridge(n) for n in nodes])
    for n in nodes:
        cluster.start(n)
    cluster.wait_for("the nodes serve", lambda: all(map(cluster.is_healthy, nodes)))
    headers = {"X-Amz-Target": "DynamoDB_20120810.CreateTable", "Content-Type": "application/x-amz-json-1.0"}
    urllib.request.urlopen(urllib.request.Request(f"http://{cluster.http(0)}/", json.dumps(TABLE).encode(), headers)).close()
    bridge, http = ["--connect", cluster.bridge(0)], ["dynamodb", "--connect", cluster.http(0)]
    get, get_item = [*bridge, "--reads", "100"], [*http, "--gets"]
    for preload in [*get, "--preload"], get_item:
        subprocess.run([options.bench, *preload, "--outstanding", "64", "--warmup", "0", "--duration", "0.1"], capture_output=True, check=True)
    if options.together:
        for node in cluster.running.values():
            subprocess.run(["taskset", "-acp", str(min(os.sched_getaffinity(0))), str(node.pid)], capture_output=True, check=True)
    # Reads come first, because writes leave compactions behind.
    return {"get": get, "GetItem": [*get_item, "--no-preload"], "put": [*bridge, "--reads", "0"], "PutItem": http}


if __name__ == "__main__":
    main()
