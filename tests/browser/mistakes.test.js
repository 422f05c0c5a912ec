// What a hurried visitor does by mistake: a second click, a held key, a stray space, or a click on
// something that has just changed.

import assert from "node:assert/strict";

import { admin, ask, createPeople, dynamodb, stored } from "./cluster.js";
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
