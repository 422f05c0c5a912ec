"""The work that feature_costs.py measures. Each group prepares its nodes, and then yields its features."""

import json
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from random import Random
from typing import Any, NamedTuple

from cluster import SingleNode

Json = dict[str, Any]
Nodes = Sequence[SingleNode]

ITEMS_PER_KEY = 500
INDEX_KEYS = 41
INDEX = {
    "IndexName": "by-team",
    "KeySchema": [{"AttributeName": "team", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


class Feature(NamedTuple):
    name: str
    unit: str
    size: int
    # It gets the number of the round, and returns how many units it has done.
    work: Callable[[SingleNode, int], int]


def number(value: int) -> Json:
    return {"N": str(value)}


def key(at: int) -> Json:
    return {"owner": number(at // ITEMS_PER_KEY), "n": number(at % ITEMS_PER_KEY)}


def item(at: int) -> Json:
    note = Random(at).randbytes(90).hex()
    return key(at) | {"team": number(at % INDEX_KEYS), "score": number(at), "note": {"S": note}}


def put(table: str, attributes: Json, version: int) -> Json:
    return {"TableName": table, "Item": attributes | {"version": number(version)}}


def create(node: SingleNode, table: str, has_index: bool = False, **more: object) -> None:
    names = ["owner", "n", "team"] if has_index else ["owner", "n"]
    node.call(
        "CreateTable",
        TableName=table,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "owner", "KeyType": "HASH"}, {"AttributeName": "n", "KeyType": "RANGE"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": "N"} for name in names],
        **({"GlobalSecondaryIndexes": [INDEX]} if has_index else {}),
        **more,
    )


def fill(node: SingleNode, table: str, count: int) -> int:
    for first in range(0, count, 25):
        node.put_batch(table, map(item, range(first, min(first + 25, count))))
    return count


def sending(operation: str, bodies: Sequence[Mapping[str, object]], units: int = 1) -> Callable[[SingleNode, int], int]:
    """Returns work that sends these requests. It parses no reply, so that the client leaves the cores to the nodes."""
    headers = {"X-Amz-Target": f"DynamoDB_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    encoded = [json.dumps(body, separators=(",", ":")).encode() for body in bodies]

    def work(node: SingleNode, _: int) -> int:
        node.connection.close()
        for body in encoded:
            node.connection.request("POST", "/", body, headers)
            reply = node.connection.getresponse()
            said = reply.read()
            if reply.status != 200:
                sys.exit(f"{operation}: {said[:500]!r}")
        return units * len(encoded)

    return work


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


def updating(keys: Sequence[Json], expression: str, value: Json) -> Callable[[SingleNode, int], int]:
    update = {"UpdateExpression": expression, "ExpressionAttributeValues": {":v": value}}
    return sending("UpdateItem", [one | update for one in keys])


# --- small items ---


def small_items(nodes: Nodes) -> Iterator[Feature]:
    stream = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
    for node in nodes:
        create(node, "plain")
        create(node, "indexed", has_index=True)
        create(node, "streamed", StreamSpecification=stream)
        fill(node, "plain", 10_000)
    picked = Random(0).sample(range(10_000), 1_000)
    keys = [{"TableName": "plain", "Key": key(at)} for at in picked]
    yield Feature("GetItem", "item", 1, sending("GetItem", keys))
    yield Feature("SELECT of a key", "item", 1, running("SELECT * FROM plain", picked))
    yield Feature("UpdateItem", "item", 1, updating(keys, "SET score = score + :v", number(1)))
    yield Feature("UPDATE", "item", 1, running("UPDATE plain SET score = score + 1", picked))
    for table in ["plain", "indexed", "streamed"]:
        # Each item is put twice, because an unchanged one has no record in a stream.
        puts = [put(table, item(at), turn) for turn in (0, 1) for at in picked[:500]]
        yield Feature(f"PutItem, {table}", "item", 1, sending("PutItem", puts))
    for size in [10, 100]:
        groups = [[key(at) for at in picked[first : first + size]] for first in range(0, len(picked), size)]
        batches = [{"RequestItems": {"plain": {"Keys": group}}} for group in groups]
        yield Feature("BatchGetItem", "item", size, sending("BatchGetItem", batches * 5, size))
        for operation, action, member in [("TransactGetItems", "Get", "Key"), ("TransactWriteItems", "Put", "Item")]:
            actions = [[{action: {"TableName": "plain", member: one}} for one in group] for group in groups]
            transactions = [{"TransactItems": one} for one in actions]
            yield Feature(operation, "item", size, sending(operation, transactions, size))


def running(statement: str, picked: Sequence[int]) -> Callable[[SingleNode, int], int]:
    text = f'{statement} WHERE "owner" = ? AND n = ?'
    return sending("ExecuteStatement", [{"Statement": text, "Parameters": list(key(at).values())} for at in picked])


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


# --- whole tables ---


def whole_tables(nodes: Nodes) -> Iterator[Feature]:
    """The time of slipring-admin itself does not count."""
    for size in [5_000, 50_000]:
        for name, work in TableWork(size).in_order().items():
            yield Feature(name, "item", size, work)


class TableWork(NamedTuple):
    """Each round has a table of its own. A step needs those before it."""

    size: int

    def in_order(self) -> dict[str, Callable[[SingleNode, int], int]]:
        return {
            "BatchWriteItem": self.load,
            "Scan with a filter": self.scan,
            "export": self.admin("export", "{table}", "{file}"),
            "import": self.load_export,
            "backup create": self.admin("backup", "create", "{table}", "--table", "{table}"),
            "backup restore": self.admin("backup", "restore", "{table}", "--table", "{table}={table}-restored"),
            "index create": self.admin("index", "create", "{table}", "by-team", "--key", "team:N"),
        }

    def table(self, turn: int) -> str:
        return f"of-{self.size}-{turn}"

    def load(self, node: SingleNode, turn: int) -> int:
        create(node, self.table(turn))
        return fill(node, self.table(turn), self.size)

    def scan(self, node: SingleNode, turn: int) -> int:
        scan: Json = {"FilterExpression": "score = :v", "ExpressionAttributeValues": {":v": number(7)}}
        scanned = 0
        while scanned < 5 * self.size:
            page = node.call("Scan", TableName=self.table(turn), **scan)
            scanned += page["ScannedCount"]
            scan["ExclusiveStartKey"] = page.get("LastEvaluatedKey")
        return scanned

    def load_export(self, node: SingleNode, turn: int) -> int:
        create(node, f"{self.table(turn)}-imported")
        return self.admin("import", "{table}-imported", "{file}")(node, turn)

    def admin(self, *command: str) -> Callable[[SingleNode, int], int]:
        def work(node: SingleNode, turn: int) -> int:
            table = self.table(turn)
            words = [word.format(table=table, file=node.work / f"{table}.jsonl") for word in command]
            node.run("slipring-admin", "--connect", node.bridge(0), "--json", *words)
            return self.size

        return work


GROUPS: dict[str, Callable[[Nodes], Iterator[Feature]]] = {
    "small-items": small_items,
    "wide-items": wide_items,
    "queries": queries,
    "whole-tables": whole_tables,
}
