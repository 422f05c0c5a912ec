// A newcomer's first minute in the playground, and daily work with the shop's data.

import assert from "node:assert/strict";

import { HOSTILE, admin, ask, dynamodb, eventually, file, load, stored, urls } from "./cluster.js";
import { inBrowser } from "./tab.js";

const column = (tab, number) => tab.texts(`.items tbody td:nth-child(${number + 1})`);
const count = (...words) => ask("count", ...words).items;
const hasNoMarkup = async (tab) => assert.equal(await tab.page.locator("main img").count(), 0);

async function account(tab) {
  const [acknowledged, found, missing] = (await tab.texts("#account dd")).map((it) => Number(it.replaceAll(",", "")));
  return { acknowledged, found, missing };
}

inBrowser("a newcomer loads the shop, sends traffic and kills a node, and no write is missing", async (tab) => {
  await tab.page.context().grantPermissions(["clipboard-read"]);
  await tab.open("");
  await tab.sees(urls[0], "#endpoint");
  await tab.inspect("first minute");
  assert.deepEqual(ask("nodes").map((node) => node.requests_per_s), [0, 0, 0]);
  await tab.press("AWS CLI");
  await tab.press("Copy");
  await tab.sees("Copied");
  assert.ok((await tab.page.evaluate(() => navigator.clipboard.readText())).includes(`--endpoint-url ${urls[0]}`));

  await tab.succeeds("Load the example shop");
  await tab.succeeds("Send traffic");
  await eventually("writes are read back", async () => (await account(tab)).found > 50);
  await tab.succeeds("Kill c");
  await tab.sees("Other nodes took over the partitions that c led", "#recent-events");
  const { acknowledged } = await account(tab);
  await eventually("the writes go on", async () => (await account(tab)).found > acknowledged + 100);
  await tab.sees(/[1-9]\d* of them on a retry; 0 failed/, "#attempts");
  await tab.inspect("first minute degraded");
  await tab.succeeds("Restart c");
  await tab.sees("Node c leads its partitions again", "#recent-events");
  await tab.succeeds("Stop the traffic");
  await eventually("all writes are accounted for", async () => {
    const { acknowledged, found, missing } = await account(tab);
    return acknowledged === found && missing === 0;
  });
});

inBrowser("the account notices writes that are gone", async (tab) => {
  const isNew = `placed > "${new Date().toISOString()}" and step = 3`;
  await tab.open("");
  await tab.succeeds("Send traffic");
  await eventually("an order is complete", () => count("shop-orders", isNew) > 0);
  const [order] = ask("query", "shop-orders", isNew).items;
  admin("delete", "shop-orders", order.customer, "--sort", order.placed);
  await eventually("its three writes are missing", async () => (await account(tab)).missing === 3);
  await tab.succeeds("Stop the traffic");
});

inBrowser("errors and events from before the page was opened are charted and listed", async (tab) => {
  for (let at = 0; at < 26; at++) {
    await assert.rejects(dynamodb("PutItem", { TableName: "shop-carts", Item: { customer: { S: "no sort key" } } }));
  }
  await assert.rejects(dynamodb("GetItem", { TableName: "misspelt", Key: { id: { S: "a" } } }));
  admin("backup", "create", "noon", "--table", "shop-products");
  admin("alter", "shop-payments", "--ttl-attribute", `\`${HOSTILE}\n\``);
  await tab.open("");
  await tab.sees(/shop-carts\s*PutItem\s*ValidationException\s*rejected\s*26/, "#recent-errors");
  const intervals = tab.page.locator("#errors-per-second rect");
  const readouts = () => intervals.evaluateAll((all) => all.map((it) => it.getAttribute("data-values")).join());
  await eventually("the chart has the errors", async () => /rejected: [1-9]/.test(await readouts()));
  await tab.follow("Last 24 hours");
  await tab.sees(/misspelt\s*GetItem\s*ResourceNotFoundException/, "#errors");
  await tab.sees(/<img src=x.*create backup noon.*c became unreachable.*shop-orders was created/s, "#events");
  await tab.follow("Last 5 minutes");
  await tab.page.locator(".chart .event.of-backup").first().waitFor({ state: "attached" });
  await eventually("the chart has the backup", async () => (await readouts()).includes("create backup noon"));
  await hasNoMarkup(tab);
  await tab.inspect("history");
  await tab.follow("shop-carts", "#errors");
  assert.deepEqual([...new Set(await tab.texts("#by-table-and-operation td:first-child"))], ["shop-carts"]);
});

