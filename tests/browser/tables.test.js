// Tables, indexes and expiry; Backup & Restore.

import assert from "node:assert/strict";

import { admin, ask, createPeople, dynamodb, eventually, stored } from "./cluster.js";
import { inBrowser } from "./tab.js";

await createPeople();

const row = (name) => `tr:has(td:text-is("${name}"), td :text-is("${name}"))`;

inBrowser("a table is created, altered, converted and dropped", async (tab) => {
  await tab.open("tables");
  await tab.press("Create a table");
  await tab.fill({ Name: "not a name", "Partition key": "customer", "Sort key": "at", Mode: "lww" });
  await tab.press("Create");
  await tab.sees("cannot stand in a table name", "dialog .error");
  await tab.fill({ Name: "orders", Type: "Number" });
  await tab.sees("slipring-admin create orders --key customer:N --sort at --mode lww", "dialog .check");
  await tab.inspect("create a table");
  await tab.succeeds("Create");
  await tab.sees("orders", "#all-tables");
  await tab.inspect("tables");

  await tab.follow("orders", "#all-tables");
  await tab.submit({ opener: "Change replication", values: { "Write quorum (W)": "3" }, button: "Change" });
  assert.equal(ask("describe", "orders").quorum.w, 3);
  await tab.submit({ opener: "Change replication", values: { "Write quorum (W)": "2" }, button: "Change" });
  await tab.submit({ opener: "Set the attribute", values: { Attribute: "until" }, button: "Set" });
  await tab.sees("Items expire at the time in until");
  const expiry = await dynamodb("DescribeTimeToLive", { TableName: "orders" });
  assert.equal(expiry.TimeToLiveDescription.AttributeName, "until");
  await tab.submit({ opener: "Convert to leader", button: "Convert" });
  await eventually("it is converted", () => ask("describe", "orders").mode === "leader");

  await tab.press("Drop", "#definition");
  await tab.fill({ "Type its name to confirm": "people" });
  await tab.press("Drop");
  await tab.sees("confirm", "dialog .error");
  await tab.fill({ "Type its name to confirm": "orders" });
  await tab.follow("Drop");
  assert.deepEqual(await tab.texts("#all-tables td:first-child"), ["kv", "people"]);
});

inBrowser("an index is created, verified and dropped", async (tab) => {
  await tab.open("table", { table: "people" });
  const values = { Name: "by-name", "Partition key": "name" };
  await tab.submit({ opener: "Create an index", values, button: "Create" });
  await tab.sees("active", row("by-name"));
  await tab.inspect("table");
  assert.match(await tab.succeeds("Verify", row("by-name")), /index verify people by-name/);
  await tab.submit({ opener: "Drop", within: row("by-name"), button: "Drop" });
  assert.doesNotMatch(admin("index", "list"), /by-name/);
});

inBrowser("a stream is turned on, watched and turned off", async (tab) => {
  admin("create", "tickets", "--key", "id", "--mode", "leader");
  await tab.open("table", { table: "tickets" });
  await tab.submit({ opener: "Turn on a stream", button: "Turn on" });
  await tab.sees("NEW_AND_OLD_IMAGES", "#stream");
  await tab.follow("Watch the changes");
  await tab.sees(/no records/i, "#newest-records");
  admin("put", "tickets", "t-1", '{"title": "<b>The printer is on fire</b>"}');
  await tab.sees("<b>The printer is on fire</b>", ".record:has-text('INSERT')");
  admin("put", "tickets", "t-1", '{"title": "The fire is out"}');
  await tab.sees("The fire is out", ".record:has-text('MODIFY')");
  await tab.inspect("stream");
  await tab.follow("← Table tickets");
  await tab.submit({ opener: "Turn the stream off", button: "Turn off" });
  await tab.sees("disabled", "#stream");
  admin("drop", "tickets", "--confirm", "tickets");
});

