"""The features of the KV API, the Rust client and the console, for feature_costs.py."""

import json
from collections.abc import Iterator
from functools import partial
from random import Random
from urllib.parse import urlencode

from cluster import SingleNode, bench
from feature_parts import (
    INDEX_KEYS,
    ITEMS_PER_KEY,
    NOTE_BYTES,
    Feature,
    Nodes,
    Request,
    create,
    fill,
    requesting,
)

REQUESTS = 1_000


def get(path: str, **parameters: object) -> Request:
    return Request("GET", f"{path}?{urlencode(parameters)}")


def kv_api(nodes: Nodes) -> Iterator[Feature]:
    for node in nodes:
        create(node, "plain")
        create(node, "indexed", has_index=True)
        fill(node, "indexed", INDEX_KEYS * ITEMS_PER_KEY)
    paths = [f"/kv/plain/{at}/0" for at in range(REQUESTS)]
    for size in [NOTE_BYTES, 10 * NOTE_BYTES]:
        body = json.dumps({"note": Random(0).randbytes(size // 2).hex(), "score": 7}).encode()
        yield Feature("PUT", "request", size, requesting([Request("PUT", path, body) for path in paths]))
        yield Feature("GET", "request", size, requesting([Request("GET", path) for path in paths]))
        both = [request for path in paths for request in (Request("DELETE", path), Request("PUT", path, body))]
        yield Feature("DELETE and PUT", "request", size, requesting(both))
    for size in [50, 500]:
        values = [at % INDEX_KEYS for at in range(20_000 // size)]
        ranges = [get(f"/kv/indexed/{value}", limit=size) for value in values]
        yield Feature("GET of a range", "item", size, requesting(ranges, size))
        searches = [get("/kv/indexed", where=f"team = {value}", limit=size) for value in values]
        yield Feature("GET with where, by an index", "item", size, requesting(searches, size))


def rust_client(nodes: Nodes) -> Iterator[Feature]:
    """slipring-bench is the client. It uses the table `kv`, which keeps siblings."""
    for size in [NOTE_BYTES, 10 * NOTE_BYTES]:
        yield Feature("Put of the Rust client", "request", size, partial(native, size, 0))
        yield Feature("Get of the Rust client", "request", size, partial(native, size, 100))


def native(size: int, reads_percent: int, node: SingleNode, _: int) -> int:
    load = ["--requests", 10 * REQUESTS, "--keys", REQUESTS, "--warmup", 0, "--value-bytes", size]
    report = bench(["--connect", node.bridge(0), *load, "--reads", reads_percent], node.programs / "slipring-bench")
    return sum(int(line["requests"]) for line in report["operations"])


def console(nodes: Nodes) -> Iterator[Feature]:
    """The size is the number of items in the table. A page shows only the first ones."""
    for size in [5_000, 50_000]:
        table = f"of-{size}"
        for node in nodes:
            create(node, table, has_index=True)
            fill(node, table, size)
        for name, page in [("overview", ""), ("page of a table", "table"), ("page of items", "items")]:
            pages = [get(f"/console/{page}", table=table)] * 20
            yield Feature(f"the console's {name}", "request", size, requesting(pages))
