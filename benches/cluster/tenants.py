#!/usr/bin/env python3
"""Measures what a session with a condition costs, and a modest key's latency beside a flood of another key.

Needs boto3. The requests are signed beforehand, so that Python can keep three nodes busy.
"""

import argparse
import asyncio
import itertools
import json
import multiprocessing
import os
import signal
import statistics
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import Any, NamedTuple

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from cluster import BASE_PORT, ID_TABLE, NODES, Cluster, Failure, cpu_s
from report import table
from rounds import quartiles

SECRET = "the-secret-of-all-keys-of-the-benchmark"
REGION = "us-east-1"
TENANTS = 200
IN_FLIGHT = 33
MODEST_PER_S = 100
KEYS = f"fixed {SECRET} admin\nmodest {SECRET} write\ntenant {SECRET} policy=tenant.json trust=trust.json\n"
POLICY = {
    "Effect": "Allow",
    "Action": ["dynamodb:*Item", "dynamodb:Query"],
    "Resource": "arn:aws:dynamodb:*:*:table/app",
    "Condition": {"ForAllValues:StringLike": {"dynamodb:LeadingKeys": "${aws:PrincipalTag/tenant}#*"}},
}
TRUST = {
    "Effect": "Allow",
    "Principal": {"AWS": "arn:aws:iam::000000000000:user/fixed"},
    "Action": ["sts:AssumeRole", "sts:TagSession"],
}

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


class Load(NamedTuple):
    """Signed requests for each port, which are sent again and again."""

    requests: dict[int, list[bytes]]
    seconds: float


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="the folder with slipring-node")
    parser.add_argument("--only", choices=["sessions", "flood"], help="leave the other part out")
    parser.add_argument("--rounds", type=int, default=9, help="turns of each load")
    parser.add_argument("--writers", type=int, default=1_300, help="connections of the flood")
    parser.add_argument("--dir", type=Path, help="a folder on the disk to measure")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    with tempfile.TemporaryDirectory(dir=options.dir) as folder:
        work = Path(folder)
        with Cluster(work, options.programs, BASE_PORT, **write_keys(work)) as cluster:
            cluster.found()
            client(cluster, "dynamodb").create_table(TableName="app", **ID_TABLE)
            if options.only != "flood":
                headings = ["request", "CPU µs with a fixed key", "with a session", "ratio"]
                print(table(headings, session_rows(cluster, options.rounds)), end="\n\n")
            if options.only != "sessions":
                headings = ["modest key's request", "p99 alone, ms", "beside the flood", "ratio", "flood's puts/s"]
                print(table([*headings, "throttled"], flood_rows(cluster, options.rounds, options.writers)))


def write_keys(work: Path) -> dict[str, str]:
    """Returns the settings that name the files."""
    files = {"keys": KEYS, "secret": f"{SECRET}\n"}
    for name, statement in {"tenant.json": POLICY, "trust.json": TRUST}.items():
        files[name] = json.dumps({"Version": "2012-10-17", "Statement": statement})
    for name, text in files.items():
        (work / name).touch(0o600)
        (work / name).write_text(text)
    return {"HTTP__ACCESS_KEYS_FILE": str(work / "keys"), "CLUSTER__SECRET_FILE": str(work / "secret")}


def client(cluster: Cluster, service: Any) -> Any:
    session = boto3.Session("fixed", SECRET, region_name=REGION)
    return session.client(service, endpoint_url=f"http://{cluster.http(0)}")


def assume_role(sts: Any, tenant: int) -> Credentials:
    role, tags = "arn:aws:iam::000000000000:role/tenant", [{"Key": "tenant", "Value": str(tenant)}]
    issued = sts.assume_role(RoleArn=role, RoleSessionName="benchmark", Tags=tags)["Credentials"]
    return Credentials(issued["AccessKeyId"], issued["SecretAccessKey"], issued["SessionToken"])


def parameters_of(operation: str, tenant: int, number: int) -> dict[str, object]:
    key = {"id": {"S": f"{tenant}#{number % 5}"}}
    if operation == "GetItem":
        return {"TableName": "app", "Key": key}
    # Each key gets several values in turn, so that every put changes its item.
    return {"TableName": "app", "Item": {**key, "value": {"S": f"{number:.>1000}"}}}


def signed(port: int, credentials: Credentials, operation: str, parameters: object) -> bytes:
    body = json.dumps(parameters)
    headers = {"Host": f"127.0.0.1:{port}", "X-Amz-Target": f"DynamoDB_20120810.{operation}"}
    headers |= {"Content-Type": "application/x-amz-json-1.0", "Content-Length": str(len(body))}
    request = AWSRequest("POST", f"http://127.0.0.1:{port}/", headers, body)
    SigV4Auth(credentials, "dynamodb", REGION).add_auth(request)
    lines = [f"{name}: {value}" for name, value in request.headers.items()]
    return "\r\n".join(["POST / HTTP/1.1", *lines, "", body]).encode()


