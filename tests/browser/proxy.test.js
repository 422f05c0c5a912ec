// The console behind the shipped HAProxy file. The last URL is the proxy's.

import assert from "node:assert/strict";

import { admin, load, urls } from "./cluster.js";
import { inBrowser } from "./tab.js";

const PROXY = urls.length - 1;

admin("create", "documents", "--key", "id", "--mode", "leader");
load("documents", Array.from({ length: 40 }, (_, at) => ({ id: `d${at}`, text: "text ".repeat(20_000) })));

inBrowser("an export and a backup succeed through the load balancer", async (tab) => {
  await tab.open("items", { table: "documents" }, PROXY);
  for (let round = 0; round < 3; round++) {
    await tab.press("Export");
    assert.ok((await tab.downloads("Download")).content === admin("export", "documents"));
  }
  await tab.follow("Backups", "nav");
  await tab.submit({ opener: "Create a backup", button: "Create" });
});

inBrowser("a job that another node runs is followed and downloaded", async (tab) => {
  await tab.page.route("**/export?*", async (route) => {
    const url = route.request().url().replace(urls[0], urls[1]);
    await route.fulfill({ response: await route.fetch({ url, headers: { origin: urls[1] } }) });
  });
  await tab.open("items", { table: "documents" });
  await tab.press("Export");
  const { content, report } = await tab.downloads("Download");
  assert.ok(content === admin("export", "documents"));
  assert.match(report, /40 items written/);
});

inBrowser("a proxy's refusal is not taken for an unknown outcome", async (tab) => {
  tab.expectErrors(/413/);
  await tab.page.route("**/save?*", (route) => route.fulfill({ status: 413, body: "<h1>Too Large</h1>" }));
  await tab.open("item", { table: "documents", key: "d1" }, PROXY);
  await tab.press("Save");
  await tab.sees(/too large for a proxy.*Nothing was done/, ".outcome");
});

inBrowser("a node is advised when all are busier than console.busy_percent", async (tab) => {
  await tab.open("", {}, PROXY);
  await tab.sees(/All nodes are busy.*n0 \d+ %, n1 \d+ %, n2 \d+ %/, "#health");
  await tab.inspect("overview busy");
  await tab.follow("Add a node");
});
