// Runs serverless.yml in serverless-offline, on the port in the argument. The node at
// AWS_ENDPOINT_URL has the same file and the item "seeded" as its seed, and calls that port.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, existsSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const here = import.meta.dirname;
const project = mkdtempSync(join(tmpdir(), "slipring-serverless-"));

function startOffline(port) {
  for (const name of ["serverless.yml", "handler.js", "package.json"]) {
    copyFileSync(join(here, name), join(project, name));
  }
  symlinkSync(join(here, "node_modules"), join(project, "node_modules"));
  const env = {
    PATH: process.env.PATH,
    HOME: project,
    SLS_TELEMETRY_DISABLED: "1",
    SLS_NOTIFICATIONS_MODE: "off",
    AWS_EC2_METADATA_DISABLED: "true",
    AWS_ACCESS_KEY_ID: "any",
    AWS_SECRET_ACCESS_KEY: "any",
  };
  const command = ["node_modules/.bin/serverless", "offline", "start", "--host", "127.0.0.1", "--lambdaPort", port];
  return spawn(process.execPath, command, { cwd: project, env, stdio: ["ignore", "inherit", "inherit"] });
}

async function post(path, body, operation) {
  const headers = { "Content-Type": "application/json", "X-Amz-Target": `DynamoDB_20120810.${operation}` };
  const url = new URL(path, process.env.AWS_ENDPOINT_URL);
  const response = await fetch(url, { method: "POST", headers, body: JSON.stringify(body) });
  assert.equal(response.status, 200, await response.text());
}

function put(id, state) {
  return post("/", { TableName: "orders", Item: { id: { S: id }, state: { S: state } } }, "PutItem");
}

/** Waits for the triggers, and returns the records that each function has got since the last call. */
async function handled() {
  await post("/testing/triggers", { timeout_ms: 180_000 });
  const take = (name) => {
    const lines = readFileSync(join(project, name), "utf8").trimEnd().split("\n");
    rmSync(join(project, name));
    return lines.sort();
  };
  return { invoiced: take("invoiced"), audited: take("audited") };
}

const offline = startOffline(process.argv[2]);
const exited = once(offline, "exit");
try {
  await put("first", "placed");
  await put("first", "paid");
  await put("throw", "placed");
  assert.deepEqual(await handled(), {
    invoiced: ["INSERT first", "INSERT throw"],
    audited: ["INSERT first", "INSERT seeded", "INSERT throw", "MODIFY first"],
  });
  assert.ok(existsSync(join(project, "thrown")));

  await post("/testing/reset", {});
  await put("second", "placed");
  assert.deepEqual(await handled(), { invoiced: ["INSERT second"], audited: ["INSERT second", "INSERT seeded"] });
} finally {
  offline.kill("SIGKILL");
  await exited;
  rmSync(project, { recursive: true });
}
