"""Runs a MongoDB replica set of three members on this machine."""

import contextlib
import shutil
import socket
import struct
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from cluster import BENCH, Processes, succeeds

PORTS = [17620, 17621, 17622]
# A member would otherwise take half of the machine's memory for its cache.
CACHE_GIB = 1
OP_MSG = 2013

Document = Mapping[str, object]


@contextlib.contextmanager
def replica_set(folder: Path, programs: Path) -> Iterator[Processes]:
    """The member at the first port is the primary."""
    load = ["mongodb", "--connect", ",".join(f"127.0.0.1:{port}" for port in PORTS)]
    program = programs / BENCH.name
    with tempfile.TemporaryDirectory(dir=folder) as work, Processes(Path(work)) as members:
        for port in PORTS:
            data = Path(work) / str(port)
            data.mkdir()
            command = ["mongod", "--replSet", "bench", "--dbpath", data, "--wiredTigerCacheSizeGB", CACHE_GIB]
            command += ["--bind_ip", "127.0.0.1", "--port", port, "--nounixsocket", "--quiet"]
            members.launch(f"mongod-{port}", command)
        members.wait_for("the replica set exists", lambda: succeeds([*load, "--initiate"], program))
        probe = [*load, "--outstanding", "1", "--duration", "0.5", "--warmup", "0"]
        members.wait_for("the replica set takes writes", lambda: succeeds(probe, program))
        yield members
        members.kill_all()  # Otherwise, each member waits 15 seconds for its clients to leave.


def restart_empty(members: Processes, port: int) -> None:
    """Kills a member, and starts it again without its data."""
    name = f"mongod-{port}"
    command = members.running[name].args
    members.kill(name)
    data = members.work / str(port)
    shutil.rmtree(data)
    data.mkdir()
    members.launch(name, command)


def drop_probes() -> None:
    """Drops what `replica_set` has written to find out whether the set works."""
    ask(PORTS[0], {"drop": "bench"})


def insert(collection: str, documents: Sequence[Document]) -> None:
    """Returns once all members have the documents."""
    ask(PORTS[0], {"insert": collection, "documents": documents, "writeConcern": {"w": len(PORTS)}})


def is_secondary(port: int) -> bool:
    with contextlib.suppress(OSError, RuntimeError):
        return field("secondary", True) in ask(port, {"hello": 1})
    return False


def has_documents(port: int, collection: str, count: int) -> bool:
    return field("n", count) in ask(port, {"count": collection, "$readPreference": {"mode": "nearest"}})


def ask(port: int, command: Document) -> bytes:
    """Runs a command in the database `bench`, and returns the encoded reply."""
    body = encode({**command, "$db": "bench"})
    head = struct.Struct("<iiiiIB")
    with socket.create_connection(("127.0.0.1", port)) as link, link.makefile("rb") as replies:
        link.sendall(head.pack(head.size + len(body), 0, 0, OP_MSG, 0, 0) + body)
        length = int.from_bytes(replies.read(4), "little")
        reply = replies.read(max(length - 4, 0))
    # A failed command, a failed write and a missed write concern all have this field.
    if not reply or b"\x02errmsg\0" in reply:
        raise RuntimeError(f"{next(iter(command))} has failed: {reply[:500]!r}")
    return reply


def encode(document: Document) -> bytes:
    """Returns BSON, so that these few commands need no driver."""
    fields = b"".join(field(name, value) for name, value in document.items())
    return struct.pack("<i", len(fields) + 5) + fields + b"\0"


def field(name: str, value: object) -> bytes:
    """`bytes` are taken as text in UTF-8."""
    label = name.encode() + b"\0"
    match value:
        case bytes():
            return b"\x02" + label + struct.pack("<i", len(value) + 1) + value + b"\0"
        case str():
            return field(name, value.encode())
        case bool():
            return b"\x08" + label + bytes([value])
        case int():
            return b"\x10" + label + struct.pack("<i", value)
        case dict():
            return b"\x03" + label + encode(value)
        case list():
            return b"\x04" + label + encode({str(index): element for index, element in enumerate(value)})
    raise TypeError(f"{name} has no encoding")
