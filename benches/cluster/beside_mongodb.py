"""Measures the CPU time of three Slipring nodes and of three MongoDB servers for scans, queries, batches and updates.

The clients are threads of this script, which do not saturate the servers. So only CPU times are compared, and no rates.
"""

import contextlib
import itertools
import random
import statistics
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial

import mongodb
from bulk_items import BATCH_ITEMS, TABLE
from cluster import NODES, ask, cpu_s, slipring
from mongo_client import MongoClient, mongo_client
from report import say
from rounds import Figures, Lines
from turns import Load, in_turns
from work_clients import (
    DEFINITION,
    INDEX,
    INDEX_KEY_ITEMS,
    ITEMS,
    MATCHING_ITEMS,
    SlipringClient,
    counted,
    filtered_value,
    index_key,
    partition_key,
)
from workloads import Options, Target

LOAD_ITEMS = 1_000
LOAD_PATIENCE_S = 30
IDLE_SAMPLES = 5
# A sample covers the work that the servers do once a second.
IDLE_SAMPLE_S = 1
BATCH_GETS = 100
TRANSACTION_ITEMS = 2
# New items are spread over this many numbers, by a step that has no factor in common with it.
NEW_NUMBERS = 10**8
NEW_STEP = 61_803_399
# MongoDB would otherwise spend CPU time on logging each request that takes 100 ms.
SLOW_MS = 100_000

Client = SlipringClient | MongoClient
# It makes one request, or all those of one scan, and returns by how much their CPU time is to be divided.
Work = Callable[[Client], int]


@dataclass
class Side:
    """The servers of one database."""

    name: str
    target: Target
    # Gives the thread with this number its client.
    connect: Callable[[int], AbstractContextManager[Client]]
    # The cores that the servers use without requests.
    idle_cores: float = 0
    # The sum of what each kind of work has returned.
    done: Counter[str] = field(default_factory=Counter)


def measure(options: Options) -> Lines:
    with slipring_side(options) as ours, mongodb_side(options) as theirs:
        sides = [ours, theirs]
        for side in sides:
            fill(side)
        measure_idle_use(sides)
        for name, work in kinds_of_work().items():
            say(f"measuring: {name}")
            loads = [Load(f"{side.name} {name}", side.target, partial(turn, side, name, work)) for side in sides]
            yield from in_turns(loads, options.rounds)
        for side in sides:
            check_writes(side)


# --- the servers ---


@contextlib.contextmanager
def slipring_side(options: Options) -> Iterator[Side]:
    with slipring(options.dir, options.programs) as cluster:
        ports = [cluster.http_port(n) for n in NODES]

        def connect(thread: int) -> AbstractContextManager[Client]:
            client = SlipringClient(ports[thread % len(ports)])
            return contextlib.closing(client)

        def is_served() -> bool:
            return all(ask(port, "Scan", TableName=TABLE, IndexName=INDEX, Limit=1) for port in ports)

        with contextlib.closing(SlipringClient(ports[0])) as client:
            client.call("CreateTable", **DEFINITION)
        cluster.wait_for("all nodes serve the table", is_served)
        yield Side("Slipring", Target(options, cluster, ports, ITEMS), connect)


@contextlib.contextmanager
def mongodb_side(options: Options) -> Iterator[Side]:
    with mongodb.replica_set(options.dir, options.programs) as members, mongo_client() as client:
        mongodb.drop_probes()
        for port in mongodb.PORTS:
            mongodb.ask(port, {"profile": 0, "slowms": SLOW_MS})
        client.create_index()
        target = Target(options, members, mongodb.PORTS, ITEMS)
        yield Side("MongoDB", target, lambda _: contextlib.nullcontext(client))