def load_of(cluster: Cluster, operation: str, callers: dict[int, Credentials], seconds: float) -> Load:
    """`callers` has the credentials for each tenant."""
    requests: dict[int, list[bytes]] = {cluster.http_port(n): [] for n in NODES}
    for port, number, tenant in itertools.product(requests, range(10), callers):
        parameters = parameters_of(operation, tenant, number + 10 * port)
        requests[port].append(signed(port, callers[tenant], operation, parameters))
    return Load(requests, seconds)


async def exchange(connection: Connection, request: bytes) -> int:
    """Returns the status of the reply."""
    reader, writer = connection
    writer.write(request)
    head = await reader.readuntil(b"\r\n\r\n")
    length = head.split(b"content-length: ")[1].split(b"\r\n")[0]
    await reader.readexactly(int(length))
    return int(head.split(b" ")[1])


def saturate(load: Load, connections: int) -> Counter[int]:
    """Sends each connection's next request as soon as its last one is answered. Counts the statuses."""
    statuses: Counter[int] = Counter()
    ends_at = time.monotonic() + load.seconds

    async def keep_busy(port: int, requests: Iterator[bytes]) -> None:
        connection = await asyncio.open_connection("127.0.0.1", port)
        while time.monotonic() < ends_at:
            status = await exchange(connection, next(requests))
            statuses[status] += 1
        connection[1].close()

    async def run() -> None:
        sources = itertools.cycle((port, itertools.cycle(requests)) for port, requests in load.requests.items())
        await asyncio.gather(*(keep_busy(*source) for source in itertools.islice(sources, connections)))

    asyncio.run(run())
    return statuses


async def modest_p99_ms(load: Load) -> float:
    """Sends one request at a time, to each node in turn."""
    connections = {port: await asyncio.open_connection("127.0.0.1", port) for port in load.requests}
    times_ms = []
    for number, port in zip(range(int(load.seconds * MODEST_PER_S)), itertools.cycle(connections), strict=False):
        began = time.monotonic()
        if await exchange(connections[port], load.requests[port][number % len(load.requests[port])]) != 200:
            raise Failure("a request of the modest key has failed")
        times_ms.append((time.monotonic() - began) * 1_000)
        await asyncio.sleep(began + 1 / MODEST_PER_S - time.monotonic())
    for _, writer in connections.values():
        writer.close()
    return statistics.quantiles(times_ms, n=100)[-1]


def cpu_us(cluster: Cluster, load: Load) -> float:
    before_s = cpu_s(cluster.pids)
    statuses = saturate(load, IN_FLIGHT)
    if set(statuses) != {200}:
        raise Failure(f"requests have failed: {statuses}")
    return (cpu_s(cluster.pids) - before_s) * 1e6 / statuses.total()


def session_rows(cluster: Cluster, rounds: int) -> Iterator[list[str]]:
    sts = client(cluster, "sts")
    fixed = dict.fromkeys(range(TENANTS), Credentials("fixed", SECRET))
    sessions = {tenant: assume_role(sts, tenant) for tenant in range(TENANTS)}
    for operation in ["PutItem", "GetItem"]:
        loads = [load_of(cluster, operation, callers, seconds=1) for callers in [fixed, sessions]]
        turns = [[cpu_us(cluster, load) for load in loads] for _ in range(rounds)]
        medians = [f"{statistics.median(costs):.0f}" for costs in zip(*turns, strict=True)]
        yield [operation, *medians, quartiles([session / key for key, session in turns]).text(2)]


def flood_rows(cluster: Cluster, rounds: int, writers: int) -> Iterator[list[str]]:
    flood = load_of(cluster, "PutItem", dict.fromkeys(range(1_000), Credentials("fixed", SECRET)), seconds=7)
    # Linux may share the CPUs between sessions first, so the flood gets its own.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), initializer=os.setsid) as beside:
        for operation in ["PutItem", "GetItem"]:
            modest = load_of(cluster, operation, {-1: Credentials("modest", SECRET)}, seconds=4)
            turns = []
            statuses: Counter[int] = Counter()
            for _ in range(rounds):
                alone_ms = asyncio.run(modest_p99_ms(modest))
                flooding = beside.submit(saturate, flood, writers)
                # The nodes need a moment to notice the flood, and that moment does not count.
                asyncio.run(modest_p99_ms(modest._replace(seconds=2)))
                turns.append([alone_ms, asyncio.run(modest_p99_ms(modest))])
                statuses += flooding.result()
                time.sleep(2)
            medians = [f"{statistics.median(times):.1f}" for times in zip(*turns, strict=True)]
            ratio = quartiles([flooded / alone for alone, flooded in turns]).text(1)
            rate = statuses[200] / rounds / flood.seconds
            yield [operation, *medians, ratio, f"{rate:,.0f}", f"{1 - statuses[200] / statuses.total():.1%}"]


if __name__ == "__main__":
    main()
