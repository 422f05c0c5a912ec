// The simulator in a playground's console: setup, client, faults, timeline and lessons.

import assert from "node:assert/strict";

import { assertSameAsCommandLine, finished, rowsShown, saved, verdicts } from "./simulation.js";
import { inBrowser } from "./tab.js";

const CURRENT = "#sentences [aria-current]";

async function run(tab, values, button = "Run") {
  await tab.fill(values);
  await tab.press(button);
  await finished(tab);
}

/** Moves the cursor to the first step with this text. */
async function stepTo(tab, text) {
  const steps = await tab.page.locator(".step").allTextContents();
  const at = steps.findIndex((step) => step.includes(text));
  assert.ok(at >= 0, `no step says "${text}" in\n${steps.join("\n")}`);
  await tab.page.getByLabel("Step", { exact: true }).fill(String(at));
  await tab.sees(text, CURRENT);
}

inBrowser("a setup runs, gets a fault, and is repeated by its link", async (tab) => {
  await tab.open("");
  await tab.follow("Simulator", "nav");
  await tab.follow("Your own setup");
  await finished(tab);
  const setup = { Name: "=first", Nodes: "4", "Read quorum (R)": "1", Latency: "Normal", "Packet loss (%)": "2" };
  await run(tab, { ...setup, Key: "<b>k</b>", Value: "<img src=x>", GETs: "15", PUTs: "15", Attempts: "1", Seed: "7" });
  assert.match((await verdicts(tab))["last get"], /^#\d+ “<img src=x>”/);
  const counts = (await rowsShown(tab)).slice(1).map((row) => row.slice(1, 4));
  assert.deepEqual(counts, [["get", "15", "0"], ["put", "15", "0"]]);

  await stepTo(tab, "the put is acknowledged");
  const at = await tab.field("At (ms)").inputValue();
  await run(tab, { Node: "n2" }, "Kill");
  await tab.sees(`${at} msn2 is killed`, CURRENT);
  await tab.sees("dead", "#n2-state");
  await tab.sees("the node accepts no connection", "#errors");
  await tab.inspect("simulator");
  await assertSameAsCommandLine(tab);
  assert.match((await saved(tab, "Latency (CSV)")).content, /^case,request,answered,.*\nall,get,\d+,/);
  assert.match((await saved(tab, "Plots of this run (SVG)")).content, /^<svg[^]*=first[^]*<polyline/);

  const [link, rows] = [tab.page.url(), await rowsShown(tab)];
  assert.equal((await tab.texts(".figure:first-child .lines li")).length, 3);
  assert.deepEqual(await tab.texts(".comparison td:first-child"), ["3", "3", "2", "2", "1", "1"]);
  const [form, plot] = await Promise.all(["#setup", ".figure"].map((it) => tab.page.locator(it).first().boundingBox()));
  assert.ok(plot.x > form.x + form.width, "the plot is not beside the form");
  await run(tab, {}, "Clear earlier runs");
  assert.deepEqual(await tab.texts(".figure:first-child .lines li"), ["1. =first (N 3, R 1, W 2, siblings, 1 fault)"]);
  await run(tab, {}, `Remove: Kill n2 at ${at} ms, for 1000 ms`);
  assert.notDeepEqual(await rowsShown(tab), rows);

  // Another node has no result of this run yet.
  await tab.open("simulator", new URL(link).searchParams, 1);
  await finished(tab);
  assert.deepEqual(await rowsShown(tab), rows);
  assert.equal(await tab.field("Value").inputValue(), "<img src=x>");
});

inBrowser("a setup that cannot work is refused beside its fields", async (tab) => {
  await tab.open("simulator", { "cluster.mode": "leader", "workload.gets": "5", "workload.puts": "5" });
  await finished(tab);
  await tab.fill({ "Read quorum (R)": "4", PUTs: "1000000000" });
  await tab.field("PUTs").press("Enter");
  await tab.sees("Must be 1 to 3 (n = 3)", "label:has([name='cluster.r'])");
  await tab.sees("from 0 to 20000", "label:has([name='workload.puts'])");
  assert.equal(await tab.page.evaluate(() => document.activeElement.name), "cluster.r");
  await tab.inspect("simulator refused");
});

inBrowser("the timeline is stepped by button, key and click", async (tab) => {
  await tab.open("simulator");
  await finished(tab);
  await tab.sees("is in partition", CURRENT);
  await stepTo(tab, "n0 stores #1");
  assert.deepEqual(await tab.texts(".holdings td:last-child"), ["#1 “milk”", "nothing", "nothing"]);
  await tab.press("Back");
  await tab.sees("nothing", "#n0-holds");
  await tab.page.keyboard.press("ArrowRight");
  await tab.sees("milk", "#n0-holds");
  await tab.page.getByLabel("Step", { exact: true }).press("End");
  assert.deepEqual(await tab.texts(".holdings td:last-child"), Array(3).fill("#1 “milk”"));
  await tab.page.locator(".step.store", { hasText: "n2 stores" }).click();
  await tab.sees("n2 stores", CURRENT);
  assert.equal(await tab.field("Node").inputValue(), "2");
  const faults = [
    ["Pause", "is paused", "paused"],
    ["Cut off", "is cut off", "cut off"],
    ["Slow down", "a hundred times", "slow"],
    ["Turn the clock", "jumps by -60000", "wrong clock"],
  ];
  for (const [button, sentence, state] of faults) {
    await run(tab, {}, button);
    await stepTo(tab, sentence);
    await tab.sees(state, "#n2-state");
  }
});

inBrowser("the first lesson plays by itself, and its client survives the default fault", async (tab) => {
  await tab.open("simulator");
  await finished(tab);
  assert.deepEqual((await tab.page.locator(".step text").allTextContents()).slice(0, 3), ["put", "store", "store"]);
  await tab.press("Play");
  await tab.sees("c0 asks n0 to put", CURRENT);
  await tab.press("Stop");
  await stepTo(tab, "is in partition");
  await run(tab, {}, "Kill");
  await stepTo(tab, "c0 tries n1 instead");
  await stepTo(tab, "the put is acknowledged");
  assert.equal(await tab.page.locator("#errors").count(), 0);
});

const LESSONS = {
  "A quorum write": "the put is acknowledged",
  "Two writers, one cart": "found #2 “milk, eggs” and #3 “milk, tea”",
  "Hinted handoff": "Hinted handoff:",
  "Read repair": "Read repair:",
  "Partition: sloppy quorum": "“milk, tea” as a hint",
  "Partition: strict quorum": "quorum not reached",
  "Electing a leader": "leads instead of",
  "A sick leader": "leads instead of",
};

inBrowser("each lesson opens on a finished run that shows its subject", async (tab) => {
  await tab.open("simulator");
  assert.deepEqual(await tab.texts(".picks a"), Object.keys(LESSONS));
  for (const [label, moment] of Object.entries(LESSONS)) {
    await tab.follow(label);
    await finished(tab);
    if (label === "Electing a leader") assert.equal(await tab.page.locator(".step.fault.current").count(), 1);
    await stepTo(tab, moment);
    await tab.inspect(`lesson ${label}`);
    await assertSameAsCommandLine(tab);
  }
});
