"""The items of the question `beside-mongodb`, and two clients that make the same requests of Slipring and MongoDB.

An item is known by its number. Each read returns what it has found, so that the caller can check it.
"""

import contextlib
import json
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import mongodb
import pymongo  # type: ignore[import-not-found, unused-ignore]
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


# --- Slipring ---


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

    def scanned(self, **request: object) -> Iterator[Json]:
        while True:
            page = self.call("Scan", TableName=TABLE, **request)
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


# --- MongoDB ---


def document_id(number: int) -> str:
    return f"{partition_key(number)}/{sort_key(number)}"


class MongoClient:
    """A pool of connections to the primary, for all threads. Only the write concern differs from the defaults."""

    def __init__(self, driver: Any) -> None:
        self.driver = driver
        self.items = driver["bench"][TABLE]

    def create_index(self) -> None:
        self.items.create_index("g")

    def load(self, numbers: Sequence[int]) -> None:
        """Inserts, because upserts would take more than a minute."""
        documents = [{"_id": document_id(number), **item(number)} for number in numbers]
        self.items.insert_many(documents)

    def scan(self, n: int) -> list[Json]:
        return list(self.items.find({"n": n}))

    def query(self, p: str, limit: int) -> list[Json]:
        # In ASCII, "0" follows "/".
        ids = {"$gt": f"{p}/", "$lt": f"{p}0"}
        return list(self.items.find({"_id": ids}, limit=limit, batch_size=limit))

    def query_index(self, g: str) -> list[Json]:
        return list(self.items.find({"g": g}))

    def get(self, numbers: Sequence[int]) -> list[Json]:
        ids = [document_id(number) for number in numbers]
        return list(self.items.find({"_id": {"$in": ids}}))

    def update(self, number: int) -> None:
        wanted = {"_id": document_id(number)}
        self.items.find_one_and_update(wanted, {"$inc": {"c": 1}}, return_document=pymongo.ReturnDocument.AFTER)

    def transact(self, numbers: Sequence[int]) -> None:
        def update_all(session: object) -> None:
            for number in numbers:
                self.items.update_one({"_id": document_id(number)}, {"$inc": {"c": 1}}, session=session)

        with self.driver.start_session() as session:
            session.with_transaction(update_all)

    def put(self, numbers: Sequence[int]) -> None:
        upserts = [pymongo.ReplaceOne({"_id": document_id(number)}, item(number), upsert=True) for number in numbers]
        self.items.bulk_write(upserts, ordered=False)

    def counters(self) -> list[int]:
        """Returns for each item how often it has been updated."""
        documents = self.items.find({}, {"_id": False, "c": True})
        return [document.get("c", 0) for document in documents]


@contextlib.contextmanager
def mongo_client() -> Iterator[MongoClient]:
    """Connects to the replica set of `mongodb.replica_set`."""
    primary = f"127.0.0.1:{mongodb.PORTS[0]}"
    timeout_ms = PATIENCE_S * 1000
    with pymongo.MongoClient(primary, w="majority", journal=True, socketTimeoutMS=timeout_ms) as driver:
        yield MongoClient(driver)


Client = SlipringClient | MongoClient
