"""Runs handler.py behind AWS's runtime emulator, as the trigger of a node whose file is the argument."""

import fcntl
import json
import os
import platform
import signal
import socket
import subprocess
import sys
import tempfile
import time
import zipfile
from contextlib import contextmanager
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

NAMES = ["first", "fail", "second", "raise", "third", "hang", "fourth", "exit", "last"]


def emulator():
    """Takes the emulator out of SAM's wheel, whose hundred dependencies are not needed."""
    program = Path(sys.prefix, "aws-lambda-rie")
    if not program.exists():
        download = ["download", "--quiet", "--no-deps", "--dest", sys.prefix, "aws-sam-cli==1.170.0"]
        subprocess.run([sys.executable, "-m", "pip", *download], check=True)
        [wheel] = Path(sys.prefix).glob("aws_sam_cli-*.whl")
        machine = {"aarch64": "arm64"}.get(platform.machine(), platform.machine())
        program.write_bytes(zipfile.ZipFile(wheel).read(f"samcli/local/rapid/aws-lambda-rie-{machine}"))
        program.chmod(0o755)
    return program


def free_addresses():
    with socket.create_server(("127.0.0.1", 0)) as one, socket.create_server(("127.0.0.1", 0)) as other:
        return [f"127.0.0.1:{server.getsockname()[1]}" for server in (one, other)]


def post(path, body, operation=None):
    connection = HTTPConnection(urlsplit(os.environ["AWS_ENDPOINT_URL"]).netloc)
    headers = {"Content-Type": "application/json", "X-Amz-Target": f"DynamoDB_20120810.{operation}"}
    connection.request("POST", path, json.dumps(body), headers)
    response = connection.getresponse()
    assert response.status == 200, response.read()


def write_changes():
    table = {
        "TableName": "orders",
        "AttributeDefinitions": [{"AttributeName": "id", "AttributeType": "S"}],
        "KeySchema": [{"AttributeName": "id", "KeyType": "HASH"}],
        "BillingMode": "PAY_PER_REQUEST",
        "StreamSpecification": {"StreamEnabled": True, "StreamViewType": "NEW_AND_OLD_IMAGES"},
    }
    post("/", table, "CreateTable")
    for name in NAMES:
        post("/", {"TableName": "orders", "Item": {"id": {"S": name}, "total": {"N": "1.5"}}}, "PutItem")


@contextmanager
def running_emulator(folder, address, runtime_api):
    # Two tests share the download.
    with Path(sys.prefix, "emulator.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        program = emulator()
    command = [program, "--runtime-interface-emulator-address", address, "--runtime-api-address", runtime_api]
    command += [sys.executable, "-m", "awslambdaric", "handler.lambda_handler"]
    environment = {**os.environ, "PYTHONPATH": str(Path(__file__).parent), "AWS_LAMBDA_FUNCTION_TIMEOUT": "8"}
    process = subprocess.Popen(command, cwd=folder, env=environment, start_new_session=True)
    try:
        yield process
    finally:
        os.killpg(process.pid, signal.SIGKILL)


def main(folder):
    address, runtime_api = free_addresses()
    with running_emulator(folder, address, runtime_api):
        write_changes()
        url = f"http://{address}/2015-03-31/functions/function/invocations"
        keys = "table = 'orders'\nstart = 'oldest'\nbatch_size = 2\npartial_failures = true"
        Path(sys.argv[1]).write_text(f"[function]\nurl = '{url}'\n{keys}\n")
        deadline = time.monotonic() + 120
        while not (folder / "handled").exists() and time.monotonic() < deadline:
            time.sleep(0.1)
        post("/testing/triggers", {"timeout_ms": 180_000})
    handled = (folder / "handled").read_text().splitlines()
    assert list(dict.fromkeys(handled)) == [f"{name} 1.5" for name in NAMES], handled
    assert (folder / "tried-batch").exists()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as name:
        main(Path(name))
