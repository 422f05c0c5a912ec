"""Writes gigabytes of items through the DynamoDB API, and keeps a few clients going beside other work.

`slipring-bench` gives all items the same value, which compresses to nothing. These values do not compress. They are
slices of one random text, and requests are formatted as bytes, so the load costs little CPU time.
"""

import base64
import contextlib
import random
import re
import socket
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import NamedTuple

TABLE = "items"
TEXT = base64.b64encode(random.Random(0).randbytes(24 << 20))
# The bytes of an item beside its value: two attribute names, and the key.
OVERHEAD_BYTES = len("id") + len("v") + 12
BATCH_ITEMS = 25
WRITERS = 16
CLIENTS = 10
# A request that has not succeeded after this time ends the run.
PATIENCE_S = 120
RETRY_PAUSE_S = 0.05

HEAD = (
    b"POST / HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/x-amz-json-1.0\r\n"
    b"X-Amz-Target: DynamoDB_20120810.%b\r\nContent-Length: %d\r\n\r\n"
)
CONTENT_LENGTH = re.compile(rb"content-length: *(\d+)", re.IGNORECASE)


def key(number: int) -> bytes:
    """Keys are distinct, and their order has nothing to do with that of the numbers."""
    return b"%012x" % (number * 0x9E3779B97F4B % 2**48)


def value(number: int, item_bytes: int, version: int = 0) -> bytes:
    start = (number * 1_000_003 + version * 7_919) % (len(TEXT) - item_bytes)
    return TEXT[start : start + item_bytes - OVERHEAD_BYTES]


def item(number: int, item_bytes: int, version: int = 0) -> bytes:
    return b'{"id":{"S":"%b"},"v":{"S":"%b"}}' % (key(number), value(number, item_bytes, version))


def put(number: int, item_bytes: int) -> bytes:
    return b'{"PutRequest":{"Item":%b}}' % item(number, item_bytes)


class Connection:
    """One connection to a node. `http.client` would take more CPU time than all the rest of this module."""

    def __init__(self, port: int) -> None:
        self.port = port
        self.socket: socket.socket | None = None

    def close(self) -> None:
        if self.socket:
            self.socket.close()
        self.socket = None

    def send(self, operation: bytes, body: bytes) -> None:
        """Repeats the request until the node has processed all of it, as an SDK would."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            try:
                reply = self.exchange(HEAD % (operation, len(body)) + body)
            except OSError as error:
                self.close()
                reply = str(error).encode()
            has_unprocessed = b'Request":' in reply
            if reply.startswith(b"HTTP/1.1 200") and not has_unprocessed:
                return
            if time.monotonic() > deadline or b"ValidationException" in reply:
                raise RuntimeError(f"{operation.decode()} has failed: {reply[:500]!r}")
            time.sleep(RETRY_PAUSE_S)

    def exchange(self, request: bytes) -> bytes:
        if not self.socket:
            self.socket = socket.create_connection(("127.0.0.1", self.port), PATIENCE_S)
            self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.socket.sendall(request)
        reply = b""
        while part := self.socket.recv(1 << 16):
            reply += part
            head, blank_line, body = reply.partition(b"\r\n\r\n")
            length = CONTENT_LENGTH.search(head)
            if blank_line and length and len(body) >= int(length[1]):
                return reply
        raise ConnectionError("the node has closed the connection")


def write_all(ports: Sequence[int], numbers: Sequence[int], request: Callable[[int], bytes]) -> float:
    """Sends the request of each number in batches. Returns the seconds of the slowest batch, with its retries."""
    starts = iter(range(0, len(numbers), BATCH_ITEMS))
    is_over = threading.Event()

    def write(writer: int) -> float:
        slowest_s = 0.0
        with contextlib.closing(Connection(ports[writer % len(ports)])) as connection:
            for start in starts:
                if is_over.is_set():
                    break
                requests = b",".join(map(request, numbers[start : start + BATCH_ITEMS]))
                body = b'{"RequestItems":{"%b":[%b]}}' % (TABLE.encode(), requests)
                began = time.monotonic()
                connection.send(b"BatchWriteItem", body)
                slowest_s = max(slowest_s, time.monotonic() - began)
        return slowest_s

    with ThreadPoolExecutor(WRITERS) as pool:
        try:
            return max(pool.map(write, range(WRITERS)))
        finally:
            is_over.set()


class Answer(NamedTuple):
    # On the monotonic clock.
    due_at: float
    # It counts from the instant at which the request was due, and includes retries.
    latency_s: float


@contextlib.contextmanager
def steady_clients(ports: Sequence[int], items: int, item_bytes: int, rate: float) -> Iterator[list[Answer]]:
    """Sends `rate` requests a second for random items, half puts and half consistent gets. Yields a growing list."""
    answers: list[Answer] = []
    is_over = threading.Event()
    began = time.monotonic()

    def run(client: int) -> None:
        chance = random.Random(client)
        due_at = began + client / rate
        with contextlib.closing(Connection(ports[client % len(ports)])) as connection:
            while not is_over.wait(due_at - time.monotonic()):
                connection.send(*random_request(chance, items, item_bytes))
                answers.append(Answer(due_at, time.monotonic() - due_at))
                due_at += CLIENTS / rate

    with ThreadPoolExecutor(CLIENTS) as pool:
        clients = [pool.submit(run, client) for client in range(CLIENTS if rate else 0)]
        try:
            yield answers
        finally:
            is_over.set()
    for client in clients:
        client.result()


def random_request(chance: random.Random, items: int, item_bytes: int) -> tuple[bytes, bytes]:
    number = chance.randrange(items)
    table = TABLE.encode()
    if chance.random() < 0.5:
        return b"PutItem", b'{"TableName":"%b","Item":%b}' % (table, item(number, item_bytes, chance.randrange(1_000)))
    return b"GetItem", b'{"TableName":"%b","Key":{"id":{"S":"%b"}},"ConsistentRead":true}' % (table, key(number))