inBrowser("a backup is created, verified, restored and deleted", async (tab) => {
  await tab.open("");
  await tab.sees("The cluster has no backup");
  await tab.follow("Backups", "#health");
  await tab.inspect("backups empty");
  await tab.submit({ opener: "Create a backup", values: { Name: "nightly" }, button: "Create" });
  assert.match(await tab.succeeds("Verify", row("nightly")), /backup verify nightly/);
  admin("delete", "people", "user-007");

  await tab.press("Restore", row("nightly"));
  assert.equal(await tab.field("New name of people").inputValue(), "people-restored");
  assert.equal(await tab.page.locator("dialog[open] :checked").count(), 0);
  await tab.sees("the stream, point-in-time recovery and expiry by an attribute are off", "dialog[open]");
  await tab.field("All tables").check();
  assert.equal(await tab.page.locator("dialog[open] [type=checkbox]:not(:checked)").count(), 0);
  await tab.fill({ "New name of people": "people" });
  await tab.press("Restore");
  await tab.sees("people", "dialog .error");
  await tab.inspect("restore refused");
  await tab.press("Cancel");
  await tab.press("Restore", row("nightly"));
  await tab.page.getByRole("checkbox", { name: /^people / }).check();
  assert.match(await tab.succeeds("Restore"), /has no stream/);
  assert.deepEqual([stored("people", "user-007").length, stored("people-restored", "user-007").length], [0, 1]);

  await tab.submit({ opener: "Archive a table", values: { Table: "people" }, button: "Turn on" });
  await eventually("the archive has its base", () => ask("archive", "list")[0].spans.length > 0);
  await tab.page.reload();
  await tab.inspect("backups");
  const recovery = { opener: "Restore", within: "#point-in-time-recovery", button: "Restore" };
  await tab.submit({ ...recovery, values: { "Name of the new table": "people-latest" } });
  assert.equal(admin("export", "people-latest"), admin("export", "people"));

  admin("archive", "on", "people-latest");
  admin("drop", "people-latest", "--confirm", "people-latest");
  admin("create", "people-latest", "--key", "id", "--mode", "leader");
  admin("archive", "on", "people-latest");
  await tab.page.reload();
  const dropped = "#point-in-time-recovery tr:has-text('people-latest'):has-text('ended')";
  await tab.submit({ ...recovery, within: dropped, values: { "Name of the new table": "people-back" } });
  assert.equal(admin("export", "people-back"), admin("export", "people"));

  const confirmation = { "Type its name to confirm": "nightly" };
  await tab.submit({ opener: "Delete", within: row("nightly"), values: confirmation, button: "Delete" });
  assert.doesNotMatch(admin("backup", "list"), /nightly/);
});

inBrowser("the keyboard is enough, and a refresh disturbs nothing", async (tab) => {
  const { keyboard } = tab.page;
  const focused = () => tab.page.evaluate(() => document.activeElement.textContent);
  await tab.open("tables");
  for (const key of ["Tab", "Enter", "Tab", "Enter"]) await keyboard.press(key);
  await keyboard.type("typed");
  admin("create", "meanwhile", "--key", "id");
  await tab.sees("meanwhile", "#all-tables");
  await keyboard.press("Tab");
  await keyboard.type("id\n");
  await tab.sees("typed", "#all-tables");
  assert.equal(await focused(), "Create a table");
});

inBrowser("the command page prints what slipring-admin prints", async (tab) => {
  await tab.open("command");
  await tab.fill({ Command: "describe people --json" });
  await tab.press("Run");
  assert.deepEqual(JSON.parse(await tab.page.locator(".outcome pre").innerText()), ask("describe", "people"));
  await tab.fill({ Command: "nodes" });
  await tab.press("Run");
  await tab.sees("NODE", ".outcome th");
  await tab.inspect("command");
});

inBrowser("a dialog does not act on a later table of the same name", async (tab) => {
  admin("create", "twice", "--key", "id");
  await tab.open("table", { table: "twice" });
  // A refresh that finds no table would close the dialog.
  const pause = tab.page.locator("#pause");
  await pause.click();
  await tab.press("Drop", "#definition");
  admin("drop", "twice", "--confirm", "twice");
  admin("create", "twice", "--key", "successor");
  await pause.dispatchEvent("click");
  await tab.sees("successor", "#definition");
  await tab.fill({ "Type its name to confirm": "twice" });
  await tab.press("Drop");
  await tab.sees("The table was dropped", "dialog .error");
  assert.match(admin("tables"), /twice/);
});
