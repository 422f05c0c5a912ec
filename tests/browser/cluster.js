// The cluster that `tests/processes/console/browser.rs` has started, as other clients see it.

import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after } from "node:test";

/** The URLs of the nodes' HTTP ports. */
export const urls = process.env.SLIPRING_URLS.split(",");

const folder = mkdtempSync(join(tmpdir(), "slipring-browser-"));
after(() => rmSync(folder, { recursive: true }));

/** Runs `slipring-admin`, which must succeed, and returns its output. */
export function admin(...words) {
  const run = spawnSync(process.env.SLIPRING_ADMIN, words, { encoding: "utf8", maxBuffer: 64 << 20 });
  if (run.status !== 0) throw new Error(`${words.join(" ").slice(0, 200)}: ${run.stdout}${run.stderr}`);
  return run.stdout;
}

export function ask(...words) {
  return JSON.parse(admin("--json", ...words));
}

/** Returns the siblings of an item. */
export function stored(table, key) {
  const run = spawnSync(process.env.SLIPRING_ADMIN, ["--json", "get", table, key], { encoding: "utf8" });
  return JSON.parse(run.stdout).siblings;
}

export function file(name, content) {
  writeFileSync(join(folder, name), content);
  return join(folder, name);
}

export function load(table, items) {
  admin("import", table, file("items.jsonl", items.map((item) => JSON.stringify(item)).join("\n")));
}

/** Calls the DynamoDB API, in which all numbers are strings. */
export async function dynamodb(operation, parameters) {
  const headers = { "content-type": "application/x-amz-json-1.0", "x-amz-target": `DynamoDB_20120810.${operation}` };
  const response = await fetch(urls[1], { method: "POST", headers, body: JSON.stringify(parameters) });
  if (!response.ok) throw new Error(`${operation}: ${await response.text()}`);
  return response.json();
}

export async function eventually(what, holds) {
  for (const begun = Date.now(); !(await holds()); await new Promise((resolve) => setTimeout(resolve, 200))) {
    if (Date.now() - begun > 60_000) throw new Error(`never: ${what}`);
  }
}

/** Creates the table `people` with 60 items, of which 20 live in Oslo, and the index `by-city`. */
export async function createPeople() {
  const [names, cities] = [["Ada", "Bo", "Cy", "Dee", "Eli"], ["Oslo", "Lisbon", "Kyoto"]];
  admin("create", "people", "--key", "id", "--mode", "leader");
  load("people", Array.from({ length: 60 }, (_, at) => ({
    id: `user-${String(at).padStart(3, "0")}`,
    name: names[at % 5],
    city: cities[at % 3],
    age: 20 + at,
    active: at % 4 !== 0,
    tags: { $stringSet: ["beta", `team-${at % 7}`] },
  })));
  admin("index", "create", "people", "by-city", "--key", "city", "--sort", "age:N");
  await eventually("the index is built", () => admin("index", "list", "people").includes("active"));
}

/** Text that breaks out of HTML, of strings in three languages, and of a line. */
export const HOSTILE = `</pre><img src=x onerror=alert(1)>"'\`$(exit 1)\${1}\\ é\u2028`;
