#!/usr/bin/env python3
"""Puts instrumented programs to work, so that they write the profiles for an optimized build.

The compiler optimizes code that never ran here for size, so each common path needs some requests. The training
fails if any request fails. Its keys and sizes differ from those of the benchmarks in the README.
Everything listens on 127.0.0.1 only, and is stopped at the end.
"""

import argparse
import contextlib
import datetime
import hashlib
import hmac
import http.client
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]

HOST = "127.0.0.1"
START_TIMEOUT_S = 120
LOAD_S = 1.5
ITEMS = 6_000
# Requests share batches at the first of these numbers of connections, and travel alone at the second.
BUSY, QUIET = 40, 3

ACCESS_KEY, SECRET = "trainer", "the-secret-of-a-training-cluster"
SIGNING_CLIENTS, SIGNED_ROUNDS = 4, 600
DIMENSIONS, VECTORS, SEARCHES = 96, 1_000, 300

# Each table has the size of its values, their number of attributes, and its workloads.
COMMON = ["get", "get --consistent", "put", "update", "query", "transact-write"]
WORKLOADS = {
    "small": (180, 2, [*COMMON, "scan", "batch-write"]),
    "large": (2_600, 5, COMMON),
    "indexed": (600, 6, ["index-query", "put", "a", "d", "e"]),
    "streamed": (400, 4, ["put", "update", "transact-write"]),
    "leaderless": (400, 4, ["get", "put", "query"]),
}


@dataclass(frozen=True)
class Playground:
    """A running cluster, and the programs that use it."""

    programs: Path
    port: int
    nodes: int

    @property
    def bridge_port(self) -> int:
        return self.port + 10

    def addresses(self, first_port: int) -> str:
        return ",".join(f"{HOST}:{first_port + n}" for n in range(self.nodes))

    def is_ready(self) -> bool:
        try:
            for n in range(self.nodes):
                urllib.request.urlopen(f"http://{HOST}:{self.port + n}/health", timeout=10).close()
        except OSError:
            return False
        return True

    def admin(self, line: str, *paths: Path) -> None:
        run([self.programs / "slipring-admin", "--connect", f"{HOST}:{self.bridge_port}", *line.split(), *paths])

    def bench(self, line: str) -> None:
        # The load generator is not part of a release, so its profile is dropped.
        run([self.programs / "slipring-bench", *line.split()], LLVM_PROFILE_FILE=os.devnull)

    def workload(self, table: str, arguments: str, connections: int) -> None:
        value_bytes, attributes, _ = WORKLOADS[table]
        shape = f"--table {table} --keys {ITEMS} --value-bytes {value_bytes} --attributes {attributes}"
        times = "" if arguments == "--load" else f"--duration {LOAD_S} --warmup 0"
        clients = f"--connect {self.addresses(self.port)} --outstanding {connections}"
        self.bench(f"workload {arguments} {shape} {times} {clients}")


class Client:
    """One connection to the DynamoDB API, which signs its requests as the SDKs do."""

    def __init__(self, port: int) -> None:
        self.host = f"{HOST}:{port}"
        self.connection = http.client.HTTPConnection(self.host, timeout=60)

    def call(self, operation: str, service: str = "DynamoDB", **request: object) -> Json:
        body = json.dumps(request).encode()
        headers = {
            "content-type": "application/x-amz-json-1.0",
            "host": self.host,
            "x-amz-date": datetime.datetime.now(datetime.UTC).strftime("%Y%m%dT%H%M%SZ"),
            "x-amz-target": f"{service}_20120810.{operation}",
        }
        headers["authorization"] = authorization(headers, body)
        self.connection.request("POST", "/", body, headers)
        response = self.connection.getresponse()
        reply: Json = json.load(response)
        if response.status != 200 or reply.get("UnprocessedKeys"):
            sys.exit(f"the training has failed: {operation}: {reply}")
        return reply

    def create(self, table: str, keys: dict[str, str], **more: object) -> Json:
        schema = [{"AttributeName": name, "KeyType": kind} for name, kind in zip(keys, ["HASH", "RANGE"], strict=False)]
        types = [{"AttributeName": name, "AttributeType": kind} for name, kind in keys.items()]
        definition = {"KeySchema": schema, "AttributeDefinitions": types, "BillingMode": "PAY_PER_REQUEST"}
        return self.call("CreateTable", "DynamoDB", TableName=table, **definition, **more)


