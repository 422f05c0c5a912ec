"""Measures a vector search on one node beside NumPy's brute force, and what searches do to GetItem."""

import http.client
import importlib
import json
import os
import random
import statistics
import sys
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from cluster import cpu_s
from rounds import Lines
from workloads import Options, Target, node_command, scratch, server

TABLE = "vectors"
VECTORS = 100_000
DIMENSIONS = 768
TOP_K = 10
BATCH_ITEMS = 25
SEARCHES_PER_ROUND = 10
SEARCHERS = 4
GETS_PER_SECOND = 2_000
# Elements are drawn from these, because formatting each anew would take most of the run.
ELEMENTS = [f'{{"N":"{random.gauss(0, 0.04):.8f}"}}' for _ in range(10_000)]


def measure(options: Options) -> Lines:
    peer = numpy_search()
    with scratch(options) as work:
        command = node_command(options, work, vector_cache_bytes=VECTORS * (4 * DIMENSIONS + 200))
        with server(options, work, command, options.items) as node:
            node.load()
            load(options.base_port)
            node.settle(patience_s=60)
            search(options.base_port)  # This fills the cache.
            for _ in range(options.rounds):
                before_s = cpu_s(node.pids)
                wall_ms = median_ms(lambda: search(options.base_port))
                cpu_ms = (cpu_s(node.pids) - before_s) * 1000 / SEARCHES_PER_ROUND
                yield "search", {"wall_ms": wall_ms, "cpu_ms": cpu_ms}
                yield "NumPy", {"cpu_ms": median_ms(peer)}
                yield "gets alone", {"p99_ms": get_p99_ms(node, 0)}
                yield "gets beside searches", {"p99_ms": get_p99_ms(node, SEARCHERS)}


def median_ms(work: Callable[[], object]) -> float:
    times = []
    for _ in range(SEARCHES_PER_ROUND):
        begun = time.perf_counter()
        work()
        times.append((time.perf_counter() - begun) * 1000)
    return statistics.median(times)


def get_p99_ms(node: Target, searchers: int) -> float:
    is_over = threading.Event()

    def keep_searching() -> None:
        while not is_over.is_set():
            search(node.ports[0])

    with ThreadPoolExecutor(max(searchers, 1)) as pool:
        searching = [pool.submit(keep_searching) for _ in range(searchers)]
        try:
            figures = node.workload("get", "--rate", GETS_PER_SECOND)
        finally:
            is_over.set()
    for searcher in searching:
        searcher.result()
    if figures["failed"]:
        sys.exit("some gets have failed")
    return figures["get_p99_ms"]


def numpy_search() -> Callable[[], object]:
    """Returns a search of a matrix of float32. Its rows have length 1, so their products are the cosines."""
    os.environ["OPENBLAS_NUM_THREADS"] = os.environ["OMP_NUM_THREADS"] = "1"
    numpy = importlib.import_module("numpy")  # It reads those variables now.
    matrix = numpy.random.default_rng().standard_normal((VECTORS, DIMENSIONS), dtype=numpy.float32)
    matrix /= numpy.linalg.norm(matrix, axis=1, keepdims=True)
    return lambda: numpy.argpartition(matrix @ matrix[0], -TOP_K)[-TOP_K:]


def vector() -> str:
    return f"[{','.join(random.choices(ELEMENTS, k=DIMENSIONS))}]"


def load(port: int) -> None:
    index = {
        "IndexName": "near",
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": DIMENSIONS,
        "DistanceFunction": "COSINE",
        "Projection": {"ProjectionType": "ALL"},
    }
    table = {
        "TableName": TABLE,
        "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "N"}],
        "VectorIndexes": [index],
    }
    call(port, "CreateTable", json.dumps(table))

    def write_batch(first: int) -> None:
        ids = range(first, min(first + BATCH_ITEMS, VECTORS))
        items = (f'{{"id":{{"N":"{id}"}},"v":{{"L":{vector()}}}}}' for id in ids)
        puts = ",".join(f'{{"PutRequest":{{"Item":{item}}}}}' for item in items)
        while call(port, "BatchWriteItem", f'{{"RequestItems":{{"{TABLE}":[{puts}]}}}}')["UnprocessedItems"]:
            time.sleep(0.1)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write_batch, range(0, VECTORS, BATCH_ITEMS)))


def search(port: int) -> None:
    body = f'{{"TableName":"{TABLE}","IndexName":"near","TopK":{TOP_K},"SearchVector":{vector()}}}'
    if len(call(port, "SearchVectors", body)["SearchResults"]) != TOP_K:
        sys.exit("a search has too few results")


def call(port: int, operation: str, body: str) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", port)
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    connection.request("POST", "/", body.encode(), headers)
    response = connection.getresponse()
    reply = json.load(response)
    connection.close()
    if response.status != http.HTTPStatus.OK:
        sys.exit(f"{operation}: {reply}")
    return reply
