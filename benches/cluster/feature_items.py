"""The features of the DynamoDB API that read and write items, for feature_costs.py."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial
from random import Random
from typing import NamedTuple

from cluster import SingleNode
from feature_parts import (
    INDEX_KEYS,
    ITEMS_PER_KEY,
    NOTE_BYTES,
    STREAM,
    Feature,
    Json,
    Nodes,
    Work,
    call,
    create,
    fill,
    item,
    key,
    number,
    put,
    request_of,
    requesting,
    sending,
)

# --- wide items ---


class Shape(NamedTuple):
    """The attributes that make an item wide, and the path of a number among them."""

    size: int
    attributes: Callable[[int], Json]
    path: str
    growth: tuple[str, Json] | None = None


def line(at: int) -> Json:
    return {"M": {"amount": number(at), "label": {"S": "some text"}}}


APPEND = ("SET things = list_append(things, :v)", {"L": [line(0)]})
SHAPES = {
    "a text": Shape(30_000, lambda size: {"note": {"S": Random(0).randbytes(size // 2).hex()}}, "score"),
    "a list of maps": Shape(500, lambda size: {"things": {"L": list(map(line, range(size)))}}, "visits", APPEND),
    "a map of maps": Shape(
        500, lambda size: {"things": {"M": {f"k{at}": line(at) for at in range(size)}}}, "things.k77.amount"
    ),
    "a set": Shape(
        1_000,
        lambda size: {"things": {"SS": [f"member{at}" for at in range(size)]}},
        "visits",
        ("ADD things :v", {"SS": ["member"]}),
    ),
    "attributes": Shape(100, lambda size: {f"name{at}": number(at) for at in range(size)}, "name77"),
}


def wide_items(nodes: Nodes) -> Iterator[Feature]:
    for node in nodes:
        create(node, "wide")
    for name, shape in SHAPES.items():
        for size, count in [(shape.size, 160), (10 * shape.size, 40)]:
            keys: list[Json] = [{"TableName": "wide", "Key": key(at % 8 * ITEMS_PER_KEY)} for at in range(count)]
            attributes = shape.attributes(size)
            puts = [put("wide", key(at % 8 * ITEMS_PER_KEY) | attributes, at) for at in range(count)]
            works = {
                "PutItem": sending("PutItem", puts),
                "UpdateItem of a number": updating(keys, f"ADD {shape.path} :v", number(1)),
                "GetItem": sending("GetItem", keys),
                "GetItem of a number": sending("GetItem", [one | {"ProjectionExpression": shape.path} for one in keys]),
            }
            if shape.growth:
                works["UpdateItem that adds an element"] = updating(keys, *shape.growth)
            for request, work in works.items():
                yield Feature(f"{request}, {name}", "request", size, work)


def updating(keys: Sequence[Json], expression: str, value: Json) -> Work:
    update = {"UpdateExpression": expression, "ExpressionAttributeValues": {":v": value}}
    return sending("UpdateItem", [one | update for one in keys])


# --- small items ---


def small_items(nodes: Nodes) -> Iterator[Feature]:
    """The size is that of an item's text."""
    for node in nodes:
        create(node, "plain")
        create(node, "indexed", has_index=True)
        create(node, "streamed", StreamSpecification=STREAM)
    picked = Random(0).sample(range(10_000), 1_000)
    keys = [{"TableName": "plain", "Key": key(at)} for at in picked]
    for size in [NOTE_BYTES, 10 * NOTE_BYTES]:
        for node in nodes:
            fill(node, "plain", 10_000, partial(item, note_bytes=size))
        # Each item is put twice, because an unchanged one has no record in a stream.
        versions = [(item(at, size), turn) for turn in (0, 1) for at in picked[:500]]
        exists = {"ConditionExpression": "attribute_exists(n)"}
        works = {
            "GetItem": sending("GetItem", keys),
            "SELECT of a key": running("SELECT * FROM plain", picked),
            "UpdateItem": updating(keys, "SET score = score + :v", number(1)),
            "UPDATE": running("UPDATE plain SET score = score + 1", picked),
            "PutItem with a condition": sending("PutItem", [put("plain", *one) | exists for one in versions]),
        }
        for table in ["plain", "indexed", "streamed"]:
            works[f"PutItem, {table}"] = sending("PutItem", [put(table, *one) for one in versions])
        pairs = [(put("plain", item(at, size), 0), one) for at, one in zip(picked[:500], keys, strict=False)]
        both = [
            request for one, other in pairs for request in (request_of("DeleteItem", other), request_of("PutItem", one))
        ]
        works["DeleteItem and PutItem"] = requesting(both)
        for name, work in works.items():
            yield Feature(name, "request", size, work)


def running(statement: str, picked: Sequence[int]) -> Work:
    return sending("ExecuteStatement", [by_key(statement, at) for at in picked])


def by_key(statement: str, at: int) -> Json:
    return {"Statement": f'{statement} WHERE "owner" = ? AND n = ?', "Parameters": list(key(at).values())}


