"""Starts in-memory Slipring nodes, which stand in for DynamoDB in tests."""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from importlib.metadata import files
from pathlib import Path
from urllib.parse import urlsplit

__all__ = ["Node", "program_path", "start"]


@dataclass(frozen=True)
class Node:
    """A running node. Give `endpoint` to an SDK, and `bridge` to `slipring-admin --connect`."""

    endpoint: str
    bridge: str

    def reset(self) -> None:
        """Takes the node back to its seed, and clears its faults."""
        self._post("/testing/reset", {})

    def inject(self, fault: Mapping[str, object]) -> None:
        """Makes the next requests fail, as in `inject({"kind": "throttle", "count": 2})`."""
        self._post("/testing/faults", fault)

    def _post(self, path: str, body: Mapping[str, object]) -> None:
        # Unlike urllib, this ignores HTTP_PROXY.
        with closing(HTTPConnection(urlsplit(self.endpoint).netloc)) as connection:
            connection.request("POST", path, json.dumps(dict(body)), {"Content-Type": "application/json"})
            response = connection.getresponse()
            answer = json.load(response)
        if response.status != 200:
            raise RuntimeError(answer["message"])


def program_path(name: str = "slipring-node") -> Path:
    """Finds a program of this package, even if its environment is not on the PATH."""
    installed = {file.name: file for file in files("slipring") or []}
    return Path(installed[name].locate()).resolve()


@contextmanager
def start(seed: str | os.PathLike[str] | None = None, args: Sequence[str] = ()) -> Iterator[Node]:
    """Runs a node on free ports until the block or this process ends. `args` are further flags."""
    command = [str(program_path()), "--in-memory", "--port", "0", "--with-parent", *args]
    if seed is not None:
        command += ["--seed", os.fspath(seed)]
    environment = {"SLIPRING__LOG__FILTER": "error", **os.environ}
    with subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE) as process:
        try:
            assert process.stdout
            line = process.stdout.readline()
            if not line:
                raise RuntimeError(f"slipring-node ended with {process.wait()} before it served: see standard error")
            addresses = json.loads(line)
            yield Node(addresses["endpoint"], addresses["bridge"])
        finally:
            process.kill()
