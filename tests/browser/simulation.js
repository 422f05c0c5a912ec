// What the tests of the simulator share: waiting for a run, and comparing it with the command line.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";

/** A preset can take minutes in a test build on a busy machine. */
const RUN_TIMEOUT_MS = 900_000;

/** Waits until the page shows the results of a run. */
export async function finished(tab) {
  await tab.page.locator("#simulation:not([aria-busy]) #share-and-save").waitFor({ timeout: RUN_TIMEOUT_MS });
}

/** Returns the cells of each row of the page's tables of figures. */
export function rowsShown(tab) {
  const cells = (rows) => rows.map((row) => [...row.cells].map((cell) => cell.textContent));
  return tab.page.locator(".figures-table tr").evaluateAll(cells);
}

/** Returns the figures beside the timeline, by their names. */
export async function verdicts(tab) {
  const pairs = (all) => all.map((it) => [it.firstChild.textContent, it.lastChild.textContent]);
  return Object.fromEntries(await tab.page.locator(".verdicts > div").evaluateAll(pairs));
}

/** Returns the path and the content of the file behind a link. */
export async function saved(tab, label) {
  const [download] = await Promise.all([tab.page.waitForEvent("download"), tab.press(label)]);
  const path = await download.path();
  return { path, content: readFileSync(path, "utf8") };
}

/** Runs the page's experiment file on the command line, which must print every figure of the page. */
export async function assertSameAsCommandLine(tab) {
  const [{ path }, seed] = [await saved(tab, "Experiment file (TOML)"), await tab.field("Seed").inputValue()];
  const output = execFileSync(process.env.SLIPRING_SIM, ["experiment", path, "--seed", seed], { encoding: "utf8" });
  const printed = output.split("\n").map((line) => line.split("|").slice(1, -1).map((cell) => cell.trim()).join("|"));
  const [rows, beside] = [await rowsShown(tab), Object.values(await verdicts(tab))];
  assert.ok(rows.length > 1);
  for (const row of beside.length > 0 ? [...rows, ["all", ...beside]] : rows) {
    assert.ok(printed.includes(row.join("|")), `${row.join("|")} is not in\n${output}`);
  }
}
