"""Tests of the installed wheel. The script `python` runs them."""

import socket
import subprocess
import sys
import time
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from threading import Thread

import boto3
import pytest
import slipring
from botocore.config import Config
from botocore.exceptions import EndpointConnectionError


def client(node):
    session = boto3.Session("test", "test", region_name="us-east-1")
    config = Config(retries={"total_max_attempts": 1}, proxies={})
    return session.client("dynamodb", endpoint_url=node.endpoint, config=config)


def tables(node):
    return client(node).list_tables()["TableNames"]


@pytest.fixture
def seeded():
    with slipring.start(Path("seed")) as node:
        yield node


def test_each_node_has_its_own_tables(slipring_node, seeded):
    assert tables(slipring_node) == []
    assert tables(seeded) == ["orders"]


def test_the_admin_program_reaches_the_bridge(seeded):
    command = [slipring.program_path("slipring-admin"), "--connect", seeded.bridge, "tables"]
    assert b"orders" in subprocess.check_output(command)


@pytest.mark.parametrize(
    ("slipring_like_dynamodb_local", "words"), [(True, "non-existent table"), (False, "resource not found")]
)
def test_a_node_can_answer_like_dynamodb_local(slipring_node: slipring.Node, words: str) -> None:
    dynamodb = client(slipring_node)
    with pytest.raises(dynamodb.exceptions.ResourceNotFoundException, match=words):
        dynamodb.scan(TableName="missing")


def test_a_failed_start_says_why(capfd):
    with pytest.raises(RuntimeError, match="ended with 2"), slipring.start(args=["--config", "missing.toml"]):
        pass
    assert "missing.toml" in capfd.readouterr().err


def test_a_failed_call_is_in_the_verbose_log_under_its_id(capfd):
    with slipring.start(args=["--verbose"]) as node:
        dynamodb = client(node)
        with pytest.raises(dynamodb.exceptions.ClientError) as failure:
            dynamodb.scan(TableName="missing")
        log = ""
        for _ in range(6000):
            log += capfd.readouterr().err
            if "ResourceNotFoundException" in log:
                break
            time.sleep(0.01)
    assert failure.value.response["ResponseMetadata"]["RequestId"] in log


def test_the_wait_for_a_trigger_says_why_it_fails():
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        trigger = {"table": "orders", "url": f"http://127.0.0.1:{deaf.getsockname()[1]}", "bearer_token": "x"}
        with slipring.start("seed", triggers={"deaf": trigger}) as node, pytest.raises(RuntimeError, match="`deaf`"):
            node.wait_for_triggers(timeout=0.5)


def test_the_wait_names_a_handler_that_is_not_called():
    with slipring.start("handlers.yml") as node, pytest.raises(RuntimeError, match="invoicer .* is not called"):
        node.wait_for_triggers()


class TestWithLambdaEndpoint:
    @pytest.fixture
    def paths(self):
        return []

    @pytest.fixture
    def slipring_seed(self):
        return "handlers.yml"

    @pytest.fixture
    def slipring_lambda_endpoint(self, paths):
        class Receiver(BaseHTTPRequestHandler):
            def do_POST(self):
                self.rfile.read(int(self.headers["Content-Length"]))
                paths.append(self.path)
                self.send_response(200)
                self.end_headers()

        with HTTPServer(("127.0.0.1", 0), Receiver) as server:
            Thread(target=server.serve_forever).start()
            yield f"http://127.0.0.1:{server.server_port}"
            server.shutdown()

    def test_the_handler_of_a_template_is_called(self, slipring_node, paths):
        client(slipring_node).put_item(TableName="orders", Item={"id": {"S": "o-1"}})
        slipring_node.wait_for_triggers()
        assert paths == ["/2015-03-31/functions/shop-dev-invoicer/invocations"]


def test_a_node_takes_a_port_and_values_for_its_seed(tmp_path):
    table = "{Type: AWS::Serverless::SimpleTable, Properties: {TableName: !Ref Name}}"
    (tmp_path / "template.yaml").write_text(f"Resources: {{Notes: {table}}}")
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    with slipring.start(tmp_path, port=port, seed_vars={"Name": "a-b"}) as node:
        assert node.endpoint.endswith(f":{port}")
        assert tables(node) == ["a-b"]


def test_a_worker_resets_only_its_own_database():
    with slipring.start("seed", args=["--separate-databases"]) as shared:
        node = slipring.Node(shared.endpoint)
        client(node).delete_table(TableName="orders")
        node.reset("another")
        assert tables(node) == []
        node.reset("test")
        assert tables(node) == ["orders"]


def test_a_node_ends_with_its_block():
    with slipring.start() as node:
        assert tables(node) == []
    with pytest.raises(EndpointConnectionError):
        tables(node)


def test_a_node_ends_with_a_killed_runner():
    script = "import os, slipring\nwith slipring.start(): os.kill(os.getpid(), 9)"
    # The node shares the runner's standard error, so this returns only when both have ended.
    runner = subprocess.run([sys.executable, "-c", script], stderr=subprocess.PIPE, timeout=60, check=False)
    assert runner.returncode == -9


def test_a_reset_brings_the_seed_back_and_uses_no_proxy(seeded, monkeypatch):
    client(seeded).delete_table(TableName="orders")
    with socket.socket() as deaf_proxy:
        deaf_proxy.bind(("127.0.0.1", 0))
        monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{deaf_proxy.getsockname()[1]}")
        monkeypatch.setenv("no_proxy", "")
        seeded.reset()
    assert tables(seeded) == ["orders"]


def test_an_injected_fault_fails_the_next_request(seeded):
    dynamodb = client(seeded)
    seeded.inject({"kind": "throttle", "table": "orders"})
    with pytest.raises(dynamodb.exceptions.ClientError, match="Throttling|ThroughputExceeded"):
        dynamodb.scan(TableName="orders")
    assert dynamodb.scan(TableName="orders")["Count"] == 3


def test_a_refused_fault_raises_the_message_of_the_node(slipring_node):
    with pytest.raises(RuntimeError, match="earthquake"):
        slipring_node.inject({"kind": "earthquake"})
