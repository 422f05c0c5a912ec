"""Ages a cluster, and then restarts, adds and removes a node under a steady load."""

import collections
import contextlib
import http.client
import itertools
import json
import os
import random
import shutil
import statistics
import sys
import threading
import time
import uuid
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, TypeVar

from cluster import Cluster
from relay import HOST, relay
from report import say
from rounds import Figures, Lines
from workloads import Options, scratch

Json = dict[str, Any]
T = TypeVar("T")

ROUND_TRIP_MS = 2
SETTINGS = {"NODE__MEMORY_BYTES": str(4 << 30)}
VALUE_BYTES = 100
BATCH = 25
WRITERS = 48

# The number of items in each table. Two more tables hold only history.
AGED_TABLES = {"large": 1_006_000} | {f"small{number}": 2_000 for number in range(497)}
NEW_TABLES = {"large": 10_000}
DELETES = 100_000
EXPIRIES = 50_000
TRANSACTIONS = 10_000

REQUESTS_PER_S = 200
CONNECTIONS = 256
# A node closes a connection that has been idle for 30 seconds.
IDLE_CONNECTION_S = 20
QUIET_S = 30
DOWN_S = 10

STAYING = [0, 1]
LEAVING = 2
JOINING = 3
# A node gets no more requests this long before it stops, or once this few partitions are left to move.
DRAIN_S = 3
DRAIN_PARTITIONS = 16