def fill(side: Side) -> None:
    def load(part: int) -> None:
        first = part * LOAD_ITEMS
        with side.connect(part) as client:
            client.load(range(first, first + LOAD_ITEMS))

    say(f"loading {ITEMS:,} items into {side.name}")
    with ThreadPoolExecutor(side.target.options.connections) as threads:
        list(threads.map(load, range(ITEMS // LOAD_ITEMS)))
    side.target.settle(LOAD_PATIENCE_S)


# --- measuring ---


def measure_idle_use(sides: list[Side]) -> None:
    """Takes the median of some samples, because a checkpoint or a compaction of the load may fall into one."""
    samples: dict[str, list[float]] = {side.name: [] for side in sides}
    for _ in range(IDLE_SAMPLES):
        before_s = {side.name: cpu_s(side.target.pids) for side in sides}
        time.sleep(IDLE_SAMPLE_S)
        for side in sides:
            spent_s = cpu_s(side.target.pids) - before_s[side.name]
            samples[side.name].append(spent_s / IDLE_SAMPLE_S)
    for side in sides:
        side.idle_cores = statistics.median(samples[side.name])


def turn(side: Side, name: str, work: Work, _number: int) -> Figures:
    """Includes the background work that follows the requests, such as that of replicas and indexes."""
    options = side.target.options
    before_s = cpu_s(side.target.pids)
    begun = time.monotonic()

    def keep_working(thread: int) -> int:
        with side.connect(thread) as client:
            count = work(client)
            while time.monotonic() - begun < options.duration:
                count += work(client)
        return count

    with ThreadPoolExecutor(options.connections) as threads:
        done = sum(threads.map(keep_working, range(options.connections)))
    loaded_s = time.monotonic() - begun
    side.target.settle()
    spent_s = cpu_s(side.target.pids) - before_s
    idle_s = side.idle_cores * (time.monotonic() - begun)
    side.done[name] += done
    return {"cpu_us": (spent_s - idle_s) / done * 1e6, "idle_us": idle_s / done * 1e6, "rate": done / loaded_s}


# --- the work ---


def kinds_of_work() -> dict[str, Work]:
    """The reads come first, because they expect exactly the loaded items."""
    return {
        "scan": scan,
        "long query": partial(query, limit=500),
        "short query": partial(query, limit=20),
        "index query": query_index,
        "batch get": get_batch,
        "update": update,
        "transaction": transact,
        "batch put": partial(put_batch, batches=itertools.count()),
    }


def scan(client: Client) -> int:
    wanted = filtered_value(random.randrange(ITEMS))
    found = client.scan(wanted)
    counted(found, MATCHING_ITEMS)
    return ITEMS


def query(client: Client, limit: int) -> int:
    wanted = partition_key(random.randrange(ITEMS))
    found = client.query(wanted, limit)
    return counted(found, limit)


def query_index(client: Client) -> int:
    wanted = index_key(random.randrange(ITEMS))
    found = client.query_index(wanted)
    return counted(found, INDEX_KEY_ITEMS)


def get_batch(client: Client) -> int:
    numbers = random.sample(range(ITEMS), BATCH_GETS)
    found = client.get(numbers)
    return counted(found, BATCH_GETS)


def update(client: Client) -> int:
    client.update(random.randrange(ITEMS))
    return 1


def transact(client: Client) -> int:
    numbers = random.sample(range(ITEMS), TRANSACTION_ITEMS)
    client.transact(numbers)
    return 1


def put_batch(client: Client, batches: Iterator[int]) -> int:
    first = next(batches) * BATCH_ITEMS
    numbers = [ITEMS + serial * NEW_STEP % NEW_NUMBERS for serial in range(first, first + BATCH_ITEMS)]
    client.put(numbers)
    return BATCH_ITEMS


def check_writes(side: Side) -> None:
    """Exits unless each write that was counted has taken effect once."""
    with side.connect(0) as client:
        counters = client.counters()
    items = ITEMS + side.done["batch put"]
    if len(counters) != items:
        sys.exit(f"{side.name} has {len(counters):,} items instead of {items:,}")
    updates = side.done["update"] + TRANSACTION_ITEMS * side.done["transaction"]
    if sum(counters) != updates:
        sys.exit(f"{side.name} has applied {sum(counters):,} updates instead of {updates:,}")
