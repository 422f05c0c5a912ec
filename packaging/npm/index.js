"use strict";

const { spawn } = require("node:child_process");
const { once } = require("node:events");
const { mkdtempDisposableSync, writeFileSync } = require("node:fs");
const { Agent, request } = require("node:http");
const { tmpdir } = require("node:os");
const { join } = require("node:path");
const { createInterface } = require("node:readline");
const { text } = require("node:stream/consumers");

/** @type {typeof import("./types").programPath} */
function programPath(name = "slipring-node") {
  const platformPackage = `slipring-${process.platform}-${process.arch}`;
  try {
    return require.resolve(`${platformPackage}/programs/${name}`);
  } catch (cause) {
    const platforms = "Linux with glibc and macOS, on x64 and arm64";
    throw new Error(`${name} needs the package ${platformPackage}. There are packages for ${platforms}`, { cause });
  }
}

/** @type {typeof import("./types").start} */
async function start(options = {}) {
  const { seed, seedVars = {}, lambdaEndpoint, port = 0, args = [], triggers, likeDynamoDBLocal = false } = options;
  const flags = ["--in-memory", "--port", String(port), "--with-parent", ...args];
  if (likeDynamoDBLocal) flags.push("--like-dynamodb-local");
  if (seed !== undefined) flags.push("--seed", seed);
  for (const [name, value] of Object.entries(seedVars)) flags.push(`--seed-var=${name}=${value}`);
  if (lambdaEndpoint !== undefined) flags.push(`--lambda-endpoint=${lambdaEndpoint}`);
  /** @type {NodeJS.ProcessEnv} */
  const env = { SLIPRING__LOG__FILTER: "error", ...process.env };
  const file = triggers && typeof triggers === "object" ? writeTriggers(triggers) : undefined;
  if (triggers) env.SLIPRING__STREAMS__TRIGGERS_FILE = file?.path ?? String(triggers);
  const child = spawn(programPath(), flags, { env, stdio: ["ignore", "pipe", "inherit"] });

  const exited = once(child, "exit").finally(file?.remove);
  const failed = exited.then(([code, signal]) => {
    throw new Error(`slipring-node ended with ${code ?? signal} before it served: see standard error`);
  });
  const ready = once(createInterface(child.stdout), "line");
  const [line] = await Promise.race([ready, failed]);
  const { endpoint, bridge } = JSON.parse(line);

  // A node that nobody stops must not keep this process alive.
  child.stdout.destroy();
  child.unref();

  async function stop() {
    child.ref();
    child.kill("SIGKILL");
    await exited;
  }

  return { ...connect(endpoint), bridge, stop, [Symbol.asyncDispose]: stop };
}

/** @type {typeof import("./types").connect} */
function connect(endpoint) {
  const url = (/** @type {string} */ route) => new URL(`/testing/${route}`, endpoint).href;
  return {
    endpoint,
    reset: ({ accessKey } = {}) => post(url("reset"), { access_key: accessKey }),
    inject: (fault) => post(url("faults"), fault),
    waitForTriggers: ({ timeoutMs } = {}) => post(url("triggers"), { timeout_ms: timeoutMs }),
  };
}

/**
 * Writes a file that lasts until it is removed, or until this process ends.
 * @type {(triggers: Record<string, import("./types").Trigger>) => { path: string, remove: () => void }}
 */
function writeTriggers(triggers) {
  // JSON's strings, numbers, booleans and lists are valid TOML.
  const lines = Object.entries(triggers).flatMap(([name, { start = "oldest", filters = [], ...others }]) => {
    const patterns = filters.map((filter) => (typeof filter === "string" ? filter : JSON.stringify(filter)));
    const keys = Object.entries({ start, filters: patterns, ...others }).filter(([, value]) => value !== undefined);
    return [`[${JSON.stringify(name)}]`, ...keys.map(([key, value]) => `${key} = ${JSON.stringify(value)}`)];
  });
  const folder = mkdtempDisposableSync(join(tmpdir(), "slipring-"));
  const path = join(folder.path, "triggers.toml");
  writeFileSync(path, lines.join("\n"), { mode: 0o600 });
  const remove = () => {
    process.off("exit", remove);
    folder.remove();
  };
  process.on("exit", remove);
  return { path, remove };
}

/** @type {(url: string, body: object) => Promise<void>} */
async function post(url, body) {
  // The global agent may use a proxy.
  const sent = request(url, { method: "POST", headers: { "Content-Type": "application/json" }, agent: new Agent() });
  sent.end(JSON.stringify(body));
  const [response] = await once(sent, "response");
  const answer = await text(response);
  if (response.statusCode !== 200) throw new Error(JSON.parse(answer).message);
}

module.exports = { connect, programPath, start };
