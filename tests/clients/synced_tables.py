"""Makes, changes and compares the table `orders` for the tests of `slipring-admin sync`.

create ADDRESS SORT  creates it with an index, with a sort key of the type B or S, and with every type of value
write ADDRESS MOVE   puts, deletes and transacts until its standard input ends, with other values for each MOVE
compare ONE OTHER    fails unless both sides have the same items and indexes
"""

import os
import random
import select
import sys
import time
from decimal import Decimal

import boto3
from boto3.dynamodb.types import TypeDeserializer
from botocore.config import Config
from botocore.exceptions import BotoCoreError, ClientError

TABLE = "orders"
KEYS = 300
SEED = int(os.environ.get("SLIPRING_TEST_SEED", "0"))
session = boto3.Session(region_name="us-east-1", aws_access_key_id="a", aws_secret_access_key="b")


def connect(address):
    config = Config(retries={"total_max_attempts": 1}, read_timeout=60)
    return session.client("dynamodb", endpoint_url=f"http://{address}", config=config)


def key(number, sort):
    at = bytes([255, number % 3]) if sort == "B" else f"é{number % 3}"
    return {"id": {"N": str(Decimal(number // 3) / 4)}, "at": {sort: at}}


def item(number, sort):
    binary = random.randbytes(5)
    return key(number, sort) | {
        "group": {"S": f"grüppe {number % 3}"},
        "empty": {"S": ""},
        "exact": {"N": f"0.{random.randrange(10**37, 10**38)}"},
        "binary": {"B": binary},
        "flag": {"BOOL": number % 2 == 0},
        "nothing": {"NULL": True},
        "nested": {"M": {"list": {"L": [{"B": binary}, {"M": {}}, {"BS": [binary]}, {"L": []}]}}},
        "texts": {"SS": ["b", "a", '"\\\n😀']},
        "numbers": {"NS": ["10", "-1.5", "2E+30"]},
        "binaries": {"BS": [binary, b"\0"]},
    }


def create(address, sort):
    random.seed(SEED)
    client = connect(address)
    types = {"id": "N", "at": sort, "group": "S"}
    by_group = [{"AttributeName": "group", "KeyType": "HASH"}]
    client.create_table(
        TableName=TABLE,
        BillingMode="PAY_PER_REQUEST",
        KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}, {"AttributeName": "at", "KeyType": "RANGE"}],
        AttributeDefinitions=[{"AttributeName": name, "AttributeType": kind} for name, kind in types.items()],
        GlobalSecondaryIndexes=[
            {"IndexName": "groups", "KeySchema": by_group, "Projection": {"ProjectionType": "ALL"}}
        ],
    )
    for number in range(KEYS):
        client.put_item(TableName=TABLE, Item=item(number, sort))


def write(address, move):
    random.seed(f"{SEED} {move}")
    client = connect(address)
    attributes = client.describe_table(TableName=TABLE)["Table"]["AttributeDefinitions"]
    sort = next(attribute["AttributeType"] for attribute in attributes if attribute["AttributeName"] == "at")
    while not select.select([sys.stdin], [], [], 0.01)[0]:
        one, other = random.sample(range(KEYS + 50), 2)
        put, delete = {"TableName": TABLE, "Item": item(one, sort)}, {"TableName": TABLE, "Key": key(other, sort)}
        try:
            match random.randrange(8):
                case 0:
                    client.transact_write_items(TransactItems=[{"Put": put}, {"Delete": delete}])
                case 1:
                    client.delete_item(**delete)
                case _:
                    client.put_item(**put)
        except (BotoCoreError, ClientError):
            time.sleep(0.1)


def contents(address):
    client = connect(address)
    pages = client.get_paginator("scan").paginate(TableName=TABLE, ConsistentRead=True)
    items = [TypeDeserializer().deserialize({"M": found}) for page in pages for found in page["Items"]]
    indexes = client.describe_table(TableName=TABLE)["Table"]["GlobalSecondaryIndexes"]
    return {(found["id"], found["at"]): found for found in items}, [index["KeySchema"] for index in indexes]


def compare(one, other):
    (items, indexes), (other_items, other_indexes) = contents(one), contents(other)
    different = [key for key in items.keys() | other_items.keys() if items.get(key) != other_items.get(key)]
    assert not different, [(items.get(key), other_items.get(key)) for key in different[:3]]
    assert len(items) > KEYS / 2
    assert indexes == other_indexes


{"create": create, "write": write, "compare": compare}[sys.argv[1]](*sys.argv[2:])
