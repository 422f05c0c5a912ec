"""Uses the HTTPS endpoint in the first argument with the access keys `admin` and `reader`."""

import sys

import boto3
from botocore.exceptions import ClientError


def client(key):
    return boto3.client(
        "dynamodb",
        endpoint_url=sys.argv[1],
        region_name="us-east-1",
        aws_access_key_id=key,
        aws_secret_access_key=f"the-secret-of-{key}",
    )


admin, reader = client("admin"), client("reader")
admin.create_table(
    TableName="notes",
    BillingMode="PAY_PER_REQUEST",
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
)
key = {"id": {"S": "large"}}
item = {**key, "text": {"S": "x" * 390_000}}
admin.put_item(TableName="notes", Item=item)
try:
    reader.delete_item(TableName="notes", Key=key)
    sys.exit("the reader has deleted an item")
except ClientError as error:
    assert error.response["Error"]["Code"] == "AccessDeniedException", error
assert reader.get_item(TableName="notes", Key=key, ConsistentRead=True)["Item"] == item
