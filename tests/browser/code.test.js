// The code that the console generates runs, and finds the items that the page shows.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";

import { HOSTILE, admin, dynamodb, eventually, load } from "./cluster.js";
import { inBrowser } from "./tab.js";

const OWNER = `two\nlines ${HOSTILE}`;

const keys = (...names) => names.map((name, at) => ({ AttributeName: name, KeyType: at ? "RANGE" : "HASH" }));
const types = { [HOSTILE]: "S", size: "N", rank: "N" };
await dynamodb("CreateTable", {
  TableName: "notes",
  BillingMode: "PAY_PER_REQUEST",
  KeySchema: keys(HOSTILE, "size"),
  AttributeDefinitions: Object.entries(types).map(([name, type]) => ({ AttributeName: name, AttributeType: type })),
  LocalSecondaryIndexes: [
    { IndexName: "by-rank", KeySchema: keys(HOSTILE, "rank"), Projection: { ProjectionType: "KEYS_ONLY" } },
  ],
});
admin("index", "create", "notes", "by-hash-and-rank", "--key", "hash:B", "--sort", "rank:N", "--project", "label");
admin("index", "create", "notes", "by-hash", "--key", "hash:B");
load("notes", [1, 2, 3, 4, 5].map((size) => ({
  [HOSTILE]: size < 5 ? OWNER : "other",
  size,
  // The indexes by rank omit the first note.
  ...(size > 1 && { rank: 10 - size }),
  label: `note-${size}`,
  done: size % 2 === 0,
  hash: { $binary: size < 3 ? "AP8=" : "AQ==" },
  // The items do not fit into one page of the API.
  text: "x".repeat(350_000),
})));
await eventually("the indexes are built", () => admin("index", "list", "notes").match(/active/g)?.length === 3);

const INTERPRETERS = { boto3: ["python", "-"], JavaScript: ["node", "--input-type=module"], "AWS CLI": ["sh"] };

/** Runs the page's program in each language, and returns their outputs. */
async function outputs(tab, languages = Object.keys(INTERPRETERS)) {
  const all = [];
  for (const language of languages) {
    await tab.press(language);
    const [program, ...options] = INTERPRETERS[language];
    const input = await tab.page.locator(".programs pre:visible").textContent();
    all.push(execFileSync(program, options, { input, encoding: "utf8", maxBuffer: 16 << 20 }));
  }
  assert.equal(await tab.page.locator("main img").count(), 0);
  return all;
}

const SDKS = ["boto3", "JavaScript"];

/** The fields of each query, its operation, the notes that it finds, and the languages that can run it. */
const QUERIES = [
  [{ key: OWNER, sort: "2", "sort-is": ">=", where: 'done = true or label = "note-3"', descending: "1" }, "query", [4, 3, 2]],
  [{ key: OWNER, where: "size != 2" }, "scan", [1, 3, 4]],
  // Version 1 of the AWS CLI, which PyPI has, would encode a binary value a second time.
  [{ index: "by-hash", key: "AP8=" }, "query", [1, 2], SDKS],
  [{ index: "by-hash-and-rank", key: "AQ==", where: 'label != "note-4"' }, "query", [5, 3], SDKS],
  [{ index: "by-rank", key: OWNER }, "query", [4, 3, 2]],
  // The AWS CLI does not page through a statement.
  [{ where: `SELECT label FROM notes WHERE "size" < 5` }, "execute_statement", [1, 2, 3, 4], SDKS],
];

for (const [at, [query, operation, numbers, languages]] of QUERIES.entries()) {
  inBrowser(`the code of query ${at + 1} finds what the page shows`, async (tab) => {
    await tab.open("items", { table: "notes", ...query });
    await tab.unfold("This request as code");
    await tab.sees(`client.${operation}(`, "#code");
    for (const output of [...(await tab.texts(".items")), ...(await outputs(tab, languages))]) {
      assert.deepEqual(output.match(/note-\d/g), numbers.map((number) => `note-${number}`));
    }
  });
}

/** Queries whose index lacks the attribute `done`, with the operation and the notes as above. */
const DETOURS = [
  [{ index: "by-hash-and-rank", key: "AQ==", where: "done = false" }, "scan", [3, 5], SDKS],
  [{ index: "by-hash-and-rank", where: "done = false" }, "scan", [3, 5]],
  [{ index: "by-rank", key: OWNER, where: "done = false" }, "query", [3]],
];

for (const [at, [query, operation, numbers, languages]] of DETOURS.entries()) {
  inBrowser(`the code of query ${at + 1} finds the same items without its index`, async (tab) => {
    await tab.open("items", { table: "notes", ...query });
    await tab.unfold("This request as code");
    await tab.sees(`client.${operation}(`, "#code");
    for (const output of [...(await tab.texts(".items")), ...(await outputs(tab, languages))]) {
      assert.deepEqual(output.match(/note-\d/g).sort(), numbers.map((number) => `note-${number}`));
    }
    await tab.sees(/does not project done.*another order/, "#code");
    if (at === 0) await tab.inspect("code without the index");
  });
}

inBrowser("a statement that only the console can run has no code", async (tab) => {
  await tab.open("items", { table: "notes", where: `SELECT größe FROM notes` });
  await tab.unfold("This request as code");
  await tab.sees("The DynamoDB API cannot run this statement", "#code");
  assert.equal(await tab.page.locator(".programs").count(), 0);
});

inBrowser("the code of an item and of the first page runs", async (tab) => {
  await tab.open("item", { table: "notes", key: OWNER, sort: "3" });
  await tab.unfold("Get this item in code");
  (await outputs(tab)).forEach((output) => assert.deepEqual(output.match(/note-\d/g), ["note-3"]));
  await tab.open("");
  (await outputs(tab)).forEach((output) => assert.match(output, /notes/));
});