inBrowser("a query begins with the table or index and its keys", async (tab) => {
  await tab.open("items", { table: "shop-carts" });
  await tab.sees(/^60 items, [\d.]+ KiB$/, ".size");
  await tab.choose({ "Table or index": "by-product" });
  await tab.fill({ "Partition key: product (S)": "teapot", Comparison: "between" });
  await tab.fill({ "Sort key: customer (S)": "customer-05", "Upper bound": "customer-16" });
  await tab.follow("Run");
  assert.deepEqual(await column(tab, 1), ["customer-08", "customer-12", "customer-16"]);
  await tab.sees("By the index by-product: read 3, returned 3");
  await tab.unfold("This request as code");
  await tab.inspect("items by index");
  assert.match(await tab.succeeds("Count all"), /3 items/);
  await tab.press("Export the result");
  const lines = (await tab.downloads("Download")).content.trim().split("\n");
  assert.deepEqual(lines.map((line) => JSON.parse(line).customer), await column(tab, 1));

  await tab.follow("customer-12");
  await tab.press("Delete");
  await tab.follow("Delete");
  assert.deepEqual(await column(tab, 1), ["customer-08", "customer-16"]);
});

inBrowser("the latest paid orders come from an index, and are exported in that order", async (tab) => {
  await tab.open("items", { table: "shop-orders" });
  await tab.choose({ "Table or index": "by-status" });
  await tab.fill({ "Partition key: status (S)": "paid", Order: "Descending" });
  await tab.follow("Run");
  const shown = await column(tab, 2);
  assert.ok(shown.length >= 20);
  assert.deepEqual(shown, shown.toSorted().reverse());
  await tab.follow("total");
  await tab.press("Export the result");
  await tab.sees("The file has the order of the query", "dialog[open]");
  await tab.inspect("export of a result");
  const lines = (await tab.downloads("Download")).content.trim().split("\n");
  assert.deepEqual(lines.slice(0, shown.length).map((line) => JSON.parse(line).placed), shown);
});

inBrowser("paths are built, maps unfold, and columns are chosen and sorted", async (tab) => {
  await tab.open("items", { table: "shop-orders" });
  await tab.unfold("Build the condition");
  await tab.fill({ Attribute: "address.city", Value: "Kyoto", "Page size": "10" });
  await tab.follow("Run");
  await tab.unfold("Kyoto");
  await tab.sees('"country": "JP"', ".items pre:visible");
  await tab.unfold("Columns");
  await tab.inspect("items unfolded");
  for (const name of ["address", "lines", "status", "step"]) await tab.field(name).uncheck();
  await tab.follow("Show these");
  await tab.follow("total");
  await tab.follow("Next");
  assert.deepEqual(await tab.texts(".items th"), ["customer", "placed", "total", "SIZE"]);
  const totals = (await column(tab, 3)).map(Number);
  assert.deepEqual([totals.length, totals], [10, totals.toSorted((one, other) => one - other)]);

  await tab.follow("Tables", "nav");
  await tab.sees("12 items", "#size-shop-products");
  await tab.inspect("tables with sizes");
  await tab.follow("Items", "nav");
  await tab.sees("Items of shop-orders", "h1");
  await tab.open("table", { table: "shop-orders" });
  await tab.follow("the leaders");
  await tab.sees("shop-orders", "#leaders");
});

inBrowser("a long scan goes on with progress, and offers the index", async (tab) => {
  admin("create", "large", "--key", "id", "--mode", "leader");
  admin("index", "create", "large", "by-group", "--key", "group", "--sort", "rank:N");
  load("large", Array.from({ length: 7000 }, (_, at) => ({ id: `i${at}`, group: `g${at}`, rank: at })));
  const groups = admin("export", "large").trim().split("\n").map((line) => JSON.parse(line).group);
  await tab.open("items", { table: "large", where: `group = "${groups.at(-1)}"` });
  await tab.sees(/No match among the first 3,\d+ items/);
  await tab.sees(/^7,000 items/, ".size");
  await tab.inspect("items scanning");
  await tab.press("Keep searching");
  await tab.sees("read 7,000, returned 1");
  await tab.follow("Use the index");
  await tab.sees("By the index by-group: read 1, returned 1");

  await tab.open("items", { table: "large", where: `group = "${groups[0]}"` });
  await tab.follow("Next");
  await tab.press("Keep searching");
  await tab.sees("No more items");
});

