// Signing in over TLS, roles, and pages of other origins. Each key is named after its role.

import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";

import { admin, createPeople, stored, urls } from "./cluster.js";
import { inBrowser } from "./tab.js";

const SECRET = process.env.SLIPRING_KEY_SECRET;

await createPeople();
admin("create", "mine", "--key", "id", "--mode", "leader");

async function signIn(tab, key) {
  await tab.fill({ "Access key id": key, Secret: SECRET });
  await tab.follow("Sign in");
}

inBrowser("a visitor signs in at the page that they asked for, and signs out", async (tab) => {
  await tab.open("item", { table: "people", key: "user-001" });
  await tab.fill({ "Access key id": "write", Secret: "not the secret" });
  await tab.press("Sign in");
  await tab.sees("The key id or the secret is wrong");
  await tab.inspect("sign in");
  await signIn(tab, "write");
  await tab.sees('"name": "Bo"', "textarea");
  await tab.inspect("signed in");
  const [cookie] = await tab.page.context().cookies();
  assert.ok(cookie.httpOnly && cookie.secure && cookie.sameSite === "Strict" && !cookie.value.includes(SECRET));
  await tab.follow("Sign out", "header");
  await tab.sees("Sign in to");
});

inBrowser("a page offers only what the key may do", async (tab) => {
  tab.expectErrors(/status of 403/);
  await tab.open("");
  await signIn(tab, "read-mine");
  assert.deepEqual(await tab.texts("nav a"), ["Items", "Tables", "Command"]);
  assert.deepEqual(await tab.texts("[name=table] option"), ["mine"]);
  assert.equal(await tab.control("New item").count(), 0);
  await tab.open("items", { table: "people" });
  await tab.sees("AccessDeniedException");
  await tab.inspect("denied");
});

inBrowser("a draft outlasts its session", async (tab) => {
  tab.expectErrors(/status of 403/);
  await tab.open("item", { table: "mine", key: "draft" });
  await signIn(tab, "write");
  await tab.editor.fill('{"kept": true}');
  const cookies = await tab.page.context().cookies();
  await tab.page.context().clearCookies();
  await tab.sees("You are signed out", "#signed-out");
  await tab.press("Save");
  await tab.sees("you are not signed in");
  await tab.page.context().addCookies(cookies);
  await tab.follow("Save");
  assert.deepEqual(stored("mine", "draft"), [{ id: "draft", kept: true }]);
});

inBrowser("a page on another port cannot act for the visitor", async (tab) => {
  // The refusal is only a part of a page and names no icon, so the browser looks for one in vain.
  tab.expectErrors(/status of 40[34]/);
  await tab.open("");
  await signIn(tab, "admin");
  const form = `<link rel="icon" href="data:,"><main><form method="post" action="${urls[0]}/console/run">
    <input name="line" value="drop people --confirm people"><button>Win</button></form></main>`;
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end(form));
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  await tab.page.goto(`http://127.0.0.1:${server.address().port}`);
  await tab.follow("Win");
  await tab.sees("takes changes only from its own pages", "body");
  assert.equal(stored("people", "user-001").length, 1);
});