def authorization(headers: dict[str, str], body: bytes) -> str:
    """Signs a request by AWS's Signature Version 4. The headers must be in alphabetical order."""
    names = ";".join(headers)
    lines = "".join(f"{name}:{value}\n" for name, value in headers.items())
    canonical = f"POST\n/\n\n{lines}\n{names}\n{hashlib.sha256(body).hexdigest()}"
    scope = f"{headers['x-amz-date'][:8]}/us-east-1/dynamodb/aws4_request"
    text = f"AWS4-HMAC-SHA256\n{headers['x-amz-date']}\n{scope}\n{hashlib.sha256(canonical.encode()).hexdigest()}"
    key = f"AWS4{SECRET}".encode()
    for part in [*scope.split("/"), text]:
        key = hmac.digest(key, part.encode(), "sha256")
    return f"AWS4-HMAC-SHA256 Credential={ACCESS_KEY}/{scope}, SignedHeaders={names}, Signature={key.hex()}"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="a folder with slipring-node, slipring-admin and slipring-bench")
    parser.add_argument("profiles", type=Path, help="the folder that gets the profiles")
    parser.add_argument("--port", type=int, default=17900, help="the first of 13 free ports (default 17900)")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit("stopped"))
    options.profiles.mkdir(parents=True, exist_ok=True)
    for name in [name for name in os.environ if name.startswith("SLIPRING_")]:
        del os.environ[name]
    # With %m, all processes of one program add to one file.
    os.environ["LLVM_PROFILE_FILE"] = str(options.profiles.resolve() / "%m.profraw")
    with tempfile.TemporaryDirectory(dir=options.profiles) as folder:
        work = Path(folder)
        with playground(Playground(options.programs, options.port, nodes=3), work / "three") as cluster:
            train_tables(cluster)
            train_vectors(cluster)
            train_admin(cluster, work)
        keys = work / "keys"
        keys.touch(mode=0o600)
        keys.write_text(f"{ACCESS_KEY} {SECRET} admin\n")
        single = Playground(options.programs, options.port, nodes=1)
        with playground(single, work / "one", SLIPRING__HTTP__ACCESS_KEYS_FILE=str(keys)):
            train_signed_requests(single)
    if len(list(options.profiles.glob("*.profraw"))) < 2:
        sys.exit("the node or the admin program has written no profile: build them with -Cprofile-generate")


def run(command: list[object], **variables: str) -> None:
    words = [str(word) for word in command]
    ran = subprocess.run(words, env=os.environ | variables, capture_output=True, text=True, check=False)
    if ran.returncode != 0:
        sys.exit(f"the training has failed: {' '.join(words)}\n{ran.stdout}{ran.stderr}")


@contextlib.contextmanager
def playground(cluster: Playground, folder: Path, **variables: str) -> Iterator[Playground]:
    """Runs the nodes, and stops them with SIGTERM, because a killed program writes no profile."""
    command = [str(cluster.programs / "slipring-node"), "playground", "--dir", str(folder)]
    command += [f"--nodes={cluster.nodes}", f"--http-port={cluster.port}", f"--bridge-port={cluster.bridge_port}"]
    # Instrumented nodes are slow, and may share few cores.
    environment = os.environ | {"SLIPRING__LIMITS__REQUEST_TIMEOUT_MS": "10000"} | variables
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL) as process:
        try:
            deadline = time.monotonic() + START_TIMEOUT_S
            while not cluster.is_ready():
                if process.poll() is not None or time.monotonic() > deadline:
                    sys.exit("the training has failed: the playground has not started")
                time.sleep(0.2)
            yield cluster
        finally:
            process.terminate()
    if process.returncode != 0:
        sys.exit(f"the training has failed: the playground has ended with {process.returncode}")


def train_tables(cluster: Playground) -> None:
    for table, mode in {"small": "leader", "large": "leader", "leaderless": "lww"}.items():
        cluster.admin(f"create {table} --key id --sort slot:N --mode {mode}")
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
    created = Client(cluster.port).create("streamed", {"id": "S", "slot": "N"}, StreamSpecification=stream)
    for table, (_, _, workloads) in WORKLOADS.items():
        print(f"training on the table {table}", flush=True)
        cluster.workload(table, "--load", QUIET)
        for workload in workloads:
            cluster.workload(table, workload, QUIET if workload == "batch-write" else BUSY)
        cluster.workload(table, "a", QUIET)
    read_stream(Client(cluster.port), created["TableDescription"]["LatestStreamArn"])
    native = f"--connect {cluster.addresses(cluster.bridge_port)} --keys {ITEMS} --value-bytes 300 --outstanding 8"
    cluster.bench(f"{native} --preload --duration {LOAD_S} --warmup 0")


