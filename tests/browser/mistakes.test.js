// What a hurried visitor does by mistake: a second click, a held key, a stray space, or a click on
// something that has just changed.

import assert from "node:assert/strict";

import { admin, ask, createPeople, dynamodb, file, stored } from "./cluster.js";
import { inBrowser } from "./tab.js";

const UPDATE = "UPDATE people SET age = age + 1 WHERE id = 'user-000'";

await createPeople();

const age = () => stored("people", "user-000")[0].age;

/**
 * Returns a list that grows by each request which the tab posts to this address.
 * @param {{page: import("playwright-core").Page}} tab
 * @param {string} address
 */
function posted(tab, address) {
  /** @type {string[]} */
  const bodies = [];
  tab.page.on("request", (request) => request.url().endsWith(`/${address}`) && bodies.push(request.postData()));
  return bodies;
}

/**
 * Clicks twice, with the second click after the answer to the first.
 * @param {{page: import("playwright-core").Page}} tab
 * @param {import("playwright-core").Locator} button
 */
async function slowDoubleClick({ page }, button) {
  await button.click();
  await page.locator(".outcome.done").waitFor();
  await page.mouse.down({ clickCount: 2 });
  await page.mouse.up({ clickCount: 2 });
}

inBrowser("a statement runs once, also after a reload and Back", async (tab) => {
  const [before, sent] = [age(), posted(tab, "run")];
  await tab.open("items", { table: "people", where: UPDATE });
  await slowDoubleClick(tab, tab.control("Run the statement"));
  assert.ok(await tab.control("Run the statement").isDisabled());
  await tab.inspect("statement done");
  await tab.page.reload();
  await tab.open("tables");
  await tab.page.goBack();
  assert.deepEqual([sent.length, age()], [1, before + 1]);
});

inBrowser("Enter runs a command once, whether it is held or pressed twice", async (tab) => {
  const [{ keyboard, clock }, before, sent] = [tab.page, age(), posted(tab, "run")];
  await clock.install();
  await tab.open("command");
  await tab.fill({ Command: UPDATE });
  await keyboard.down("Enter");
  await tab.sees("Done");
  await clock.runFor(5000);
  await keyboard.down("Enter");
  await keyboard.up("Enter");
  assert.deepEqual([sent.length, age()], [1, before + 1]);

  await clock.pauseAt(Date.now() + 60_000);
  await tab.page.locator(".outcome").evaluate((outcome) => outcome.remove());
  await keyboard.press("Enter");
  await tab.sees("Done");
  await keyboard.press("Enter");
  assert.deepEqual([age(), sent.length], [before + 2, 2]);
});

inBrowser("a request that is sent twice on its way has one effect", async (tab) => {
  const before = age();
  await tab.page.route("**/run", async (route) => {
    await route.fetch();
    await route.continue();
  });
  await tab.open("items", { table: "people", where: UPDATE });
  await tab.press("Run the statement");
  await tab.sees("has arrived before");
  assert.equal(age(), before + 1);
});

inBrowser("a double click adds one node", async (tab) => {
  const sent = posted(tab, "playground");
  await tab.open("nodes");
  await slowDoubleClick(tab, tab.control("Add a node"));
  await tab.control("Join d").waitFor();
  assert.equal(sent.length, 1);
});

inBrowser("a space does not become a part of a name", async (tab) => {
  await tab.open("tables");
  await tab.press("Create a table");
  await tab.fill({ Name: "spaced", "Partition key": "id " });
  await tab.press("Create");
  await tab.sees("ends with a space", "dialog .error");
  await tab.inspect("key with a space");

  await tab.open("table", { table: "people" });
  const values = { Name: "by-name", "Partition key": "name", Projection: "city, age" };
  await tab.submit({ opener: "Create an index", values, button: "Create" });
  const { Table } = await dynamodb("DescribeTable", { TableName: "people" });
  const index = Table.GlobalSecondaryIndexes.find(({ IndexName }) => IndexName === "by-name");
  assert.deepEqual(index.Projection.NonKeyAttributes, ["city", "age"]);

  await tab.open("items", { table: "people" });
  await tab.unfold("Build the condition");
  await tab.fill({ Attribute: "age ", Value: "30" });
  await tab.press("Add");
  assert.equal(await tab.field("Condition").inputValue(), "age = 30");
});

inBrowser("a table and an index get only names that DynamoDB clients can use", async (tab) => {
  await tab.open("tables");
  await tab.press("Create a table");
  await tab.fill({ Name: "ab", "Partition key": "id" });
  await tab.press("Create");
  await tab.sees(/at least three characters$/, "dialog .error");

  await tab.open("table", { table: "people" });
  await tab.press("Create an index");
  await tab.fill({ Name: "by age", "Partition key": "name" });
  await tab.press("Create");
  await tab.sees('cannot use "by age" as the name of an index', "dialog .error");
  await tab.inspect("index with a space");
  assert.doesNotMatch(admin("tables") + admin("index", "list"), /^ab\b|by age/m);
});

