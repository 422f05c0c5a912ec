"""Installs and starts the servers that Slipring is compared with. MongoDB has a module of its own."""

import contextlib
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from cluster import BASE_PORT, BENCH, NODES, ROOT, Processes, succeeds
from report import say

ETCD_PORTS = [BASE_PORT + 10 + n for n in NODES]
RIVALS = ROOT / "target" / "rivals"
DYNALITE = RIVALS / "npm" / "node_modules" / "dynalite" / "cli.js"
MOTO = RIVALS / "venv" / "bin" / "moto_server"
DYNOXIDE = RIVALS / "bin" / "dynoxide"


def install(servers: Sequence[str]) -> None:
    def once(server: str, program: Path, *commands: Sequence[str | Path]) -> None:
        if server in servers and not program.exists():
            say(f"installing {server} under {RIVALS}")
            RIVALS.mkdir(parents=True, exist_ok=True)
            for command in commands:
                subprocess.run(command, check=True)

    once("dynalite", DYNALITE, ["npm", "install", "--prefix", RIVALS / "npm", "dynalite@4.0.0"])
    pip = MOTO.with_name("pip")
    once("moto", MOTO, [sys.executable, "-m", "venv", RIVALS / "venv"], [pip, "install", "moto[server]==5.2.5"])
    crate = ["dynoxide-rs", "--locked", "--version", "3.2.0"]
    features = ["--no-default-features", "--features", "native-sqlite,http-server,cli"]
    once("dynoxide", DYNOXIDE, ["cargo", "install", *crate, *features, "--root", RIVALS])


@contextlib.contextmanager
def etcd(folder: Path, programs: Path, ports: Sequence[int] = ETCD_PORTS) -> Iterator[Processes]:
    """Runs three members that take writes. They reach each other at the three ports after those of the clients."""
    clients = [f"127.0.0.1:{port}" for port in ports]
    peers = [f"http://127.0.0.1:{port + len(ports)}" for port in ports]
    with tempfile.TemporaryDirectory(dir=folder) as work, Processes(Path(work)) as members:
        for n in NODES:
            command = ["etcd", "--name", f"m{n}", "--data-dir", f"{work}/{n}"]
            command += ["--listen-client-urls", f"http://{clients[n]}"]
            command += ["--advertise-client-urls", f"http://{clients[n]}"]
            command += ["--listen-peer-urls", peers[n], "--initial-advertise-peer-urls", peers[n]]
            command += ["--initial-cluster", ",".join(f"m{m}={peers[m]}" for m in NODES)]
            members.launch(f"etcd-{n}", command)
        probe = ["etcd", "--connect", ",".join(clients), "--duration", "0.5"]
        members.wait_for("etcd takes writes", lambda: succeeds(probe, programs / BENCH.name))
        yield members
        members.kill_all()  # Otherwise, the leader spends seconds on handing over to members that have stopped.


@contextlib.contextmanager
def redis(folder: Path, base_port: int) -> Iterator[Processes]:
    """Runs a primary on the base port, and replicas on the next two."""
    with tempfile.TemporaryDirectory(dir=folder) as work, Processes(Path(work)) as members:
        for port in range(base_port, base_port + len(NODES)):
            data = Path(work) / str(port)
            data.mkdir()
            command = ["redis-server", "--port", port, "--bind", "127.0.0.1", "--dir", data, "--save", ""]
            command += ["--appendonly", "yes", "--appendfsync", "always", "--repl-diskless-sync-delay", 0]
            command += ["--replicaof", "127.0.0.1", base_port] if port != base_port else []
            members.launch(f"redis-{port}", command)
        members.wait_for("Redis has two replicas", lambda: redis_replicas(base_port) == len(NODES) - 1)
        time.sleep(1)  # A new replica gets writes only after its first acknowledgement, which is sent each second.
        yield members


def redis_replicas(port: int) -> int:
    with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", port), timeout=1) as connection:
        connection.sendall(b"INFO replication\r\n")
        time.sleep(0.1)
        return connection.recv(65536).count(b"state=online")
    return 0