# --- batches and transactions ---


def batches(nodes: Nodes) -> Iterator[Feature]:
    """The size is the number of items in a request."""
    for node in nodes:
        create(node, "plain")
        fill(node, "plain", 10_000)
    picked = Random(0).sample(range(10_000), 1_000)
    for operation, sizes, body in BATCHES:
        for size in sizes:
            groups = [picked[first : first + size] for first in range(0, len(picked), size)]
            yield Feature(operation, "item", size, sending(operation, list(map(body, groups)), size))


def actions(action: str, member: str, group: Sequence[int]) -> Json:
    return {"TransactItems": [{action: {"TableName": "plain", member: key(at)}} for at in group]}


def statements(member: str, statement: str, group: Sequence[int]) -> Json:
    return {member: [by_key(statement, at) for at in group]}


BATCHES: list[tuple[str, list[int], Callable[[Sequence[int]], Json]]] = [
    ("BatchGetItem", [10, 100], lambda group: {"RequestItems": {"plain": {"Keys": list(map(key, group))}}}),
    ("BatchExecuteStatement", [2, 20], partial(statements, "Statements", "SELECT * FROM plain")),
    ("TransactGetItems", [10, 100], partial(actions, "Get", "Key")),
    ("ExecuteTransaction", [10, 100], partial(statements, "TransactStatements", "UPDATE plain SET score = 1")),
    ("TransactWriteItems", [10, 100], partial(actions, "Put", "Item")),
]


# --- queries ---


def queries(nodes: Nodes) -> Iterator[Feature]:
    count = INDEX_KEYS * ITEMS_PER_KEY
    for node in nodes:
        create(node, "indexed", has_index=True)
        fill(node, "indexed", count)
    for size in [50, 500]:
        values = [number(at % INDEX_KEYS) for at in range(40_000 // size)]
        for name, attribute, more in [
            ("Query", "owner", {}),
            ("Query with a projection", "owner", {"ProjectionExpression": "score"}),
            ("Query of an index", "team", {"IndexName": "by-team"}),
            ("Query that counts an index", "team", {"IndexName": "by-team", "Select": "COUNT"}),
        ]:
            query = {"TableName": "indexed", "KeyConditionExpression": "#k = :v", "Limit": size, **more}
            query["ExpressionAttributeNames"] = {"#k": attribute}
            bodies = [query | {"ExpressionAttributeValues": {":v": value}} for value in values]
            yield Feature(name, "item", size, sending("Query", bodies, size))
        select = {"Statement": 'SELECT * FROM indexed WHERE "owner" = ?', "Limit": size}
        bodies = [select | {"Parameters": [value]} for value in values]
        yield Feature("SELECT of a partition key", "item", size, sending("ExecuteStatement", bodies, size))


# --- streams ---


def streams(nodes: Nodes) -> Iterator[Feature]:
    for node in nodes:
        create(node, "streamed", StreamSpecification=STREAM)
        fill(node, "streamed", 20_000)
    for size in [100, 1_000]:
        yield Feature("GetRecords", "record", size, partial(get_records, size))


def get_records(size: int, node: SingleNode, turn: int) -> int:
    arn = node.call("DescribeTable", TableName="streamed")["Table"]["LatestStreamArn"]
    shard = call(node, "DescribeStream", StreamArn=arn)["StreamDescription"]["Shards"][0]["ShardId"]
    start = call(node, "GetShardIterator", StreamArn=arn, ShardId=shard, ShardIteratorType="TRIM_HORIZON")
    found = len(call(node, "GetRecords", **start, Limit=size)["Records"])
    return sending("GetRecords", [start | {"Limit": size}] * (20_000 // size), found)(node, turn)


# --- vectors ---

DIMENSIONS = 256
NEAREST = {
    "IndexName": "nearest",
    "VectorAttribute": {"AttributeName": "place"},
    "Dimensions": DIMENSIONS,
    "DistanceFunction": "COSINE",
    "Projection": {"ProjectionType": "ALL"},
}


def vector(seed: int) -> list[Json]:
    random = Random(seed)
    return [{"N": f"{random.uniform(-1, 1):.6f}"} for _ in range(DIMENSIONS)]


def vectors(nodes: Nodes) -> Iterator[Feature]:
    places = [{"place": {"L": vector(seed)}} for seed in range(50)]
    for size in [500, 5_000]:
        table = f"vectors-{size}"
        for node in nodes:
            create(node, table, VectorIndexes=[NEAREST])
        puts = [{"PutRequest": {"Item": key(at) | places[at % len(places)]}} for at in range(size)]
        writes = [{"RequestItems": {table: puts[first : first + 25]}} for first in range(0, size, 25)]
        yield Feature("BatchWriteItem of vectors", "item", size, sending("BatchWriteItem", writes, 25))
        search = {"TableName": table, "IndexName": "nearest", "TopK": 10, "SearchVector": vector(-1)}
        yield Feature("SearchVectors", "vector", size, sending("SearchVectors", [search] * 100, size))