inBrowser("an import and an export advise by the fields of their forms", async (tab) => {
  admin("create", "bills", "--key", "id");
  const advice = async (content, expected, values = {}) => {
    await tab.open("items", { table: "bills" });
    await tab.press("Import");
    await tab.field("File").setInputFiles(file("bills.csv", content));
    if (Object.keys(values).length > 0) await tab.unfold("Encoding and CSV");
    await tab.fill(values);
    await tab.press("Import");
    await tab.sees(expected, ".outcome:not(.running)");
    assert.doesNotMatch((await tab.texts(".outcome p")).join(), /--/);
  };
  await advice("number,amount\na,1\n", "with the field “Attribute that becomes the partition key”");
  await advice(Buffer.from("id,größe\na,1\n", "latin1"), "with the field “Encoding”");
  assert.ok(await tab.field("Encoding").isVisible());
  await tab.inspect("import in another encoding");
  await advice("id\na\n", "Invalid value 'western'", { Encoding: "western" });
  await advice("id;amount\na;1.000\n", "in the field “Decimal mark”", { "Types of the columns": "amount:N" });
  await advice("id,amount\na,12.5\n", "amount:N in the field “Types of the columns”");
  await tab.inspect("import of strings");
  await advice("id,amount\na,13\n", "the option “Replace the stored items");

  admin("put", "bills", "b", "{}", "--ttl", "3600");
  await tab.open("items", { table: "bills" });
  await tab.press("Export");
  await tab.press("Download");
  await tab.sees("the field “Attribute for the time to live”", ".outcome.attention");
  await tab.press("Export");
  await tab.unfold("Items with a time to live");
  await tab.fill({ "Attribute for the time to live": "until" });
  assert.match((await tab.downloads("Download")).content, /"until":\d+/);
});

inBrowser("a query that fails or finds nothing names its own cause", async (tab) => {
  admin("create", "sales", "--key", "id");
  admin("import", "sales", file("sales.csv", "id,amount\na,12.5\n"));
  for (const [where, expected] of [
    ["SELEC *", "expected SELECT"],
    ["SELECT * FROM sales LIMIT 1", "the field “Page size”, not LIMIT"],
    ["id = a", 'for a string, type "a"; for an attribute'],
    ["id = = 1", "cannot be used: Syntax error"],
    ["SELECT * FROM sales WHERE amount > 1", "amount is a string"],
    ["amount > 1", /amount is a string, but the condition has a number.*amount:N/],
  ]) {
    await tab.open("items", { table: "sales", where });
    await tab.sees(expected);
    const said = await tab.texts("#find p, #results :is(.error, .empty, .offer)");
    assert.doesNotMatch(said.join(), /--|quotes\.|single quotes|Expression/);
  }
  await tab.inspect("items of another type");
});

inBrowser("the builder begins each comparison anew", async (tab) => {
  await tab.open("items", { table: "people" });
  await tab.unfold("Build the condition");
  await tab.fill({ Attribute: "age", Operator: ">", Value: "30" });
  await tab.press("Add");
  await tab.fill({ Attribute: "address.city", Value: "Oslo" });
  await tab.press("Add");
  await tab.field("Attribute").pressSequentially("agent");
  await tab.fill({ Value: "007" });
  await tab.press("Add");
  await tab.fill({ Type: "Number", Attribute: "floor", Value: "2" });
  await tab.press("Add");
  const expected = 'age > 30 and address.city = "Oslo" and agent = "007" and floor = 2';
  assert.equal(await tab.field("Condition").inputValue(), expected);
});

inBrowser("the conflict of a new item ends with its key", async (tab) => {
  await tab.open("item", { table: "people" });
  const key = tab.field("Partition key: id (S)");
  const conflict = async () => {
    await key.fill("user-001");
    await tab.press("Save");
    await tab.sees("an item with this key exists");
  };
  await conflict();
  await key.fill("user-002");
  assert.equal(await tab.control("Save my draft anyway").count(), 0);

  // The key can also change while the node's answer is on its way.
  await conflict();
  await key.evaluate((input) => (input.value = "newcomer"));
  await tab.follow("Save my draft anyway");
  assert.deepEqual(stored("people", "newcomer"), [{ id: "newcomer" }]);
  assert.equal(stored("people", "user-001")[0].name, "Bo");
});

inBrowser("Commit does not apply what another operator has staged meanwhile", async (tab) => {
  const weights = () => ask("nodes").map((node) => node.weight);
  admin("cluster", "weight", "a", "2");
  await tab.open("nodes");
  admin("cluster", "weight", "b", "3");
  await tab.sees("b gets the weight 3", "#plan");
  await tab.press("Commit");
  await tab.sees("Nothing was committed", "#toasts");
  assert.deepEqual(weights(), [1, 1, 1]);
  await tab.inspect("plan changed");

  await tab.page.locator(`#commit [name="--plan"][value="${ask("cluster", "plan").number}"]`).waitFor({ state: "attached" });
  await tab.succeeds("Commit");
  assert.deepEqual(weights(), [2, 3, 1]);
});