class DistantCluster(Cluster):
    """Nodes that reach each other through a relay. Requests go to all running members, as behind a load balancer."""

    def __init__(self, work: Path, options: Options) -> None:
        super().__init__(work, options.programs, options.base_port, **SETTINGS)
        # The idle connections to each node, with the time of their last use. The latest comes last.
        self.idle: dict[int, list[tuple[http.client.HTTPConnection, float]]] = collections.defaultdict(list)
        self.serving = [*STAYING, LEAVING]

    def http_port(self, n: int) -> int:
        return int(self.base_port) + 10 + n

    def relay_port(self, n: int) -> int:
        return int(self.base_port) + 20 + n

    def address(self, n: int) -> str:
        return f"{HOST}:{self.relay_port(n)}"

    def start(self, n: int) -> None:
        founders = json.dumps([self.address(founder) for founder in range(3)])
        self.settings["BRIDGE__ADVERTISE"] = self.address(n)
        self.settings["CLUSTER__FOUNDERS"] = "[]" if n == JOINING else founders
        self.settings["CLUSTER__SEEDS"] = founders if n == JOINING else "[]"
        # The connections to an earlier process are dead.
        self.idle[n].clear()
        super().start(n)

    def take_connection(self, n: int) -> http.client.HTTPConnection:
        """Reuses the latest connection, as the pool of an SDK does."""
        with contextlib.suppress(IndexError):
            link, used = self.idle[n].pop()
            if time.monotonic() - used < IDLE_CONNECTION_S:
                return link
            link.close()
        return http.client.HTTPConnection(HOST, self.http_port(n), timeout=30)

    def call(self, operation: str, request: Json) -> Json:
        """Sends a request once."""
        node = random.choice(self.serving)
        link = self.take_connection(node)
        headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
        link.request("POST", "/", json.dumps(request).encode(), headers)
        response = link.getresponse()
        reply: Json = json.load(response)
        self.idle[node].append((link, time.monotonic()))
        if response.status != 200:
            raise OSError(f"{operation}: {reply}")
        return reply

    def insist(self, operation: str, request: Json) -> Json:
        """Retries a request that only prepares the measurement."""
        for _ in range(30):
            with contextlib.suppress(OSError):
                return self.call(operation, request)
            time.sleep(random.random())
        return self.call(operation, request)

    def create(self, table: str) -> None:
        request = {
            "TableName": table,
            "BillingMode": "PAY_PER_REQUEST",
            "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
            "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        }
        self.call("CreateTable", request)

    def write(self, tables: dict[str, int], request_of: Callable[[int], Json]) -> None:
        def send(batch: tuple[str, int]) -> None:
            table, first = batch
            numbers = range(first, min(first + BATCH, tables[table]))
            left = {table: [request_of(number) for number in numbers]}
            while left:
                left = self.insist("BatchWriteItem", {"RequestItems": left})["UnprocessedItems"]

        for_each(send, [(table, first) for table, items in tables.items() for first in range(0, items, BATCH)])

    def fill(self, tables: dict[str, int], **attributes: Json) -> None:
        for table in tables:
            self.create(table)
        self.write(tables, lambda number: {"PutRequest": {"Item": item(number) | attributes}})

    def count(self, table: str) -> int:
        return int(self.call("DescribeTable", {"TableName": table})["Table"]["ItemCount"])

    def restart(self) -> None:
        self.serving = STAYING
        time.sleep(DRAIN_S)
        self.stop(LEAVING)
        time.sleep(DOWN_S)
        self.start(LEAVING)
        self.send_requests_to(LEAVING)
        time.sleep(QUIET_S)

    def join(self) -> None:
        self.start(JOINING)
        self.begin_move("join", self.address(JOINING))
        self.send_requests_to(JOINING)
        self.wait_for_tasks(lambda tasks: not tasks)

    def leave(self) -> None:
        self.begin_move("leave", f"node-{LEAVING}")
        self.wait_for_tasks(lambda tasks: sum(task["total"] - task["done"] for task in tasks) <= DRAIN_PARTITIONS)
        self.serving = [*STAYING, JOINING]
        self.wait_for_tasks(lambda tasks: not tasks)

    def send_requests_to(self, n: int) -> None:
        self.wait_for("the node is ready", lambda: self.is_healthy(n))
        self.serving = [*self.serving, n]

    def begin_move(self, *change: str) -> None:
        self.wait_for("the change is staged", lambda: self.admin(0, "cluster", *change))
        self.wait_for("the change is committed", lambda: self.admin(0, "cluster", "commit"))

    def wait_for_tasks(self, holds: Callable[[list[Json]], bool]) -> None:
        tasks = None
        while tasks is None or not holds(json.loads(tasks)):
            time.sleep(2)
            tasks = self.admin(0, "tasks", "--json")


def measure(options: Options) -> Lines:
    with scratch(options) as work, running(work, options) as cluster:
        cluster.fill(NEW_TABLES)
        yield "new", under_load(cluster, NEW_TABLES, lambda: time.sleep(QUIET_S))
    with scratch(options) as work:
        prepare(work, options)
        # The syncs of the nodes would otherwise wait for the copies of their directories.
        os.sync()
        with running(work, options) as cluster:
            yield from disturb(cluster)


def disturb(cluster: DistantCluster) -> Lines:
    phases: dict[str, Callable[[], None]] = {
        "aged": lambda: time.sleep(QUIET_S),
        "restart": cluster.restart,
        "join": cluster.join,
        "leave": cluster.leave,
    }
    for name, phase in phases.items():
        figures = under_load(cluster, AGED_TABLES, phase)
        say(f"{name}: {figures}")
        yield name, figures
    if {table: cluster.count(table) for table in AGED_TABLES} != AGED_TABLES:
        sys.exit("the tables no longer have all their items")


@contextlib.contextmanager
def running(work: Path, options: Options) -> Iterator[DistantCluster]:
    cluster = DistantCluster(work, options)
    targets = {cluster.relay_port(n): options.base_port + n for n in range(4)}
    with relay(targets, ROUND_TRIP_MS), cluster:
        cluster.found()
        cluster.wait_for("the nodes are ready", lambda: all(map(cluster.is_healthy, range(3))))
        cluster.wait_for("each node leads its partitions", lambda: cluster.sum("nodes_sidelined") == 0)
        yield cluster


def prepare(work: Path, options: Options) -> None:
    """Leaves the directories of three aged nodes in `work`."""
    if options.aged_data and options.aged_data.exists():
        shutil.copytree(options.aged_data, work, dirs_exist_ok=True)
        return
    with running(work, options) as cluster:
        age(cluster)
        for n in range(3):
            cluster.stop(n)
    if options.aged_data:
        shutil.copytree(work, options.aged_data)


def age(cluster: DistantCluster) -> None:
    def transact(number: int) -> None:
        puts = [{"Put": {"TableName": "large", "Item": item(2 * number + offset)}} for offset in range(2)]
        cluster.insist("TransactWriteItems", {"TransactItems": puts, "ClientRequestToken": str(uuid.uuid4())})

    say("writing the history")
    cluster.fill({"deleted": DELETES})
    cluster.write({"deleted": DELETES}, lambda number: {"DeleteRequest": {"Key": key(number)}})
    cluster.fill({"expired": EXPIRIES}, until={"N": str(int(time.time()))})
    expiry = {"Enabled": True, "AttributeName": "until"}
    cluster.call("UpdateTimeToLive", {"TableName": "expired", "TimeToLiveSpecification": expiry})
    say("writing the items")
    cluster.fill(AGED_TABLES)
    for_each(transact, range(TRANSACTIONS))
    cluster.wait_for("the items have expired", lambda: cluster.count("expired") == 0)


def under_load(cluster: DistantCluster, tables: dict[str, int], phase: Callable[[], None]) -> Figures:
    """Sends gets and puts at a fixed rate. A latency begins when its request was due."""
    latencies_ms: dict[str, list[float]] = {"GetItem": [], "PutItem": []}
    # Only numbers are kept of the other requests, because Python would stall to collect more objects.
    failures: list[Exception] = []
    is_over = threading.Event()
    names = list(tables)
    weights = list(itertools.accumulate(tables.values()))

    def send(due: float) -> None:
        [table] = random.choices(names, cum_weights=weights)
        number = random.randrange(tables[table])
        operation = random.choice(list(latencies_ms))
        if operation == "PutItem":
            cluster.call(operation, {"TableName": table, "Item": item(number)})
        elif "Item" not in cluster.call(operation, {"TableName": table, "Key": key(number), "ConsistentRead": True}):
            raise OSError(f"the item {number} of {table} is missing")
        latencies_ms[operation].append((time.monotonic() - due) * 1_000)

    def try_to_send(due: float) -> None:
        try:
            send(due)
        except Exception as failure:  # noqa: BLE001 - Every kind of failure counts.
            failures.append(failure)

    def keep_sending() -> None:
        due = time.monotonic()
        with ThreadPoolExecutor(CONNECTIONS) as clients:
            while not is_over.wait(due - time.monotonic()):
                clients.submit(try_to_send, due)
                due += 1 / REQUESTS_PER_S

    def suspicions() -> float:
        """Leaves out the stopped node: a running one refutes a suspicion, or returns after it was declared down."""
        metrics = ["refutations_total", "own_renewals_total"]
        return float(sum(cluster.metric(n, metric) for n in [*STAYING, JOINING] for metric in metrics))

    suspected_before = suspicions()
    began = time.monotonic()
    sender = threading.Thread(target=keep_sending)
    sender.start()
    try:
        phase()
    finally:
        is_over.set()
        sender.join()
    for failure in failures[:5]:
        say(str(failure))
    return {
        "seconds": time.monotonic() - began,
        "requests": len(failures) + sum(map(len, latencies_ms.values())),
        "failed": len(failures),
        "suspicions": suspicions() - suspected_before,
        "get_p99_ms": statistics.quantiles(latencies_ms["GetItem"], n=100)[-1],
        "put_p99_ms": statistics.quantiles(latencies_ms["PutItem"], n=100)[-1],
    }


def key(number: int) -> Json:
    return {"id": {"S": str(number)}}


def item(number: int) -> Json:
    return key(number) | {"value": {"S": random.randbytes(VALUE_BYTES // 2).hex()}}


def for_each(work: Callable[[T], None], values: Sequence[T]) -> None:
    with ThreadPoolExecutor(WRITERS) as writers:
        list(writers.map(work, values))
