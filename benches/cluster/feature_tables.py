"""The features that work on whole tables, for feature_costs.py."""

import contextlib
import time
from collections.abc import Iterator
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import NamedTuple

from cluster import SingleNode
from feature_parts import (
    STREAM,
    Feature,
    Json,
    Nodes,
    Request,
    Work,
    admin,
    create,
    fill,
    item,
    number,
    requesting,
    sending,
)

TRIGGERS_FILE = "triggers.toml"
# An archive can be restored up to about this long ago.
ARCHIVE_DELAY_S = 2

# --- all items of a table ---


def whole_tables(nodes: Nodes) -> Iterator[Feature]:
    for size in [5_000, 50_000]:
        for name, work in TableWork(size).in_order().items():
            yield Feature(name, "item", size, work)


class TableWork(NamedTuple):
    """Each round has a table of its own. A step needs those before it."""

    size: int

    def in_order(self) -> dict[str, Work]:
        score = {"FilterExpression": "score = :v", "ExpressionAttributeValues": {":v": number(7)}}
        return {
            "BatchWriteItem": self.load,
            "Scan": partial(self.scan, {}),
            "Scan with a filter": partial(self.scan, score),
            "count with a condition": self.admin("count", "{table}", "score = 7"),
            "sql with a condition": self.admin("sql", 'SELECT * FROM "{table}" WHERE score = 7'),
            "export": self.admin("export", "{table}", "{file}"),
            "import": self.load_export,
            "sync run": self.copy,
            "backup create": self.admin("backup", "create", "{table}", "--table", "{table}"),
            "backup restore": self.admin("backup", "restore", "{table}", "--table", "{table}={table}-restored"),
            "archive on and restore": self.restore_archive,
            "index create": self.admin("index", "create", "{table}", "by-team", "--key", "team:N"),
            "Scan that counts an index": partial(self.scan, {"IndexName": "by-team", "Select": "COUNT"}),
            "index verify": self.admin("index", "verify", "{table}", "by-team"),
            "truncate": self.admin("truncate", "{table}", "--confirm", "{table}"),
        }

    def table(self, turn: int) -> str:
        return f"of-{self.size}-{turn}"

    def load(self, node: SingleNode, turn: int) -> int:
        create(node, self.table(turn))
        return fill(node, self.table(turn), self.size)

    def scan(self, request: Json, node: SingleNode, turn: int) -> int:
        scanned, start = 0, None
        while scanned < 3 * self.size:
            page = node.call("Scan", TableName=self.table(turn), ExclusiveStartKey=start, **request)
            scanned += page["ScannedCount"]
            start = page.get("LastEvaluatedKey")
        return scanned

    def load_export(self, node: SingleNode, turn: int) -> int:
        create(node, f"{self.table(turn)}-imported")
        return self.admin("import", "{table}-imported", "{file}")(node, turn)

    def copy(self, node: SingleNode, turn: int) -> int:
        endpoint = f"http://{node.http(0)}"
        ends = ["--source", endpoint, "--target", endpoint, "--table", "{table}={table}-copy"]
        return self.admin("sync", "run", *ends, "--state", "{file}.sync", "--once")(node, turn)

    def restore_archive(self, node: SingleNode, turn: int) -> int:
        table = self.table(turn)
        admin(node, "archive", "on", table, "--days", "1")
        time.sleep(ARCHIVE_DELAY_S)
        now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
        admin(node, "restore", table, "--at", now, "--as", f"{table}-recovered")
        return self.size

    def admin(self, *command: str) -> Work:
        def work(node: SingleNode, turn: int) -> int:
            table = self.table(turn)
            admin(node, *(word.format(table=table, file=node.work / f"{table}.jsonl") for word in command))
            return self.size

        return work


# --- work in the background ---


def expiry(nodes: Nodes) -> Iterator[Feature]:
    for size in [2_000, 20_000]:
        yield Feature("BatchWriteItem and expiry", "item", size, partial(expire, size))


def expire(size: int, node: SingleNode, turn: int) -> int:
    table, ended = f"expiring-{size}-{turn}", {"ends": number(int(time.time()) - 60)}
    create(node, table)
    fill(node, table, size, lambda at: item(at) | ended)
    expired_before = node.metric(0, "items_expired_total")
    node.call("UpdateTimeToLive", TableName=table, TimeToLiveSpecification={"Enabled": True, "AttributeName": "ends"})
    node.wait_for("all items have expired", lambda: node.metric(0, "items_expired_total") >= expired_before + size)
    return size


class Receiver(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_: object) -> None:
        pass


def triggers(nodes: Nodes) -> Iterator[Feature]:
    with contextlib.ExitStack() as stack:
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Receiver))
        stack.callback(server.shutdown)
        Thread(target=server.serve_forever, daemon=True).start()
        definition = f"[one]\ntable = 'streamed'\nurl = 'http://127.0.0.1:{server.server_port}'\nstart = 'oldest'\n"
        for node in nodes:
            create(node, "streamed", StreamSpecification=STREAM)
            (node.work / TRIGGERS_FILE).write_text(definition)
        for size in [2_000, 20_000]:
            yield Feature("BatchWriteItem and a trigger", "item", size, partial(deliver, size))


def deliver(size: int, node: SingleNode, turn: int) -> int:
    expected = node.metric(0, "trigger_delivered_records_total") + size
    fill(node, "streamed", size, lambda at: item(at) | {"version": number(size + turn)})
    node.wait_for("all records arrive", lambda: node.metric(0, "trigger_delivered_records_total") >= expected)
    return size


# --- many tables ---

CHANGED_TABLES = 20


def many_tables(nodes: Nodes) -> Iterator[Feature]:
    """The size is the number of tables."""
    for size, before in [(40, 0), (400, 40)]:
        for node in nodes:
            for at in range(before, size):
                create(node, f"table-{at}")
        works = {
            "CreateTable and DeleteTable": create_and_delete,
            "DescribeTable": sending("DescribeTable", [{"TableName": "table-7"}] * 500),
            "ListTables": sending("ListTables", [{"Limit": 40}] * 500),
            "tables": repeating("tables"),
            "status": repeating("status"),
            "the console's list of tables": requesting([Request("GET", "/console/tables")] * 20),
            "/metrics": requesting([Request("GET", "/metrics")] * 20),
        }
        for name, work in works.items():
            yield Feature(name, "request", size, work)


def create_and_delete(node: SingleNode, _: int) -> int:
    for _ in range(CHANGED_TABLES):
        create(node, "passing")
        node.call("DeleteTable", TableName="passing")
    return CHANGED_TABLES


def repeating(command: str, times: int = 20) -> Work:
    def work(node: SingleNode, _: int) -> int:
        for _ in range(times):
            admin(node, command)
        return times

    return work
