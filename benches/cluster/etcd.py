"""Runs an etcd cluster of three members on this machine."""

import contextlib
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

from cluster import BASE_PORT, BENCH, NODES, Processes, succeeds

PORTS = [BASE_PORT + 10 + n for n in NODES]


@contextlib.contextmanager
def members(folder: Path, programs: Path, ports: Sequence[int] = PORTS) -> Iterator[Processes]:
    """Runs three members that take writes. They reach each other at the three ports after those of the clients."""
    clients = [f"127.0.0.1:{port}" for port in ports]
    peers = [f"http://127.0.0.1:{port + len(ports)}" for port in ports]
    with tempfile.TemporaryDirectory(dir=folder) as work, Processes(Path(work)) as running:
        for n in NODES:
            command = ["etcd", "--name", f"m{n}", "--data-dir", f"{work}/{n}"]
            command += ["--listen-client-urls", f"http://{clients[n]}"]
            command += ["--advertise-client-urls", f"http://{clients[n]}"]
            command += ["--listen-peer-urls", peers[n], "--initial-advertise-peer-urls", peers[n]]
            command += ["--initial-cluster", ",".join(f"m{m}={peers[m]}" for m in NODES)]
            running.launch(f"etcd-{n}", command)
        probe = ["etcd", "--connect", ",".join(clients), "--duration", "0.5"]
        running.wait_for("etcd takes writes", lambda: succeeds(probe, programs / BENCH.name))
        yield running
        running.kill_all()  # Otherwise, the leader spends seconds on handing over to members that have stopped.
