"""Measures what a session with a condition costs, and a modest key's latency beside a flood of another key.

The requests are signed beforehand, so that Python can keep three nodes busy.
"""

import asyncio
import itertools
import json
import multiprocessing
import os
import statistics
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
from rounds import Lines
from workloads import Options, scratch

SECRET = "the-secret-of-all-keys-of-the-benchmark"
REGION = "us-east-1"
TENANTS = 200
WRITERS = 1_300
OPERATIONS = ["PutItem", "GetItem"]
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


def measure(options: Options) -> Lines:
    with scratch(options) as work, Cluster(work, options.programs, BASE_PORT, **write_keys(work)) as cluster:
        cluster.found()
        client(cluster, "dynamodb").create_table(TableName="app", **ID_TABLE)
        yield from sessions(cluster, options)
        yield from beside_flood(cluster, options.rounds)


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


def cpu_us(cluster: Cluster, load: Load, connections: int) -> float:
    before_s = cpu_s(cluster.pids)
    statuses = saturate(load, connections)
    if set(statuses) != {200}:
        raise Failure(f"requests have failed: {statuses}")
    return (cpu_s(cluster.pids) - before_s) * 1e6 / statuses.total()


def sessions(cluster: Cluster, options: Options) -> Lines:
    sts = client(cluster, "sts")
    callers = {
        "fixed key": dict.fromkeys(range(TENANTS), Credentials("fixed", SECRET)),
        "session": {tenant: assume_role(sts, tenant) for tenant in range(TENANTS)},
    }
    for operation in OPERATIONS:
        loads = {kind: load_of(cluster, operation, callers[kind], options.duration) for kind in callers}
        for _ in range(options.rounds):
            for kind, load in loads.items():
                yield f"{operation} {kind}", {"cpu_us": cpu_us(cluster, load, options.connections)}


def beside_flood(cluster: Cluster, rounds: int) -> Lines:
    flood = load_of(cluster, "PutItem", dict.fromkeys(range(1_000), Credentials("fixed", SECRET)), seconds=7)
    # Linux may share the CPUs between sessions first, so the flood gets its own.
    with ProcessPoolExecutor(1, multiprocessing.get_context("spawn"), initializer=os.setsid) as beside:
        for operation in OPERATIONS:
            modest = load_of(cluster, operation, {-1: Credentials("modest", SECRET)}, seconds=4)
            for _ in range(rounds):
                yield f"{operation} alone", {"p99_ms": asyncio.run(modest_p99_ms(modest))}
                flooding = beside.submit(saturate, flood, WRITERS)
                # The nodes need a moment to notice the flood, and that moment does not count.
                asyncio.run(modest_p99_ms(modest._replace(seconds=2)))
                p99_ms = asyncio.run(modest_p99_ms(modest))
                statuses = flooding.result()
                yield f"{operation} beside the flood", {"p99_ms": p99_ms, "flood_rate": statuses[200] / flood.seconds}
                time.sleep(2)
