#!/usr/bin/env python3
"""Measures a vector search on one node beside NumPy's brute force, and what searches do to GetItem.

It needs Linux and NumPy. Everything listens on 127.0.0.1 only.
"""

import argparse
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
from pathlib import Path
from typing import Any

from cluster import BASE_PORT, cpu_s
from rounds import spread
from workloads import Target, node_command, scratch, server

TABLE = "vectors"
TOP_K = 10
BATCH_ITEMS = 25
SEARCHES_PER_ROUND = 10
GETS_PER_SECOND = 2_000
# Elements are drawn from these, because formatting each anew would take most of the run.
ELEMENTS = [f'{{"N":"{random.gauss(0, 0.04):.8f}"}}' for _ in range(10_000)]


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path, help="a folder with the programs")
    parser.add_argument("--vectors", type=int, default=100_000)
    parser.add_argument("--dimensions", type=int, default=768)
    parser.add_argument("--searchers", type=int, default=4, help="clients that search during the gets")
    parser.add_argument("--duration", type=float, default=3, help="seconds per measurement of gets")
    parser.add_argument("--rounds", type=int, default=3)
    parser.set_defaults(warmup=0.5, consistent=False, dir=None, connections=16, attributes=10)
    parser.set_defaults(base_port=BASE_PORT, workers=os.cpu_count(), items=10_000)
    options = parser.parse_args()
    peer = numpy_search(options)
    with scratch(options) as work:
        command = node_command(options, work, vector_cache_bytes=options.vectors * (4 * options.dimensions + 200))
        with server(options, work, command, options.items) as node:
            node.load()
            load(options)
            node.settle(patience_s=60)
            begun = time.perf_counter()
            search(options)
            first_ms = (time.perf_counter() - begun) * 1000
            rounds = [measure(options, node, peer) for _ in range(options.rounds)]
    print(
        f"{options.vectors:,} vectors of {options.dimensions} dimensions\n\n| figure | median | range |\n|---|--:|--:|"
    )
    print(spread("ms of the first search, which fills the cache", [first_ms]))
    for name in rounds[0]:
        print(spread(name, [one[name] for one in rounds]))


def measure(options: argparse.Namespace, node: Target, peer: Callable[[], object]) -> dict[str, float]:
    before_s = cpu_s(node.pids)
    own_ms = median_ms(lambda: search(options))
    cpu_ms = (cpu_s(node.pids) - before_s) * 1000 / SEARCHES_PER_ROUND
    peer_ms = median_ms(peer)
    alone_ms, beside_ms = get_p99_ms(options, node, 0), get_p99_ms(options, node, options.searchers)
    return {
        "ms of a search": own_ms,
        "ms of CPU time for it": cpu_ms,
        "ms of NumPy on one thread": peer_ms,
        "searches per CPU second: Slipring / NumPy": peer_ms / cpu_ms,
        "p99 of GetItem alone, in ms": alone_ms,
        "p99 of GetItem: beside searches / alone": beside_ms / alone_ms,
    }


def median_ms(work: Callable[[], object]) -> float:
    times = []
    for _ in range(SEARCHES_PER_ROUND):
        begun = time.perf_counter()
        work()
        times.append((time.perf_counter() - begun) * 1000)
    return statistics.median(times)


def get_p99_ms(options: argparse.Namespace, node: Target, searchers: int) -> float:
    is_over = threading.Event()

    def keep_searching() -> None:
        while not is_over.is_set():
            search(options)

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


def numpy_search(options: argparse.Namespace) -> Callable[[], object]:
    """Returns a search of a matrix of float32. Its rows have length 1, so their products are the cosines."""
    os.environ["OPENBLAS_NUM_THREADS"] = os.environ["OMP_NUM_THREADS"] = "1"
    numpy = importlib.import_module("numpy")  # It reads those variables now.
    matrix = numpy.random.default_rng().standard_normal((options.vectors, options.dimensions), dtype=numpy.float32)
    matrix /= numpy.linalg.norm(matrix, axis=1, keepdims=True)
    return lambda: numpy.argpartition(matrix @ matrix[0], -TOP_K)[-TOP_K:]


def vector(options: argparse.Namespace) -> str:
    return f"[{','.join(random.choices(ELEMENTS, k=options.dimensions))}]"


def load(options: argparse.Namespace) -> None:
    index = {
        "IndexName": "near",
        "VectorAttribute": {"AttributeName": "v"},
        "Dimensions": options.dimensions,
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
    call("CreateTable", json.dumps(table))

    def write_batch(first: int) -> None:
        ids = range(first, min(first + BATCH_ITEMS, options.vectors))
        items = (f'{{"id":{{"N":"{id}"}},"v":{{"L":{vector(options)}}}}}' for id in ids)
        puts = ",".join(f'{{"PutRequest":{{"Item":{item}}}}}' for item in items)
        while call("BatchWriteItem", f'{{"RequestItems":{{"{TABLE}":[{puts}]}}}}')["UnprocessedItems"]:
            time.sleep(0.1)

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(write_batch, range(0, options.vectors, BATCH_ITEMS)))


def search(options: argparse.Namespace) -> None:
    body = f'{{"TableName":"{TABLE}","IndexName":"near","TopK":{TOP_K},"SearchVector":{vector(options)}}}'
    if len(call("SearchVectors", body)["SearchResults"]) != TOP_K:
        sys.exit("a search has too few results")


def call(operation: str, body: str) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", BASE_PORT)
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    connection.request("POST", "/", body.encode(), headers)
    response = connection.getresponse()
    reply = json.load(response)
    connection.close()
    if response.status != http.HTTPStatus.OK:
        sys.exit(f"{operation}: {reply}")
    return reply


if __name__ == "__main__":
    main()
