// The console while a node stalls or dies under steady traffic.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { admin, ask, createPeople, dynamodb, eventually, urls } from "./cluster.js";
import { inBrowser } from "./tab.js";

await createPeople();

const PAGES = [
  "", "history", "items", "item?table=people&key=user-001", "tables", "table?table=people", "stream?table=people",
  "ring", "nodes", "node?name=a", "load", "repair", "backups", "settings", "command", "simulator",
  "slow",
];

/** Writes about ten items a second through each node while the steps run. */
async function withTraffic(steps) {
  let isWanted = true;
  const writers = urls.slice(0, 3).map(async (url, writer) => {
    for (let count = 0; isWanted; count++) {
      await fetch(`${url}/kv/kv/steady-${writer}-${count}`, { method: "PUT", body: "{}" }).catch(() => null);
      await sleep(100);
    }
  });
  await steps().finally(() => (isWanted = false));
  await Promise.all(writers);
}

/** Returns what a chart shows for each of its intervals. */
function valuesOf(page, chart) {
  return page.locator(`${chart} rect`).evaluateAll((all) => all.map((it) => [it.dataset.at, it.dataset.values]));
}

/** Finds a node of the playground by the address in its environment. */
function processOf(node) {
  const setting = `SLIPRING__BRIDGE__LISTEN=${ask("nodes").find((member) => member.name === node).address}`;
  const environment = (id) => {
    try {
      return readFileSync(`/proc/${id}/environ`, "utf8").split("\0");
    } catch {
      return [];
    }
  };
  return Number(readdirSync("/proc").find((id) => environment(id).includes(setting)));
}

inBrowser("a slow request leads to the node that has held it up", async (tab) => {
  const keys = Array.from({ length: 20 }, (_, at) => `user-${at}`);
  const id = keys.find((key) => admin("where", "people", key).includes("c leads"));
  const put = () => dynamodb("PutItem", { TableName: "people", Item: { id: { S: id } } });
  await put();
  const stalled = processOf("c");
  process.kill(stalled, "SIGSTOP");
  await Promise.all([put(), sleep(900).then(() => process.kill(stalled, "SIGCONT"))]);

  await tab.open("");
  await tab.follow("History", "nav");
  const row = tab.page.locator("#slow-and-failed-requests tr", { hasText: "PutItem" }).first();
  assert.match(await row.innerText(), /^c\s+leader\s.*people\s+user-\d+\s+b\s/s);
  await tab.inspect("history with a slow request");
  await Promise.all([tab.page.waitForEvent("load"), row.getByRole("link").click()]);
  await tab.sees("Node c", "h1");
  await tab.sees("PutItem", "#slow-and-failed-requests");
  await tab.inspect("node");
});

inBrowser("the pointer and the keyboard read the values of a chart", async (tab) => {
  await tab.open("history", { last: "5m" });
  const plot = tab.page.locator("#requests-per-second-by-node .plot");
  await plot.locator("rect").nth(2).waitFor();
  await plot.focus();
  await tab.page.keyboard.press("Home");
  await tab.page.keyboard.press("ArrowRight");
  const second = await plot.locator("rect").nth(1).getAttribute("data-values");
  assert.equal(await plot.locator(".readout").textContent(), second);
  await plot.locator("rect").last().hover();
  assert.match(await plot.locator(".readout").textContent(), /UTC\na: .*\nb: .*\nc: /);
});

inBrowser("every page shows a killed node within five seconds, and the charts keep its past", async (tab) => {
  await withTraffic(async () => {
    const pages = [];
    for (const address of PAGES) {
      const page = await tab.page.context().newPage();
      await page.goto(`${urls[0]}/console/${address}`);
      await page.locator("#pulse", { hasText: "3 nodes are up" }).waitFor();
      pages.push(page);
    }
    await tab.open("history", { last: "5m" });
    const busy = async () => (await valuesOf(tab.page, "#requests-per-second")).filter(([, it]) => /writes: [1-9]/.test(it));
    await eventually("the chart has traffic", async () => (await busy()).length >= 4);
    const before = await busy();

    process.kill(processOf("c"), "SIGKILL");
    const showing = (page) => page.locator("#pulse", { hasText: "Node c is unreachable" }).waitFor({ timeout: 5000 });
    await Promise.all(pages.map(showing));
    await Promise.all(pages.map((page) => page.close()));

    await tab.open("history", { last: "5m" });
    await tab.sees("as other members have kept them", "#charts");
    const figures = ([at, values]) => [at, values.split("\n").slice(0, 3)];
    assert.deepEqual((await busy()).slice(0, before.length).map(figures), before.map(figures));
    await tab.inspect("history degraded");
    await tab.open("node", { name: "c" });
    await tab.sees("This node does not answer");
    await tab.inspect("node degraded");
  });
});

inBrowser("with two nodes dead, the failed requests name both, and can be searched and paged", async (tab) => {
  process.kill(processOf("b"), "SIGKILL");
  await eventually("b and c are missed", () => ask("nodes").filter((node) => node.reachable).length === 1);
  const read = (key) => fetch(`${urls[0]}/kv/people/${key}?timeout_ms=100`);
  for (let at = 0; at < 30; at++) await read(`lost-${at}`).then(() => sleep(60));

  await tab.open("history");
  await tab.follow("Search all", "#slow-and-failed-requests");
  await tab.fill({ Search: "LOST-" });
  await tab.follow("Search");
  const rows = () => tab.texts("#requests tr:has-text('lost-')");
  assert.equal((await rows()).length, 25);
  assert.match((await rows())[0], /^b and c\s+quorum\s.*people\s+lost-29\s+a\s/s);
  await tab.inspect("slow requests");
  await tab.follow("Earlier");
  assert.deepEqual((await rows()).map((row) => row.match(/lost-\d+/)[0]), [4, 3, 2, 1, 0].map((at) => `lost-${at}`));
});
