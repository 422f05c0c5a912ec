// Drives Chromium as a visitor would. A test fails on any error in the browser's log, and on any
// request to a host that is not a node.

import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { delimiter, join } from "node:path";
import { after, test } from "node:test";

import axe from "axe-core";
import { chromium } from "playwright-core";

import { urls } from "./cluster.js";

const executablePath = process.env.PATH.split(delimiter).map((folder) => join(folder, "chromium")).find(existsSync);
const browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
after(() => browser.close());

/** Declares a test that gets a tab of its own. */
export function inBrowser(name, steps) {
  test(name, async () => {
    const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, ignoreHTTPSErrors: true });
    context.setDefaultTimeout(60_000);
    const tab = new Tab(await context.newPage());
    try {
      await steps(tab);
      assert.deepEqual(tab.errors, []);
    } catch (error) {
      await tab.photograph(`failed ${name}`);
      throw error;
    } finally {
      await context.close();
    }
  });
}

class Tab {
  errors = [];
  #expected = [];

  constructor(page) {
    this.page = page;
    const report = (text) => this.#expected.some((pattern) => pattern.test(text)) || this.errors.push(text);
    page.on("pageerror", (error) => report(error.stack));
    page.on("console", (line) => ["error", "warning"].includes(line.type()) && report(line.text()));
    page.on("request", (it) => new URL(it.url()).hostname === "127.0.0.1" || report(`a request to ${it.url()}`));
  }

  /** Lets the log have errors that the test causes on purpose. */
  expectErrors(pattern) {
    this.#expected.push(pattern);
  }

  open(address, query = {}, node = 0) {
    return this.page.goto(`${urls[node]}/console/${address}?${new URLSearchParams(query)}`);
  }

  /** Returns the open dialog if there is one, because the page behind it cannot be used. */
  get #front() {
    return this.page.locator("dialog[open], body:not(:has(dialog[open]))");
  }

  control(name, within = this.#front) {
    return within.getByRole("button", { name, exact: true }).or(within.getByRole("link", { name, exact: true }));
  }

  /** Presses a button or follows a link, in the part of the page that the selector names. */
  press(name, within = "main") {
    return this.control(name, this.page.locator(`dialog[open], body:not(:has(dialog[open])) ${within}`)).click();
  }

  /** Presses something that leads to another page, and waits for that page. */
  async follow(name, within) {
    await Promise.all([this.page.waitForEvent("load"), this.press(name, within)]);
  }

  field(label) {
    const has = this.page.locator("span").getByText(label, { exact: true });
    return this.#front.locator("label:visible", { has }).locator("input, select").first();
  }

  /** Fills in fields by their labels. */
  async fill(values) {
    for (const [label, value] of Object.entries(values)) {
      const field = this.field(label);
      await ((await field.evaluate((it) => it.localName)) === "select" ? field.selectOption(value) : field.fill(value));
    }
  }

  /** Opens a dialog, fills it in, sends it, and waits for its success. */
  async submit({ opener, within, values = {}, button }) {
    await this.press(opener, within);
    await this.fill(values);
    await this.succeeds(button);
  }

  /** Presses a button, and returns the text of its toast once that reports a success. */
  async succeeds(button, within) {
    await this.page.locator(".toast, .outcome").evaluateAll((earlier) => earlier.forEach((it) => it.remove()));
    await this.press(button, within);
    const text = await this.page.locator(".outcome:not(.running)").innerText();
    assert.match(text, /^Done/);
    await this.page.locator(".toast").evaluateAll((toasts) => toasts.forEach((it) => it.remove()));
    return text;
  }

  /** Picks an option from a list that opens another page at once. */
  async choose(values) {
    await Promise.all([this.page.waitForEvent("load"), this.fill(values)]);
  }

  unfold(summary) {
    return this.page.locator("summary", { hasText: summary }).first().click();
  }

  /** Presses a button that starts an export, and returns the file and the report. */
  async downloads(button) {
    const [download, report] = await Promise.all([this.page.waitForEvent("download"), this.succeeds(button)]);
    return { content: readFileSync(await download.path(), "utf8"), report };
  }

  /** Waits until a part of the page has this text. */
  sees(text, within = "main") {
    return this.page.locator(within).filter({ hasText: text }).first().waitFor();
  }

  texts(selector) {
    return this.page.locator(selector).allInnerTexts();
  }

  get editor() {
    return this.page.locator("textarea");
  }

  photograph(name) {
    const path = join(process.env.SLIPRING_SCREENSHOTS, `${name.replaceAll(/\W+/g, "-")}.png`);
    return this.page.screenshot({ path, fullPage: true, caret: "initial" });
  }

  /** Checks the page's accessibility and its width in each of four looks. */
  async inspect(name) {
    await this.page.evaluate(axe.source);
    for (const [width, colorScheme] of [[390, "light"], [390, "dark"], [1280, "dark"], [1280, "light"]]) {
      const look = `${name} ${width} ${colorScheme}`;
      await this.page.setViewportSize({ width, height: 800 });
      await this.page.emulateMedia({ colorScheme });
      await this.page.evaluate(() => new Promise((painted) => requestAnimationFrame(() => requestAnimationFrame(painted))));
      if (process.env.SLIPRING_TEST_SCREENSHOTS) await this.photograph(look);
      const { violations } = await this.page.evaluate(() => window.axe.run({ resultTypes: ["violations"] }));
      assert.deepEqual(violations.flatMap(({ id, nodes }) => nodes.map((it) => `${id}: ${it.html}`)), [], look);
      assert.ok(await this.page.evaluate(() => document.body.scrollWidth <= innerWidth), `${look} is too wide`);
    }
  }
}