inBrowser("a stream's records and a conflict mark what differs, as text", async (tab) => {
  const key = { customer: { S: "customer-99" }, placed: { S: "today" } };
  const put = (end) => {
    const note = { M: { [HOSTILE]: { S: `${"same ".repeat(60)}\n${HOSTILE}${end}` } } };
    return dynamodb("PutItem", { TableName: "shop-orders", Item: { ...key, note, kept: { N: "1" } } });
  };
  await put("before");
  await tab.open("item", { table: "shop-orders", key: "customer-99", sort: "today" });
  await put("after");
  await tab.press("Save");
  await tab.sees(/<img src=x.*after".*before"/s, ".change");
  await hasNoMarkup(tab);

  await tab.open("stream", { table: "shop-orders" });
  await tab.sees(/<img src=x.*before".*after"/s, ".record:first-child .change");
  assert.equal((await tab.texts(".record:first-child .change")).length, 1);
  await tab.unfold("customer-99");
  await tab.sees("New image", ".record[open]");
  const images = (await tab.page.locator(".record[open] pre").allTextContents()).map((text) => JSON.parse(text));
  assert.deepEqual(images.map(({ note }) => note[HOSTILE].split("\n")[1]), [`${HOSTILE}before`, `${HOSTILE}after`]);
  await hasNoMarkup(tab);
  await tab.inspect("stream of orders");
});

inBrowser("a selection leaves out an item whose other siblings the list does not show", async (tab) => {
  for (const [key, state] of [["both", "junk"], ["both", "paid"], ["alone", "junk"]]) {
    admin("put", "kv", key, JSON.stringify({ state }));
  }
  await tab.open("items", { table: "kv", where: 'state = "junk"' });
  await tab.page.getByLabel("Select all").check();
  await tab.press("Delete selected");
  await tab.succeeds("Delete");
  assert.deepEqual([stored("kv", "alone").length, stored("kv", "both").length], [0, 2]);
});

inBrowser("an item is duplicated, several are deleted, and an emptied table is refilled from CSV", async (tab) => {
  await tab.open("item", { table: "shop-products", key: "teapot" });
  await tab.follow("Duplicate");
  await tab.press("Save");
  await tab.sees("an item with this key exists");
  await tab.fill({ "Partition key: product (S)": "kettle" });
  await tab.editor.fill((await tab.editor.inputValue()).replace("{", `{"text": "${"long ".repeat(100)}end",`));
  await tab.sees(`long end"}'`, ".check .command");
  await tab.follow("Save");
  assert.equal(count("shop-products", "price = 3400"), 2);

  await tab.open("items", { table: "shop-products", where: 'category = "kitchen"' });
  await tab.page.getByLabel("Select all").check();
  await tab.page.locator("tr:has-text('teapot') input").uncheck();
  admin("sql", `UPDATE "shop-products" SET sold = 1 WHERE product = 'bread-knife'`);
  await tab.press("Delete selected");
  await tab.sees("Delete 3 items of shop-products", "dialog[open]");
  await tab.press("Delete");
  await tab.sees("2 items deleted; 1 kept", ".outcome.attention");
  await tab.sees("11 items", ".size");
  // The size is loaded by itself, and can be newer than the list.
  await tab.page.locator(".items tr", { hasText: /french-press|kettle/ }).first().waitFor({ state: "detached" });
  assert.deepEqual((await column(tab, 1)).sort(), ["bread-knife", "teapot"]);
  assert.equal(await tab.page.locator(".items :checked").count(), 0);

  const before = admin("export", "shop-products");
  await tab.press("Export");
  await tab.field("CSV").check();
  const { content, report } = await tab.downloads("Download");
  await tab.submit({ opener: "Empty", values: { "Type its name to confirm": "shop-products" }, button: "Delete all items" });
  assert.equal(count("shop-products"), 0);
  await tab.press("Import");
  await tab.field("File").setInputFiles(file("products.csv", content));
  await tab.unfold("Encoding and CSV");
  await tab.fill({ "Types of the columns": report.match(/with (.*) in the field “Types of the columns”/)[1] });
  await tab.succeeds("Import");
  assert.equal(admin("export", "shop-products"), before);
});
