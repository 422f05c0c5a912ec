// Shows a chart's values under the pointer, or at a cursor that the arrow keys move.

import { one } from "./dom.js";

/**
 * The interval on which each chart's cursor stands. It stays there while the chart moves on.
 * @type {WeakMap<Element, string>}
 */
const cursors = new WeakMap();

/** @param {Element} plot */
function intervalsOf(plot) {
  return [...plot.querySelectorAll("rect")];
}

/** @param {Element} plot */
function show(plot) {
  const chosen = intervalsOf(plot).find((interval) => interval.dataset.at === cursors.get(plot));
  for (const interval of intervalsOf(plot)) interval.classList.toggle("chosen", interval === chosen);
  const readout = one(plot, ".readout", HTMLElement);
  const text = chosen?.dataset.values ?? "";
  if (readout.textContent !== text) readout.textContent = text;
  readout.classList.toggle("left", Number(chosen?.getAttribute("x")) > 500);
}

/**
 * @param {Element} plot
 * @param {SVGElement | undefined} interval
 */
function choose(plot, interval) {
  cursors.set(plot, interval?.dataset.at ?? "");
  show(plot);
}

/** @param {KeyboardEvent} event */
function move(event) {
  const plot = event.target;
  if (!(plot instanceof HTMLElement && plot.matches(".plot")) || event.altKey) return;
  const all = intervalsOf(plot);
  const at = all.findIndex((interval) => interval.dataset.at === cursors.get(plot));
  const wanted = { ArrowLeft: at - 1, ArrowRight: at + 1, Home: 0, End: all.length - 1 }[event.key];
  if (wanted === undefined) return;
  event.preventDefault();
  choose(plot, all[Math.max(0, Math.min(wanted, all.length - 1))]);
}

/** @param {Event} event */
function plotOf({ target }) {
  return target instanceof Element ? target.closest(".chart .plot") : null;
}

export function startCharts() {
  document.addEventListener("keydown", move);
  document.addEventListener("pointerover", (event) => {
    const plot = plotOf(event);
    if (plot && event.target instanceof SVGRectElement) choose(plot, event.target);
  });
  document.addEventListener("focusin", (event) => {
    const plot = plotOf(event);
    if (plot && !cursors.get(plot)) choose(plot, intervalsOf(plot).at(-1));
  });
  for (const leaving of ["pointerout", "focusout"]) {
    document.addEventListener(leaving, (event) => {
      const plot = plotOf(event);
      if (plot && (leaving === "focusout" || plot !== document.activeElement)) choose(plot, undefined);
    });
  }
  document.addEventListener("updated", () => document.querySelectorAll(".chart .plot").forEach(show));
}
