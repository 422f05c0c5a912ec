"""boto3, with its default retries, meets each injected fault. The argument is an in-memory node's endpoint."""

import json
import sys
from unittest import TestCase

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from botocore.httpsession import URLLib3Session

ENDPOINT = sys.argv[1]
SECRET = "0123456789abcdef0123"
KEY = {"id": "counter"}
ADD = {"Key": KEY, "UpdateExpression": "ADD n :one", "ExpressionAttributeValues": {":one": 1}}
TRANSACTION = [{"Update": {"TableName": "notes", **ADD}}]

dynamodb = boto3.Session("admin", SECRET, region_name="us-east-1").resource("dynamodb", endpoint_url=ENDPOINT)
client = dynamodb.meta.client
table = dynamodb.create_table(
    TableName="notes",
    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    BillingMode="PAY_PER_REQUEST",
)


def post(fault, access_key):
    request = AWSRequest("POST", f"{ENDPOINT}/testing/faults", data=json.dumps(fault))
    if access_key:
        SigV4Auth(Credentials(access_key, SECRET), "dynamodb", "us-east-1").add_auth(request)
    return URLLib3Session().send(request.prepare())


def inject(kind, **more):
    reply = post({"kind": kind, **more}, "admin")
    assert len(json.loads(reply.text)["pending"]) == 1, "the earlier faults are used up"


def retries(reply):
    return reply["ResponseMetadata"]["RetryAttempts"]


def counter():
    return table.get_item(Key=KEY)["Item"]["n"]


assert post({"kind": "throttle"}, None).status_code == 403
assert post({"kind": "throttle"}, "writer").status_code == 403

# A throttled request has no effect.
inject("throttle", count=3)
assert retries(table.update_item(**ADD)) == 3
assert counter() == 1
inject("throttle", operation="ListTables")
assert retries(client.list_tables()) == 1

# A lost reply applies an update twice, but a transaction only once, because boto3 gives it a token.
inject("drop-reply")
assert retries(table.update_item(**ADD)) == 1
assert counter() == 3
inject("drop-reply")
assert retries(client.transact_write_items(TransactItems=TRANSACTION)) == 1
assert counter() == 4

# boto3 leaves a cancelled transaction to the application.
inject("conflict")
with TestCase().assertRaises(client.exceptions.TransactionCanceledException) as cancelled:
    client.transact_write_items(TransactItems=TRANSACTION)
assert cancelled.exception.response["CancellationReasons"][0]["Code"] == "TransactionConflict"
client.transact_write_items(TransactItems=TRANSACTION)
assert counter() == 5

# A batch returns exactly what it has not done.
items = [{"id": letter} for letter in "abcde"]
puts = [{"PutRequest": {"Item": item}} for item in items]
inject("unprocessed")
assert client.batch_write_item(RequestItems={"notes": puts})["UnprocessedItems"] == {"notes": puts[2:]}
assert client.batch_get_item(RequestItems={"notes": {"Keys": items}})["Responses"] == {"notes": items[:2]}

# The batch writer sends the rest again, until a single item is left and throttled.
inject("unprocessed", count=4)
with table.batch_writer() as writer:
    for item in items:
        writer.put_item(item)
inject("unprocessed")
first = client.batch_get_item(RequestItems={"notes": {"Keys": items}})
assert first["Responses"] == {"notes": items[:2]}
assert client.batch_get_item(RequestItems=first["UnprocessedKeys"])["Responses"] == {"notes": items[2:]}
