"""Follows the stream of the table `counters`, and prints `id old new` for each record until the item `end`.

Usage: consume.py boto3|bloop ENDPOINT
"""

import sys
import time

import bloop
import boto3
import botocore.config

TABLE = "counters"


def client(service, endpoint):
    config = botocore.config.Config(retries={"mode": "standard", "max_attempts": 30})
    keys = {"aws_access_key_id": "any", "aws_secret_access_key": "any"}
    return boto3.client(service, endpoint_url=endpoint, region_name="us-east-1", config=config, **keys)


def with_boto3(endpoint):
    streams = client("dynamodbstreams", endpoint)
    arn = client("dynamodb", endpoint).describe_table(TableName=TABLE)["Table"]["LatestStreamArn"]
    [shard] = streams.describe_stream(StreamArn=arn)["StreamDescription"]["Shards"]
    place = streams.get_shard_iterator(StreamArn=arn, ShardId=shard["ShardId"], ShardIteratorType="TRIM_HORIZON")
    iterator = place["ShardIterator"]
    while True:
        page = streams.get_records(ShardIterator=iterator)
        iterator = page["NextShardIterator"]
        for change in (record["dynamodb"] for record in page["Records"]):
            old = change["OldImage"]["count"]["N"] if "OldImage" in change else 0
            yield change["Keys"]["id"]["S"], old, change["NewImage"]["count"]["N"]
        time.sleep(0.05)


class Counter(bloop.BaseModel):
    class Meta:
        table_name = TABLE
        stream = {"include": {"new", "old"}}  # noqa: RUF012 (bloop adds the ARN to it)

    id = bloop.Column(bloop.String, hash_key=True)
    count = bloop.Column(bloop.Integer)


def with_bloop(endpoint):
    engine = bloop.Engine(dynamodb=client("dynamodb", endpoint), dynamodbstreams=client("dynamodbstreams", endpoint))
    engine.bind(Counter)
    for record in engine.stream(Counter, "trim_horizon"):
        if record is None:
            time.sleep(0.05)
        else:
            yield record["new"].id, record["old"].count if record["old"] else 0, record["new"].count


def main():
    consumer, endpoint = sys.argv[1:]
    for item, old, new in {"boto3": with_boto3, "bloop": with_bloop}[consumer](endpoint):
        print(item, old, new, flush=True)
        if item == "end":
            return


main()
