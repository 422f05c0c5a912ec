"""Measures the CPU time of each kind of request on 3, 12 and 24 nodes, and what an idle node uses.

The clients are threads of this script, because a connection of `slipring-bench` stays with one node. With a few
requests in flight, it would leave most nodes without clients.
"""

import contextlib
import json
import random
import statistics
import sys
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import NamedTuple

from bulk_items import BATCH_ITEMS, OVERHEAD_BYTES, TABLE, Connection, value
from cluster import BASE_PORT, Cluster, ask, cpu_s
from report import say
from rounds import Figures, Lines
from work_clients import DEFINITION, INDEX, TEXT_BYTES, Json, SlipringClient, counted, typed
from workloads import STREAM, Options, scratch

SIZES = [3, 12, 24]
PARTITIONS = 256
MANY_PARTITIONS = 4096
# The cluster with many partitions runs beside another one.
SECOND_BASE_PORT = BASE_PORT + 100

IN_FLIGHT = 4
WARMUP_S = 1
LOAD_S = 2
TURNS = 5
TURN_S = 0.5
# `workloads.settle` waits for less than a fifth of a core, which many idle nodes can exceed.
SETTLE_S = 3
# Each node probes each of its links once in this time.
IDLE_S = 10

ITEMS = 10_000
# This many items share a partition key `p`, and as many share an index key `g`.
QUERY_ITEMS = 20
QUERY_KEYS = ITEMS // QUERY_ITEMS
SCAN_ITEMS = 100
TRANSACTION_ITEMS = 2
VERSIONS = 1_000_000


class Table(NamedTuple):
    name: str
    # What CreateTable gets beside the name.
    definition: Json
    # The numbers of its items.
    numbers: range


def in_own_partition_keys(items: int) -> range:
    return range(0, items * QUERY_ITEMS, QUERY_ITEMS)


WITHOUT_INDEX = {
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": DEFINITION["KeySchema"],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ["p", "s"]],
}
READ = Table(TABLE, DEFINITION, range(ITEMS))
SMALL = Table("small", WITHOUT_INDEX, in_own_partition_keys(10))
PLAIN = Table("plain", WITHOUT_INDEX, in_own_partition_keys(2_000))
STREAMED = Table("streamed", {**WITHOUT_INDEX, "StreamSpecification": STREAM}, PLAIN.numbers)

# It makes one request, or all those of one scan.
Work = Callable[[SlipringClient], None]


class LargeCluster(Cluster):
    """The HTTP ports of its nodes follow the ports of all bridges."""

    base_port: int

    def http_port(self, n: int) -> int:
        return self.base_port + max(SIZES) + n


@dataclass
class Nodes:
    """A running cluster, and its clients."""

    cluster: LargeCluster
    # Each thread has a client for each node.
    clients: list[list[SlipringClient]]
    # The cores that all nodes use without requests.
    idle_cores: float = 0

    def cpu_s(self) -> float:
        return cpu_s(process.pid for process in self.cluster.running.values())


def measure(options: Options) -> Lines:
    yield from compare_partitions(options)
    for size in SIZES:
        for line, figures in measure_size(options, size):
            yield f"{size} nodes {line}", figures


def measure_size(options: Options, size: int) -> Lines:
    with running(options, size, PARTITIONS) as nodes:
        for table in [STREAMED, PLAIN, SMALL, READ]:
            create(nodes.cluster, table)
            fill(nodes.cluster, table)
        prepare_transactions(nodes.cluster)
        time.sleep(SETTLE_S)
        sent_before = loopback_bytes()
        measure_idle_use([nodes], IDLE_S)
        sent = loopback_bytes() - sent_before
        yield "idle", {"cpu_percent": 100 * nodes.idle_cores / size, "bytes_per_s": sent / IDLE_S / size}
        for name, work in kinds_of_work().items():
            say(f"measuring on {size} nodes: {name}")
            keep_working(nodes, work, WARMUP_S)
            yield name, cost(nodes, work, LOAD_S)


