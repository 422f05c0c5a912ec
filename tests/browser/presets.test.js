// The presets of the simulator, as `slipring-sim serve` shows them.

import assert from "node:assert/strict";

import { CLAIMS, Figures } from "./claims.js";
import { urls } from "./cluster.js";
import { assertSameAsCommandLine, finished } from "./simulation.js";
import { inBrowser } from "./tab.js";

/** These are quick enough to be run a second time. */
const COMPARED = ["Availability", "Quorums", "Fresh replies"];

/** Checks each sentence of the summary against the figures on the page. */
async function assertSummaryHolds(tab, label) {
  const cells = (tables) => tables.map((it) => [...it.rows].map((row) => [...row.cells].map((cell) => cell.textContent)));
  const figures = new Figures(await tab.page.locator(".figures-table table").evaluateAll(cells));
  assert.deepEqual(await tab.texts("#introduction .summary"), [Object.keys(CLAIMS[label]).join(" ")]);
  for (const [sentence, holds] of Object.entries(CLAIMS[label])) {
    assert.ok(holds(figures), `${label}: ${sentence}`);
  }
}

inBrowser("each preset shows its progress, and then figures that bear its summary out", async (tab) => {
  await tab.page.goto(urls[0]);
  await tab.follow("Presets");
  await tab.page.locator("#progress progress").waitFor();
  const labels = await tab.texts(".picks a");
  assert.equal(labels.length, 14);
  for (const label of labels) {
    await tab.follow(label, ".picks");
    await finished(tab);
    assert.ok((await tab.page.locator(".figure .line").count()) > 1, label);
    await assertSummaryHolds(tab, label);
    await tab.inspect(`preset ${label}`);
    if (label === "Quorums") {
      await tab.sees("Source: Dynamo Simulator", "#introduction");
      const published = await tab.texts("#beside-the-published-means td:last-child");
      assert.deepEqual(published, ["29.22", "44.84", "42.78", "30.13"]);
    }
    if (COMPARED.includes(label)) await assertSameAsCommandLine(tab);
  }
});
