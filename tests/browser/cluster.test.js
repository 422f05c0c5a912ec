// The overview, the ring, Nodes, Load Balancing and repair, also while nodes are killed.

import assert from "node:assert/strict";

import { admin, ask, createPeople, eventually, stored, urls } from "./cluster.js";
import { inBrowser } from "./tab.js";

await createPeople();

const member = (name) => `#members tr:has(td:first-child :text-matches("^${name}( |$)"))`;
const members = () => ask("nodes").map((node) => node.name).join(" ");

/** Reads one item again and again while the steps run. */
async function withHotKey(steps) {
  let isWanted = true;
  const reader = async () => {
    while (isWanted) await (await fetch(`${urls[1]}/kv/people/user-001`)).text();
  };
  const readers = [reader(), reader()];
  await steps().finally(() => (isWanted = false));
  await Promise.all(readers);
}

async function commit(tab) {
  await tab.succeeds("Commit");
  await tab.sees("Nothing is staged", "#plan");
}

inBrowser("a browser that opens a node sees its health and the traffic of all nodes", async (tab) => {
  await tab.page.goto(urls[0]);
  assert.equal(tab.page.url(), `${urls[0]}/console/`);
  await tab.sees("All 3 nodes are up", "#health h2");
  await withHotKey(async () => {
    await tab.sees(/[1-9][\d,.]* ?reads/, ".legend");
    await tab.open("load");
    await tab.sees("user-001", "#hot-keys");
    await tab.sees("user-001", "#hot-partition-keys");
  });
  await tab.inspect("load");
  await tab.open("");
  await tab.inspect("overview");
});

inBrowser("the charts of the history use the width of the page", async (tab) => {
  await tab.open("history");
  const width = async (selector) => (await tab.page.locator(selector).last().boundingBox()).width;
  assert.ok((await width(".chart")) > 0.9 * (await width("main")));
  await tab.inspect("history");
});

inBrowser("the cluster's health stays in sight on a long page", async (tab) => {
  await tab.open("history");
  for (const width of [390, 1280]) {
    await tab.page.setViewportSize({ width, height: 800 });
    await tab.page.locator("#by-node").scrollIntoViewIfNeeded();
    const { y } = await tab.page.locator("#pulse").boundingBox();
    assert.ok((await tab.page.evaluate(() => scrollY)) > 500 && y >= 0 && y < 100, `at ${y} of a width of ${width}`);
  }
});

inBrowser("a setting is changed and reset", async (tab) => {
  await tab.open("settings");
  const ceiling = "tr:has-text('background.bytes_per_s')";
  await tab.submit({ opener: "Change", within: ceiling, values: { Value: "50MiB" }, button: "Set" });
  await tab.sees("50MiB", "#settings-of-the-cluster");
  admin("settings", "set", "streams.retention_s", "3600");
  await tab.follow("Show the defaults");
  await tab.sees("3600, which the cluster has in place of 86400", "#configuration-of-the-members");
  admin("settings", "reset", "streams.retention_s");
  await tab.follow("Hide the defaults");
  await tab.inspect("settings");
  await tab.succeeds("Reset", ceiling);
  assert.doesNotMatch(admin("settings"), /50MiB/);
});

inBrowser("a paused page asks for nothing", async (tab) => {
  await tab.page.clock.install();
  await tab.open("repair");
  await tab.press("Pause", "header");
  let requests = 0;
  tab.page.on("request", () => requests++);
  await tab.page.clock.runFor(30_000);
  await tab.sees(/\d+ s ago/, "#age");
  assert.equal(requests, 0);
});

inBrowser("a killed node shows on every page, and catches up when it is started", async (tab) => {
  await tab.open("ring", { table: "people", key: "user-001" });
  await tab.inspect("ring");
  await tab.open("nodes");
  await tab.inspect("nodes");
  await tab.succeeds("Kill c");
  await tab.sees("down", member("c"));
  await tab.inspect("nodes degraded");

  await tab.open("item", { table: "kv", key: "while-down" });
  await tab.editor.fill('{"draft": true}');
  admin("put", "kv", "while-down", "{}");
  await tab.sees("hint for c", "#replicas");
  assert.equal(await tab.editor.inputValue(), '{"draft": true}');
  tab.page.once("dialog", (question) => question.accept());
  await tab.open("ring", { table: "people", key: "user-001" });
  await tab.sees("unreachable", "#where-a-key-lives");
  await tab.inspect("ring degraded");
  for (const page of ["items", "tables", "load", "backups", "repair"]) {
    await tab.open(page);
    assert.deepEqual(await tab.texts(".error"), [], page);
  }
  await tab.sees("Kept by", "#hints");
  await tab.inspect("repair degraded");

  await tab.open("");
  await tab.sees("1 of 3 nodes", "#health h2");
  await tab.inspect("overview degraded");
  await tab.succeeds("Start c");
  await tab.page.locator("#health.good").waitFor();
  assert.match(admin("where", "kv", "while-down"), /all 3 primaries agree/);
  await tab.open("repair");
  assert.match(await tab.succeeds("Compare now"), /repair run/);
  await tab.inspect("repair");
});