def compare_partitions(options: Options) -> Lines:
    """Scans the small table of two clusters in turns, so that both meet nearly the same machine."""
    with (
        running(options, 3, PARTITIONS) as few,
        running(options, 3, MANY_PARTITIONS, SECOND_BASE_PORT) as many,
    ):
        clusters = {PARTITIONS: few, MANY_PARTITIONS: many}
        for nodes in clusters.values():
            create(nodes.cluster, SMALL)
            fill(nodes.cluster, SMALL)
        time.sleep(SETTLE_S)
        measure_idle_use([few, many], SETTLE_S)
        for nodes in clusters.values():
            keep_working(nodes, scan_small_table, WARMUP_S)
        costs_us: dict[int, list[float]] = {partitions: [] for partitions in clusters}
        for _ in range(TURNS):
            for partitions, nodes in clusters.items():
                figures = cost(nodes, scan_small_table, TURN_S)
                costs_us[partitions].append(figures["cpu_us"])
    for partitions, turns in costs_us.items():
        yield f"{partitions} partitions", {"cpu_us": statistics.median(turns)}


# --- the nodes and their tables ---


@contextlib.contextmanager
def running(options: Options, size: int, partitions: int, base_port: int = BASE_PORT) -> Iterator[Nodes]:
    say(f"starting {size} nodes with {partitions:,} partitions")
    with contextlib.ExitStack() as stack:
        work = stack.enter_context(scratch(options))
        cluster = LargeCluster(work, options.programs, base_port, RING__PARTITIONS=str(partitions))
        stack.enter_context(cluster)
        cluster.found(size)

        def connect(port: int) -> SlipringClient:
            client = SlipringClient(port)
            stack.callback(client.close)
            return client

        clients = [list(map(connect, cluster.http_ports)) for _ in range(options.connections)]
        yield Nodes(cluster, clients)


def create(cluster: LargeCluster, table: Table) -> None:
    ports = cluster.http_ports
    definition = {**table.definition, "TableName": table.name}
    index = {"IndexName": INDEX} if "GlobalSecondaryIndexes" in definition else {}

    def exists() -> bool:
        # A request that has failed may have created the table nevertheless.
        ask(ports[0], "CreateTable", **definition)
        return bool(ask(ports[0], "DescribeTable", TableName=table.name))

    def is_served() -> bool:
        return all(ask(port, "Scan", TableName=table.name, Limit=1, **index) for port in ports)

    cluster.wait_for(f"the table {table.name} exists", exists)
    cluster.wait_for(f"all nodes serve the table {table.name}", is_served)
    cluster.wait_for("no node is sidelined", lambda: cluster.sum("nodes_sidelined") == 0)


def fill(cluster: LargeCluster, table: Table) -> None:
    def put_batch(first: int) -> None:
        numbers = table.numbers[first : first + BATCH_ITEMS]
        puts = [{"PutRequest": {"Item": new_item(number)}} for number in numbers]
        port = random.choice(cluster.http_ports)
        insist(port, "BatchWriteItem", RequestItems={table.name: puts})

    starts = range(0, len(table.numbers), BATCH_ITEMS)
    with ThreadPoolExecutor(IN_FLIGHT) as threads:
        list(threads.map(put_batch, starts))


def prepare_transactions(cluster: LargeCluster) -> None:
    """The first transaction creates a hidden table, which every node must then learn of."""
    for port in cluster.http_ports:
        insist(port, "TransactWriteItems", **transaction())


def insist(port: int, operation: str, **request: object) -> None:
    """Repeats a request until it succeeds, because a cluster that has just been founded can refuse some."""
    body = json.dumps(request)
    with contextlib.closing(Connection(port)) as connection:
        connection.send(operation.encode(), body.encode())


# --- measuring ---


def measure_idle_use(clusters: Sequence[Nodes], duration_s: float) -> None:
    before = [nodes.cpu_s() for nodes in clusters]
    time.sleep(duration_s)
    for nodes, before_s in zip(clusters, before, strict=True):
        spent_s = nodes.cpu_s() - before_s
        nodes.idle_cores = spent_s / duration_s


def loopback_bytes() -> int:
    """Returns what all programs in this network namespace have sent over the loopback, with the packets' headers."""
    for line in Path("/proc/net/dev").read_text().splitlines():
        device, _, counters = line.partition(":")
        if device.strip() == "lo":
            return int(counters.split()[0])
    sys.exit("/proc/net/dev lacks the loopback")


