// Tests of the installed npm package, as an ES module. The script `npm` runs them.

import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import http from "node:http";
import { json } from "node:stream/consumers";
import { test } from "node:test";

import { DynamoDB } from "@aws-sdk/client-dynamodb";
import { connect, programPath, start } from "slipring";

const PATIENCE_MS = 60_000;

function client({ endpoint }) {
  const credentials = { accessKeyId: "test", secretAccessKey: "test" };
  return new DynamoDB({ endpoint, credentials, region: "us-east-1", maxAttempts: 1 });
}

async function tables(node) {
  const { TableNames } = await client(node).listTables();
  return TableNames;
}

/** Returns when the program has ended, and so has every node that shares its standard error. */
function run(program, ...args) {
  const { error, status, signal, stdout, stderr } = spawnSync(program, args, { encoding: "utf8", timeout: PATIENCE_MS });
  assert.ifError(error);
  return { status, signal, stdout, stderr };
}

test("each node has its own tables", async () => {
  const [empty, seeded] = await Promise.all([start(), start({ seed: "seed" })]);
  assert.deepEqual(await tables(empty), []);
  assert.deepEqual(await tables(seeded), ["orders"]);
});

test("a trigger gets the seed's items that pass its filter, also after a reset", async (context) => {
  const ids = [];
  const receiver = http.createServer(async (request, response) => {
    const { Records } = await json(request);
    ids.push(...Records.map((record) => record.dynamodb.Keys.id.S));
    response.end();
  });
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  context.after(() => receiver.close());
  const url = `http://127.0.0.1:${receiver.address().port}`;
  const filters = [{ dynamodb: { Keys: { id: { S: ["o-1"] } } } }];
  const node = await start({ seed: "seed", triggers: { copy: { table: "orders", url, filters } } });
  await node.waitForTriggers();
  await node.reset();
  await node.waitForTriggers({ timeoutMs: PATIENCE_MS });
  await node.stop();
  assert.deepEqual(ids, ["o-1", "o-1"]);
});

test("the handler of a template is called only with an endpoint", async (context) => {
  const paths = [];
  const receiver = http.createServer(async (request, response) => {
    await json(request);
    paths.push(request.url);
    response.end();
  });
  await once(receiver.listen(0, "127.0.0.1"), "listening");
  context.after(() => receiver.close());
  const seed = "handlers.yml";
  await assert.rejects((await start({ seed })).waitForTriggers(), /invoicer .* is not called/);
  const node = await start({ seed, lambdaEndpoint: `http://127.0.0.1:${receiver.address().port}` });
  await client(node).putItem({ TableName: "orders", Item: { id: { S: "o-1" } } });
  await node.waitForTriggers();
  await node.stop();
  assert.deepEqual(paths, ["/2015-03-31/functions/shop-dev-invoicer/invocations"]);
});

test("a node takes a port and values for its seed", async () => {
  const table = "{Type: AWS::Serverless::SimpleTable, Properties: {TableName: !Ref Name}}";
  writeFileSync("template.yaml", `Resources: {Notes: ${table}}`);
  const free = http.createServer();
  await once(free.listen(0, "127.0.0.1"), "listening");
  const { port } = free.address();
  await once(free.close(), "close");
  const node = await start({ seed: "template.yaml", seedVars: { Name: "notes" }, port });
  assert.equal(node.endpoint, `http://127.0.0.1:${port}`);
  assert.deepEqual(await tables(node), ["notes"]);
});

test("a worker resets only its own database", async () => {
  const shared = await start({ seed: "seed", args: ["--separate-databases"] });
  const node = connect(shared.endpoint);
  await client(node).deleteTable({ TableName: "orders" });
  await node.reset({ accessKey: "another" });
  assert.deepEqual(await tables(node), []);
  await node.reset({ accessKey: "test" });
  assert.deepEqual(await tables(node), ["orders"]);
});

test("a node can answer like DynamoDB Local", async () => {
  const [local, aws] = await Promise.all([start({ likeDynamoDBLocal: true }), start()]);
  await assert.rejects(client(local).scan({ TableName: "missing" }), /non-existent table/);
  await assert.rejects(client(aws).scan({ TableName: "missing" }), /resource not found/);
});

test("a failed start says why", () => {
  const { stderr } = run("node", "-e", "require('slipring').start({ args: ['--config', 'missing.toml'] })");
  assert.match(stderr, /missing\.toml.*ended with 2/s);
});

test("a stopped node is gone, and can be stopped again", { timeout: PATIENCE_MS }, async () => {
  const node = await start();
  await node.stop();
  await assert.rejects(tables(node), { code: "ECONNREFUSED" });
  await node.stop();
});

test("a node stops at the end of the block that uses it", { timeout: PATIENCE_MS }, async () => {
  let endpoint;
  {
    await using node = await start();
    endpoint = node.endpoint;
    assert.deepEqual(await tables(node), []);
  }
  await assert.rejects(tables({ endpoint }), { code: "ECONNREFUSED" });
});

test("a node ends with a runner that forgets it", () => {
  assert.equal(run("node", "-e", "require('slipring').start()").status, 0);
});

test("a node ends with a killed runner", () => {
  const script = "require('slipring').start().then(() => process.kill(process.pid, 'SIGKILL'))";
  assert.equal(run("node", "-e", script).signal, "SIGKILL");
});

test("a reset brings the seed back and uses no proxy", async ({ mock }) => {
  mock.method(http.globalAgent, "addRequest", () => assert.fail("the global agent may use a proxy"));
  const node = await start({ seed: "seed" });
  await client(node).deleteTable({ TableName: "orders" });
  await node.reset();
  assert.deepEqual(await tables(node), ["orders"]);
});

test("an injected fault fails the next request", async () => {
  const node = await start({ seed: "seed" });
  await node.inject({ kind: "throttle", table: "orders" });
  await assert.rejects(client(node).scan({ TableName: "orders" }), /Throttling|ThroughputExceeded/);
  await client(node).scan({ TableName: "orders" });
});

test("a refused fault throws the message of the node", async () => {
  const node = await start();
  await assert.rejects(node.inject({ kind: "earthquake" }), /earthquake/);
});

for (const name of ["slipring-node", "slipring-admin"]) {
  test(`the command ${name} has the output and the exit code of its program`, () => {
    for (const flag of ["--version", "--no such flag"]) {
      assert.deepEqual(run(`node_modules/.bin/${name}`, flag), run(programPath(name), flag));
    }
  });
}

for (const [signal, expectedCode] of Object.entries({ SIGTERM: 0, SIGKILL: null })) {
  test(`${signal} for the command ends the node`, { timeout: PATIENCE_MS }, async () => {
    const command = spawn("node_modules/.bin/slipring-node", ["--in-memory", "--port", "0"]);
    await once(command.stdout, "data");
    command.kill(signal);
    const [code] = await once(command, "close");
    assert.equal(code, expectedCode);
  });
}
