"""The items of the question `beside-mongodb`, and a client that makes its requests of Slipring.

An item is known by its number. Each read returns what it has found, so that the caller can check it.
"""

import json
import sys
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence, Sized
from typing import Any

from bulk_items import BATCH_ITEMS, HEAD, OVERHEAD_BYTES, PATIENCE_S, RETRY_PAUSE_S, TABLE, Connection, value

Json = dict[str, Any]

ITEMS = 100_000
# This many items share a partition key `p`, an index key `g`, and a value of `n`.
PARTITION_ITEMS = 500
INDEX_KEY_ITEMS = 20
MATCHING_ITEMS = 100
# With its four other attributes, an item has about 250 bytes.
TEXT_BYTES = 220

INDEX = "by-g"
DEFINITION = {
    "TableName": TABLE,
    "BillingMode": "PAY_PER_REQUEST",
    "KeySchema": [{"AttributeName": "p", "KeyType": "HASH"}, {"AttributeName": "s", "KeyType": "RANGE"}],
    "AttributeDefinitions": [{"AttributeName": name, "AttributeType": "S"} for name in ["p", "s", "g"]],
    "GlobalSecondaryIndexes": [
        {
            "IndexName": INDEX,
            "KeySchema": [{"AttributeName": "g", "KeyType": "HASH"}],
            "Projection": {"ProjectionType": "ALL"},
        }
    ],
}


def partition_key(number: int) -> str:
    return f"p{number // PARTITION_ITEMS:06}"


def sort_key(number: int) -> str:
    return f"{number % PARTITION_ITEMS:04}"


def index_key(number: int) -> str:
    """The items of one index key lie in different partitions."""
    return f"g{number * 7_919 % (ITEMS // INDEX_KEY_ITEMS):06}"


def filtered_value(number: int) -> int:
    return number % (ITEMS // MATCHING_ITEMS)


def item(number: int) -> dict[str, str | int]:
    text = value(number, TEXT_BYTES + OVERHEAD_BYTES)
    return {
        "p": partition_key(number),
        "s": sort_key(number),
        "g": index_key(number),
        "n": filtered_value(number),
        "v": text.decode(),
    }


def counted(found: Sized, expected: int) -> int:
    if len(found) != expected:
        sys.exit(f"a read has found {len(found):,} items instead of {expected:,}")
    return expected


def typed(attributes: Mapping[str, str | int]) -> Json:
    return {name: {"N" if isinstance(one, int) else "S": str(one)} for name, one in attributes.items()}


def key(number: int) -> Json:
    return typed({"p": partition_key(number), "s": sort_key(number)})


def addition(number: int) -> Json:
    return {
        "TableName": TABLE,
        "Key": key(number),
        "UpdateExpression": "ADD c :one",
        "ExpressionAttributeValues": typed({":one": 1}),
    }


class SlipringClient:
    """One connection to a node, for one thread."""

    def __init__(self, port: int) -> None:
        self.connection = Connection(port)

    def close(self) -> None:
        self.connection.close()

    def call(self, operation: str, **request: object) -> Json:
        """Repeats a request only if it has met a transaction, as MongoDB's driver does."""
        body = json.dumps(request).encode()
        message = HEAD % (operation.encode(), len(body)) + body
        deadline = time.monotonic() + PATIENCE_S
        while True:
            reply = self.connection.exchange(message)
            head, _, text = reply.partition(b"\r\n\r\n")
            if head.startswith(b"HTTP/1.1 200"):
                answer: Json = json.loads(text)
                return answer
            if b"TransactionConflict" not in text or time.monotonic() > deadline:
                raise RuntimeError(f"{operation} has failed: {text[:500]!r}")
            time.sleep(RETRY_PAUSE_S)

    def scanned(self, table: str = TABLE, **request: object) -> Iterator[Json]:
        while True:
            page = self.call("Scan", TableName=table, **request)
            yield from page["Items"]
            if "LastEvaluatedKey" not in page:
                return
            request["ExclusiveStartKey"] = page["LastEvaluatedKey"]

    def load(self, numbers: Sequence[int]) -> None:
        for first in range(0, len(numbers), BATCH_ITEMS):
            self.put(numbers[first : first + BATCH_ITEMS])

    def scan(self, n: int) -> list[Json]:
        found = self.scanned(FilterExpression="n = :n", ExpressionAttributeValues=typed({":n": n}))
        return list(found)

    def query(self, p: str, limit: int) -> list[Json]:
        return self.queried("p", p, Limit=limit)

    def query_index(self, g: str) -> list[Json]:
        return self.queried("g", g, IndexName=INDEX)

    def queried(self, attribute: str, wanted: str, **more: object) -> list[Json]:
        condition = f"{attribute} = :wanted"
        values = typed({":wanted": wanted})
        page = self.call(
            "Query", TableName=TABLE, KeyConditionExpression=condition, ExpressionAttributeValues=values, **more
        )
        return list(page["Items"])

    def get(self, numbers: Sequence[int]) -> list[Json]:
        found = []
        left = {TABLE: {"Keys": [key(number) for number in numbers]}}
        while left:
            reply = self.call("BatchGetItem", RequestItems=left)
            found += reply["Responses"].get(TABLE, [])
            left = reply["UnprocessedKeys"]
        return found

    def update(self, number: int) -> None:
        self.call("UpdateItem", **addition(number), ReturnValues="ALL_NEW")

    def transact(self, numbers: Sequence[int]) -> None:
        updates = [{"Update": addition(number)} for number in numbers]
        self.call("TransactWriteItems", TransactItems=updates, ClientRequestToken=str(uuid.uuid4()))

    def put(self, numbers: Sequence[int]) -> None:
        left = {TABLE: [{"PutRequest": {"Item": typed(item(number))}} for number in numbers]}
        while left:
            reply = self.call("BatchWriteItem", RequestItems=left)
            left = reply["UnprocessedItems"]

    def counters(self) -> list[int]:
        """Returns for each item how often it has been updated."""
        items = self.scanned(ProjectionExpression="c", ConsistentRead=True)
        return [int(one["c"]["N"]) if one else 0 for one in items]
