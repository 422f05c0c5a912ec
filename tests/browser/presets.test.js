// The presets of the simulator, as `slipring-sim serve` shows them.

import assert from "node:assert/strict";

import { urls } from "./cluster.js";
import { assertSameAsCommandLine, finished } from "./simulation.js";
import { inBrowser } from "./tab.js";

/** These are quick enough to be run a second time. */
const COMPARED = ["Availability", "Quorums", "Fresh replies"];

inBrowser("each preset shows its progress, and then its plots and figures", async (tab) => {
  await tab.page.goto(urls[0]);
  await tab.follow("Presets");
  await tab.page.locator("#progress progress").waitFor();
  const labels = await tab.texts(".picks a");
  assert.equal(labels.length, 14);
  for (const label of labels) {
    await tab.follow(label, ".picks");
    await finished(tab);
    assert.ok((await tab.page.locator(".figure .line").count()) > 1, label);
    await tab.inspect(`preset ${label}`);
    if (COMPARED.includes(label)) await assertSameAsCommandLine(tab);
  }
});
