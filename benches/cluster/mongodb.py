"""Runs a MongoDB replica set of three members on this machine."""

import contextlib
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from compare import BENCH, Processes

PORTS = [17620, 17621, 17622]
# A member would otherwise take half of the machine's memory for its cache.
CACHE_GIB = 1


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
            members.start(f"mongod-{port}", command)
        members.wait_for(lambda: succeeds([*load, "--initiate"], program))
        members.wait_for(lambda: succeeds([*load, "--outstanding", "1", "--duration", "0.5", "--warmup", "0"], program))
        yield members
        for member in members.running.values():
            member.kill()  # Otherwise, each member waits 15 seconds for its clients to leave.


def succeeds(arguments: list[str], program: Path) -> bool:
    return subprocess.run([program, *arguments], capture_output=True, check=False).returncode == 0