def cost(nodes: Nodes, work: Work, duration_s: float) -> Figures:
    """Call this right after the same load, whose background work then stands in for what this one leaves behind."""
    before_s = nodes.cpu_s()
    begun = time.monotonic()
    requests = keep_working(nodes, work, duration_s)
    elapsed_s = time.monotonic() - begun
    spent_s = nodes.cpu_s() - before_s
    idle_s = nodes.idle_cores * elapsed_s
    if spent_s <= idle_s:
        sys.exit("the nodes have used less CPU time under load than idle")
    return {
        "cpu_us": (spent_s - idle_s) / requests * 1e6,
        "idle_us": idle_s / requests * 1e6,
        "rate": requests / elapsed_s,
    }


def keep_working(nodes: Nodes, work: Work, duration_s: float) -> int:
    """Sends each request to a random node, and returns their number."""
    deadline = time.monotonic() + duration_s

    def run(clients: list[SlipringClient]) -> int:
        requests = 0
        while time.monotonic() < deadline:
            work(random.choice(clients))
            requests += 1
        return requests

    with ThreadPoolExecutor(len(nodes.clients)) as threads:
        return sum(threads.map(run, nodes.clients))


# --- the items ---


def partition_key(number: int) -> str:
    return f"p{number // QUERY_ITEMS:06}"


def index_key(number: int) -> str:
    """The items of one index key have different partition keys."""
    return f"g{number % QUERY_KEYS:06}"


def key(number: int) -> Json:
    return typed({"p": partition_key(number), "s": f"{number % QUERY_ITEMS:04}"})


def new_item(number: int) -> Json:
    """Has about 250 bytes. The value is random, so that each put changes its item."""
    version = random.randrange(VERSIONS)
    text = value(number, TEXT_BYTES + OVERHEAD_BYTES, version)
    others = typed({"g": index_key(number), "v": text.decode()})
    return key(number) | others


# --- the work ---


def kinds_of_work() -> dict[str, Work]:
    """The reads come first and the transactions last, because of the background work that writes leave behind."""
    return {
        "get": partial(get, is_consistent=False),
        "consistent get": partial(get, is_consistent=True),
        "query": query,
        "scan": scan,
        "small scan": scan_small_table,
        "index query": query_index,
        "put": partial(put, table=PLAIN),
        "streamed put": partial(put, table=STREAMED),
        "transaction": transact,
    }


def get(client: SlipringClient, is_consistent: bool) -> None:
    number = random.choice(READ.numbers)
    reply = client.call("GetItem", TableName=READ.name, Key=key(number), ConsistentRead=is_consistent)
    if "Item" not in reply:
        sys.exit("a get has found no item")


def query(client: SlipringClient) -> None:
    number = random.choice(READ.numbers)
    found = client.query(partition_key(number), QUERY_ITEMS)
    counted(found, QUERY_ITEMS)


def scan(client: SlipringClient) -> None:
    number = random.choice(READ.numbers)
    page = client.call("Scan", TableName=READ.name, Limit=SCAN_ITEMS, ExclusiveStartKey=key(number))
    # One scan in a hundred reaches the end of the table.
    if "LastEvaluatedKey" in page:
        counted(page["Items"], SCAN_ITEMS)


def scan_small_table(client: SlipringClient) -> None:
    found = list(client.scanned(SMALL.name))
    counted(found, len(SMALL.numbers))


def query_index(client: SlipringClient) -> None:
    number = random.choice(READ.numbers)
    found = client.query_index(index_key(number))
    counted(found, QUERY_ITEMS)


def put(client: SlipringClient, table: Table) -> None:
    number = random.choice(table.numbers)
    client.call("PutItem", TableName=table.name, Item=new_item(number))


def transact(client: SlipringClient) -> None:
    client.call("TransactWriteItems", **transaction())


def transaction() -> Json:
    numbers = random.sample(PLAIN.numbers, TRANSACTION_ITEMS)
    puts = [{"Put": {"TableName": PLAIN.name, "Item": new_item(number)}} for number in numbers]
    return {"TransactItems": puts, "ClientRequestToken": str(uuid.uuid4())}