def read_stream(client: Client, arn: str) -> None:
    service = "DynamoDBStreams"
    records = 0
    for shard in client.call("DescribeStream", service, StreamArn=arn)["StreamDescription"]["Shards"]:
        start = {"StreamArn": arn, "ShardId": shard["ShardId"], "ShardIteratorType": "TRIM_HORIZON"}
        iterator = client.call("GetShardIterator", service, **start)["ShardIterator"]
        while iterator:
            page = client.call("GetRecords", service, ShardIterator=iterator, Limit=50)
            records += len(page["Records"])
            iterator = page["Records"] and page.get("NextShardIterator")
    if records < ITEMS:
        sys.exit(f"the training has failed: the stream has only {records} records")


def train_vectors(cluster: Playground) -> None:
    print("training on vectors", flush=True)
    cluster.admin("create documents --key name --mode leader")
    distances = ["cosine", "euclidean", "dot-product"]
    for distance in distances:
        index = f"{distance} --attribute at --dimensions {DIMENSIONS} --distance {distance}"
        cluster.admin(f"index create-vector documents {index}")
    client = Client(cluster.port)
    for number in range(VECTORS):
        client.call("PutItem", TableName="documents", Item={"name": {"S": str(number)}, "at": {"L": vector()}})
    for distance in distances * (SEARCHES // len(distances)):
        client.call("SearchVectors", TableName="documents", IndexName=distance, SearchVector=vector(), TopK=10)


def vector() -> list[Json]:
    return [{"N": f"{random.uniform(-1, 1):.6f}"} for _ in range(DIMENSIONS)]


def train_admin(cluster: Playground, work: Path) -> None:
    print("training on exports, imports and a backup", flush=True)
    cluster.admin("create imported --key id --sort slot:N --mode leader")
    for file in [work / "items.jsonl", work / "items.csv"]:
        cluster.admin("export small", file)
        cluster.admin("import imported", file)
    cluster.admin("backup create trained")


def train_signed_requests(node: Playground) -> None:
    print("training on signed requests", flush=True)
    Client(node.port).create("orders", {"order": "S"})
    with ThreadPoolExecutor(SIGNING_CLIENTS) as threads:
        list(threads.map(place_orders, [Client(node.port) for _ in range(SIGNING_CLIENTS)]))


def place_orders(client: Client) -> None:
    """Uses the types and expressions of an application, which the load generator lacks."""
    for number in range(SIGNED_ROUNDS):
        key = {"order": {"S": random.randbytes(random.randrange(4, 20)).hex()}}
        line = {"M": {"article": {"S": "é" * (number % 40)}, "price": {"N": f"{number}.95"}, "gift": {"BOOL": True}}}
        item = key | {"lines": {"L": [line] * (1 + number % 8)}, "tags": {"SS": ["new", "web"]}, "seal": {"B": "AAEC"}}
        client.call("PutItem", TableName="orders", Item=item, ConditionExpression="attribute_not_exists(seal)")
        client.call("GetItem", TableName="orders", Key=key, ConsistentRead=True)
        client.call("GetItem", TableName="orders", Key=key, ProjectionExpression="tags, seal")
        client.call(
            "UpdateItem",
            TableName="orders",
            Key=key,
            UpdateExpression="SET #state = :paid ADD visits :one",
            ConditionExpression="size(tags) > :one",
            ExpressionAttributeNames={"#state": "state"},
            ExpressionAttributeValues={":paid": {"S": "paid"}, ":one": {"N": "1"}},
            ReturnValues="ALL_NEW",
        )
        client.call("BatchGetItem", RequestItems={"orders": {"Keys": [key]}})
        client.call("ExecuteStatement", Statement='SELECT * FROM orders WHERE "order" = ?', Parameters=[key["order"]])
        client.call("DeleteItem", TableName="orders", Key=key)


if __name__ == "__main__":
    main()
