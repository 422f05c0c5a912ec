"""Starts in-memory Slipring nodes, which stand in for DynamoDB in tests."""

import json
import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from importlib.metadata import files
from pathlib import Path
from tempfile import NamedTemporaryFile
from urllib.parse import urlsplit

__all__ = ["Node", "Triggers", "program_path", "start"]

# The path of a triggers file, or the keys of each trigger by its name.
Triggers = str | os.PathLike[str] | Mapping[str, Mapping[str, object]]


@dataclass(frozen=True)
class Node:
    """A running node. Give `endpoint` to an SDK, and `bridge` to `slipring-admin --connect`.

    `Node(endpoint)` controls a node that another process has started.
    """

    endpoint: str
    bridge: str = ""

    def reset(self, access_key: str | None = None) -> None:
        """Takes the node back to its seed, and clears its faults and the progress of its triggers.

        With `--separate-databases`, `access_key` limits the reset to the databases of that key.
        """
        self._post("/testing/reset", {"access_key": access_key})

    def inject(self, fault: Mapping[str, object]) -> None:
        """Makes the next requests fail, as in `inject({"kind": "throttle", "count": 2})`."""
        self._post("/testing/faults", fault)

    def wait_for_triggers(self, timeout: float = 30) -> None:
        """Waits until all changes so far are delivered. After `timeout` seconds, it raises the reason."""
        self._post("/testing/triggers", {"timeout_ms": round(timeout * 1000)})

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
def start(
    seed: str | os.PathLike[str] | None = None,
    args: Sequence[str] = (),
    triggers: Triggers | None = None,
    *,
    port: int = 0,
    seed_vars: Mapping[str, str] | None = None,
    like_dynamodb_local: bool = False,
    lambda_endpoint: str | None = None,
) -> Iterator[Node]:
    """Runs a node until the block or this process ends. `args` are further flags, and port 0 is a free one.

    With `like_dynamodb_local`, the node answers like DynamoDB Local where that differs from AWS.
    With `lambda_endpoint`, it calls the stream handlers of the seed's templates at that URL.
    """
    command = [str(program_path()), "--in-memory", "--port", str(port), "--with-parent", *args]
    if like_dynamodb_local:
        command.append("--like-dynamodb-local")
    if seed is not None:
        command += ["--seed", os.fspath(seed)]
    command += [f"--seed-var={name}={value}" for name, value in (seed_vars or {}).items()]
    if lambda_endpoint is not None:
        command.append(f"--lambda-endpoint={lambda_endpoint}")
    environment = {"SLIPRING__LOG__FILTER": "error", **os.environ}
    with ExitStack() as stack:
        if isinstance(triggers, Mapping):
            file = stack.enter_context(NamedTemporaryFile("w", encoding="utf-8", prefix="triggers-", suffix=".toml"))
            file.write(_triggers_file(triggers))
            file.flush()
            triggers = file.name
        if triggers is not None:
            environment["SLIPRING__STREAMS__TRIGGERS_FILE"] = os.fspath(triggers)
        process = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE)
        stack.enter_context(process)
        try:
            assert process.stdout
            line = process.stdout.readline()
            if not line:
                raise RuntimeError(f"slipring-node ended with {process.wait()} before it served: see standard error")
            addresses = json.loads(line)
            yield Node(addresses["endpoint"], addresses["bridge"])
        finally:
            process.kill()


def _triggers_file(triggers: Mapping[str, Mapping[str, object]]) -> str:
    """JSON's strings, numbers, booleans and lists are valid TOML."""
    lines = []
    for name, given in triggers.items():
        keys = {"start": "oldest", **given}
        if isinstance(filters := keys.get("filters"), list | tuple):
            keys["filters"] = [json.dumps(each) if isinstance(each, Mapping) else each for each in filters]
        lines.append(f"[{json.dumps(name)}]\n")
        lines += [
            f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in keys.items() if value is not None
        ]
    return "".join(lines)
