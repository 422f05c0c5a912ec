"""Singer's tap-dynamodb, which reads only closed shards, copies each change once and in order.

AWS_ENDPOINT_URL names the node.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections import Counter
from pathlib import Path

import boto3

ENDPOINT = os.environ["AWS_ENDPOINT_URL"]
TAP = Path(sys.executable).with_name("tap-dynamodb")
# The tap knows only http://localhost:8000. With the node as its proxy, it connects to the node instead.
TAP_ENV = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
TAP_ENV["http_proxy"] = ENDPOINT
CONFIG = {"use_local_dynamo": True, "region_name": "us-east-1", "account_id": "0", "external_id": "-", "role_name": "-"}

client = boto3.client("dynamodb", endpoint_url=ENDPOINT, region_name="us-east-1")
table = "tapped"


def tap(*flags, **files):
    with tempfile.TemporaryDirectory() as folder:
        command = [TAP, *flags]
        for name, content in dict(files, config=CONFIG).items():
            path = Path(folder, name)
            path.write_text(json.dumps(content))
            command += [f"--{name}", path]
        done = subprocess.run(command, env=TAP_ENV, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def sync(state):
    """Returns the changes as (id, version or "deleted"), and the next state."""
    messages = [json.loads(line) for line in tap(catalog=catalog, state=state).splitlines()]
    records = [m["record"] for m in messages if m["type"] == "RECORD"]
    changes = [(r["id"], "deleted" if "_sdc_deleted_at" in r else r["v"]) for r in records]
    return changes, [m["value"] for m in messages if m["type"] == "STATE"][-1]


client.create_table(
    TableName=table,
    KeySchema=[{"AttributeName": "id", "KeyType": "HASH"}],
    AttributeDefinitions=[{"AttributeName": "id", "AttributeType": "S"}],
    BillingMode="PAY_PER_REQUEST",
    StreamSpecification={"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
)
client.get_waiter("table_exists").wait(TableName=table, WaiterConfig={"Delay": 1})

[stream] = [s for s in json.loads(tap("--discover"))["streams"] if s["tap_stream_id"] == table]
[root] = [m["metadata"] for m in stream["metadata"] if not m["breadcrumb"]]
root.update({"selected": True, "replication-method": "LOG_BASED"})
catalog = {"streams": [stream]}
# The table starts empty: an earlier item could come twice, from the scan and from a shard still open.
arrived, state = sync({})
assert arrived == [], arrived

made = []
for n in range(10):
    client.put_item(TableName=table, Item={"id": {"S": f"k{n}"}, "v": {"N": "1"}})
    made.append((f"k{n}", 1))
for n in range(6):
    client.update_item(
        TableName=table,
        Key={"id": {"S": f"k{n}"}},
        UpdateExpression="SET v = :v",
        ExpressionAttributeValues={":v": {"N": "2"}},
    )
    made.append((f"k{n}", 2))
for n in range(4, 8):
    client.delete_item(TableName=table, Key={"id": {"S": f"k{n}"}})
    made.append((f"k{n}", "deleted"))

deadline = time.monotonic() + 90
while not set(made) <= set(arrived) and time.monotonic() < deadline:
    time.sleep(1)
    changes, state = sync(state)
    arrived += changes
arrived += sync(state)[0]  # One more sync must repeat nothing.

assert Counter(arrived) == Counter(made), f"{len(arrived)} of {len(made)} changes: {arrived}; state {state}"
assert sorted(arrived, key=lambda c: c[0]) == sorted(made, key=lambda c: c[0]), f"out of order: {arrived}"
