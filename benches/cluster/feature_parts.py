"""The items, tables and requests that the features of feature_costs.py are made of."""

import json
import sys
from collections.abc import Callable, Mapping, Sequence
from random import Random
from typing import Any, NamedTuple

from cluster import SingleNode

Json = dict[str, Any]
Nodes = Sequence[SingleNode]
# It gets the number of the round, and returns how many units it has done.
Work = Callable[[SingleNode, int], int]

STREAM_OPERATIONS = {"DescribeStream", "GetShardIterator", "GetRecords"}
ITEMS_PER_KEY = 500
NOTE_BYTES = 180
INDEX_KEYS = 41
STREAM = {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"}
INDEX = {
    "IndexName": "by-team",
    "KeySchema": [{"AttributeName": "team", "KeyType": "HASH"}],
    "Projection": {"ProjectionType": "ALL"},
}


class Feature(NamedTuple):
    name: str
    unit: str
    size: int
    work: Work


class Request(NamedTuple):
    method: str
    path: str
    body: bytes | None = None
    headers: Mapping[str, str] = {}


def number(value: int) -> Json:
    return {"N": str(value)}


def key(at: int) -> Json:
    return {"owner": number(at // ITEMS_PER_KEY), "n": number(at % ITEMS_PER_KEY)}


def item(at: int, note_bytes: int = NOTE_BYTES) -> Json:
    note = Random(at).randbytes(note_bytes // 2).hex()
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


def fill(node: SingleNode, table: str, count: int, make: Callable[[int], Json] = item) -> int:
    for first in range(0, count, 25):
        node.put_batch(table, map(make, range(first, min(first + 25, count))))
    return count


def requesting(requests: Sequence[Request], units: int = 1) -> Work:
    """Returns work that sends these requests. It parses no reply, so that the client leaves the cores to the nodes."""

    def work(node: SingleNode, _: int) -> int:
        node.connection.close()
        for request in requests:
            node.connection.request(*request)
            reply = node.connection.getresponse()
            said = reply.read()
            if reply.status != 200:
                sys.exit(f"{request.method} {request.path} {request.headers}: {said[:500]!r}")
        return units * len(requests)

    return work


def sending(operation: str, bodies: Sequence[Mapping[str, object]], units: int = 1) -> Work:
    """Like `requesting`, for an operation of the DynamoDB API."""
    return requesting([request_of(operation, body) for body in bodies], units)


def request_of(operation: str, body: Mapping[str, object]) -> Request:
    api = "DynamoDBStreams" if operation in STREAM_OPERATIONS else "DynamoDB"
    headers = {"X-Amz-Target": f"{api}_20120810.{operation}", "Content-Type": "application/x-amz-json-1.0"}
    return Request("POST", "/", json.dumps(body, separators=(",", ":")).encode(), headers)


def call(node: SingleNode, operation: str, **body: object) -> Any:
    node.connection.request(*request_of(operation, body))
    return json.loads(node.connection.getresponse().read())


def admin(node: SingleNode, *words: str) -> None:
    """The time of slipring-admin itself does not count."""
    node.connection.close()
    if node.admin(0, *words) is None:
        sys.exit(f"slipring-admin {' '.join(words)} has failed")
