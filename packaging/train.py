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
import itertools
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import time
import urllib.parse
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
# The table of filtered reads has this many sensors, each with this many readings.
SENSORS, READINGS = 6, 430
PLACES = ["cellar", "north hall", "north roof", "south hall", "yard"]
# Filters of the DynamoDB API, each with its values.
FILTERS: dict[str, Json] = {
    "celsius > :warm": {":warm": {"N": "31.5"}},
    "battery = :full": {":full": {"N": "100"}},
    "battery BETWEEN :low AND :high AND checked = :yes": {
        ":low": {"N": "20"},
        ":high": {"N": "45"},
        ":yes": {"BOOL": True},
    },
    "begins_with(place, :side)": {":side": {"S": "south"}},
    "contains(remark, :word)": {":word": {"S": "abc"}},
    "contains(tags, :tag) OR device.firmware < :old": {":tag": {"S": "batch-7"}, ":old": {"N": "1"}},
}
PROJECTION = {"ProjectionExpression": "taken, celsius, device.firmware"}
# Ways to ask for whole items, for parts of them, and for their number.
SELECTIONS: list[Json] = [{}, PROJECTION, {"Select": "COUNT"}]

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

    def read_pages(self, operation: str, **request: object) -> int:
        """Follows a scan or a query to its end, and returns how many items have matched."""
        count = 0
        while True:
            page = self.call(operation, "DynamoDB", **request)
            count += int(page["Count"])
            if "LastEvaluatedKey" not in page:
                return count
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"]

    def create(self, table: str, keys: dict[str, str], **more: object) -> Json:
        """The first two keys are those of the table, and further ones those of its indexes."""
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
            train_filters(cluster)
            train_vectors(cluster)
            train_admin(cluster, work)
        keys = work / "keys"
        keys.touch(mode=0o600)
        keys.write_text(f"{ACCESS_KEY} {SECRET} admin\n")
        single = Playground(options.programs, options.port, nodes=1)
        settings = {"SLIPRING__HTTP__ACCESS_KEYS_FILE": str(keys), "SLIPRING__CLUSTER__INSECURE": "true"}
        with playground(single, work / "one", **settings):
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


def train_filters(cluster: Playground) -> None:
    """Reads ranges with filters and projections, which the load generator lacks."""
    print("training on filters and projections", flush=True)
    index = {
        "IndexName": "by-place",
        "KeySchema": [{"AttributeName": "place", "KeyType": "HASH"}],
        "Projection": {"ProjectionType": "ALL"},
    }
    Client(cluster.port).create("readings", {"sensor": "S", "taken": "N", "place": "S"}, GlobalSecondaryIndexes=[index])
    write_readings(Client(cluster.port))
    for expression, selection in itertools.product(FILTERS, SELECTIONS):
        port = cluster.port + random.randrange(cluster.nodes)
        client = Client(port)
        scan_readings(client, expression, selection)
        query_readings(client, expression, selection)
        query_places(client, expression, selection)
        select_readings(client)
        search_readings(port)


def write_readings(client: Client) -> None:
    puts = [{"PutRequest": {"Item": reading(number)}} for number in range(SENSORS * READINGS)]
    for first in range(0, len(puts), 20):
        left = {"readings": puts[first : first + 20]}
        while left:
            left = client.call("BatchWriteItem", RequestItems=left)["UnprocessedItems"]


def reading(number: int) -> Json:
    taken, sensor = divmod(number, SENSORS)
    return {
        "sensor": {"S": f"sensor-{sensor}"},
        "taken": {"N": str(1_700_000_000 + 60 * taken)},
        "place": {"S": PLACES[number % len(PLACES)]},
        "celsius": {"N": f"{random.uniform(-10, 35):.2f}"},
        "battery": {"N": str(number % 101)},
        "checked": {"BOOL": number % 4 == 0},
        "remark": {"S": random.randbytes(random.randrange(10, 300)).hex()},
        "tags": {"SS": ["raw", f"batch-{number % 23}"]},
        "device": {"M": {"model": {"S": "probe"}, "firmware": {"N": str(number % 17)}}},
    }


def scan_readings(client: Client, expression: str, selection: Json) -> None:
    filtered = {"FilterExpression": expression, "ExpressionAttributeValues": FILTERS[expression]}
    client.read_pages("Scan", TableName="readings", **filtered, **selection, Limit=900)
    matches = client.read_pages("Scan", TableName="readings", **filtered, **selection, ConsistentRead=True)
    items = client.read_pages("Scan", TableName="readings", **selection, ConsistentRead=True)
    if not 0 < matches < items or items != SENSORS * READINGS:
        sys.exit(f"the training has failed: {expression} has matched {matches} of {items} readings")


def query_readings(client: Client, expression: str, selection: Json) -> None:
    for sensor in range(SENSORS):
        values = {":sensor": {"S": f"sensor-{sensor}"}}
        query = {
            "TableName": "readings",
            "KeyConditionExpression": "sensor = :sensor",
            "ScanIndexForward": sensor % 2 == 0,
            "ConsistentRead": sensor % 3 == 0,
            "Limit": random.randrange(200, READINGS),
        }
        client.read_pages("Query", **query, **selection, ExpressionAttributeValues=values)
        values |= FILTERS[expression]
        client.read_pages("Query", **query, **selection, ExpressionAttributeValues=values, FilterExpression=expression)


def query_places(client: Client, expression: str, selection: Json) -> None:
    # A filter may not name the key of the index.
    if "place" in expression:
        return
    for place in PLACES:
        query = {
            "TableName": "readings",
            "IndexName": "by-place",
            "KeyConditionExpression": "place = :place",
            "FilterExpression": expression,
            "ExpressionAttributeValues": {":place": {"S": place}} | FILTERS[expression],
            "Limit": random.randrange(30, 400),
        }
        client.read_pages("Query", **query, **selection)


def select_readings(client: Client) -> None:
    """One statement becomes a query, and the other a scan."""
    statements = {
        "SELECT * FROM readings WHERE sensor = ? AND celsius < 0": {"S": f"sensor-{random.randrange(SENSORS)}"},
        "SELECT taken, celsius FROM readings WHERE battery < ?": {"N": str(random.randrange(1, 10))},
    }
    for statement, parameter in statements.items():
        request = {"Statement": statement, "Parameters": [parameter]}
        page = client.call("ExecuteStatement", "DynamoDB", **request)
        while "NextToken" in page:
            page = client.call("ExecuteStatement", "DynamoDB", **request, NextToken=page["NextToken"])


def search_readings(port: int) -> None:
    """The KV API answers the first search by a scan, and the second from the index."""
    for condition in ['celsius > 33 and contains(tags, "raw")', 'place = "yard" and battery < 15']:
        parameters = {"where": condition, "limit": "150"}
        while True:
            url = f"http://{HOST}:{port}/kv/readings?{urllib.parse.urlencode(parameters)}"
            with urllib.request.urlopen(url, timeout=60) as response:
                page = json.load(response)
            if page["next"] is None:
                break
            parameters["cursor"] = page["next"]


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