inBrowser("when its own node dies, a page keeps its draft and offers another node", async (tab) => {
  tab.expectErrors(/net::ERR_(CONNECTION|EMPTY_RESPONSE|SOCKET_NOT_CONNECTED)/);
  const other = await tab.page.context().newPage();
  await tab.open("item", { table: "people", key: "user-002" }, 1);
  await tab.sees("Open it on a", "body");
  await tab.editor.fill('{"name": "Draft"}');
  await other.goto(`${urls[0]}/console/nodes`);
  await other.getByRole("button", { name: "Kill b" }).click();
  await tab.sees("Node b does not answer", "#offline");
  await tab.press("Save");
  await tab.sees("may or may not have been done");
  assert.equal(await tab.editor.inputValue(), '{"name": "Draft"}');
  await tab.inspect("offline");

  let wasAsked = false;
  tab.page.once("dialog", (question) => {
    wasAsked = true;
    return question.accept();
  });
  await tab.follow("Open it on c", "#offline");
  assert.ok(wasAsked, "the unsaved draft was given up without a question");
  assert.equal(tab.page.url(), `${urls[2]}/console/item?table=people&key=user-002`);
  await other.getByRole("button", { name: "Start b" }).click();
  await eventually("b is back", () => ask("nodes").every((node) => node.reachable));
  await other.close();
});

inBrowser("nodes join, are balanced, are replaced and leave, by plan and commit", async (tab) => {
  const add = async (name) => {
    await tab.succeeds("Add a node");
    await tab.control(`Join ${name}`).waitFor();
    await eventually(`${name} waits`, async () => {
      const health = await fetch(`${urls["abcde".indexOf(name)]}/health`).catch(() => null);
      return (await health?.text())?.includes("waiting to be joined");
    });
  };
  await tab.open("nodes");
  await add("d");
  await tab.press("Join d");
  await tab.sees("join", "#plan");
  const [toast, button] = [await tab.page.locator(".toast").boundingBox(), await tab.control("Commit").boundingBox()];
  assert.ok(toast.x + toast.width < button.x, "the toast can cover Commit");
  assert.equal(members(), "a b c");
  await tab.inspect("nodes plan");
  await commit(tab);
  assert.equal(members(), "a b c d");

  await tab.open("load");
  await tab.press("Balance");
  await tab.sees("cluster rebalance", "#toasts .outcome:not(.running)");
  if (await tab.control("Discard").isVisible()) await tab.succeeds("Discard");
  await tab.open("nodes");

  await add("e");
  const successor = await tab.page.locator(".processes li:has-text('not joined') [name=argument]").inputValue();
  await tab.succeeds("Kill c");
  const replacement = { "Bridge address of its successor": successor };
  await tab.submit({ opener: "Replace", within: member("c"), values: replacement, button: "Stage" });
  await commit(tab);
  await tab.submit({ opener: "Leave", within: member("d"), button: "Stage" });
  await commit(tab);
  await eventually("c and d are gone", () => members() === "a b e");
  assert.equal(stored("people", "user-059")[0].age, 79);
  await tab.open("history");
  await tab.sees(/Node d left.*All partitions have moved.*began to move.*Node d joined/s, "#events");

  await tab.open("");
  await tab.sees("Kill e", "#first-steps");
  assert.doesNotMatch(await tab.page.locator("#first-steps").innerText(), /is down/);
  // A page that was opened before the leave still has the button that starts the node.
  await tab.page.locator("#first-steps form:has([value=kill])").evaluate((form) => {
    form.elements.order.value = "start";
    form.elements.node.value = "d";
    form.classList.add("pinned");
  });
  await tab.press("Kill e", "#first-steps");
  await tab.sees("is not a member of the cluster", ".outcome.failed");
});
