// Moves the cursor of the simulator's timeline, and shows the sentence and the nodes of its step.

import { one } from "./dom.js";

/** How many sentences are shown before and after the cursor's. */
const BEFORE = 2;
const AFTER = 4;

/** Play shows each step for this time. */
const STEP_MS = 900;

let player = 0;

/** @param {SVGElement} step */
function textOf(step) {
  return one(step, "title", SVGElement).textContent;
}

function steps() {
  return [.../** @type {NodeListOf<SVGElement>} */ (document.querySelectorAll("#sequence .step"))];
}

/**
 * @param {SVGElement} step
 * @param {boolean} isCurrent
 */
function sentence(step, isCurrent) {
  const [item, time, text] = ["li", "span", "bdi"].map((name) => document.createElement(name));
  time.textContent = `${step.dataset.at} ms`;
  text.textContent = textOf(step);
  item.append(time, text);
  item.classList.toggle("remark", step.matches(".remark"));
  if (isCurrent) item.ariaCurrent = "step";
  return item;
}

/**
 * Replays the changes of the steps up to the cursor.
 * @param {SVGElement[]} past
 */
function showNodes(past) {
  /** @type {Map<string, string>} */
  const texts = new Map();
  for (const step of past) {
    /** @type {[number, string, string][]} */
    const changes = JSON.parse(step.dataset.changes ?? "[]");
    changes.forEach(([node, aspect, text]) => texts.set(`n${node}-${aspect}`, text));
  }
  for (const [id, text] of texts) {
    const cell = one(document, `#${id}`, HTMLElement);
    cell.textContent = text;
    cell.classList.toggle("alarming", id.endsWith("state") && text !== "up");
  }
}

/**
 * Puts the cursor on a step, if the page has a timeline.
 * @param {number} wanted
 */
export function showStep(wanted) {
  const all = steps();
  const at = Math.max(0, Math.min(wanted, all.length - 1));
  const current = all[at];
  if (!current) return;
  const cursor = one(document, "#cursor", HTMLInputElement);
  cursor.valueAsNumber = at;
  cursor.ariaValueText = `${current.dataset.at} ms: ${textOf(current)}`;
  all.forEach((step, index) => {
    step.classList.toggle("later", index > at);
    step.classList.toggle("current", index === at);
  });
  const first = Math.max(0, at - BEFORE);
  const shown = all.slice(first, first + BEFORE + AFTER + 1).map((step) => sentence(step, step === current));
  one(document, "#sentences", HTMLElement).replaceChildren(...shown);
  showNodes(all.slice(0, at + 1));
  one(document, "[name=fault-at]", HTMLInputElement).value = current.dataset.at ?? "0";

  const [x, frame] = [Number(current.dataset.x), one(document, "#sequence", HTMLElement)];
  one(frame, "#needle", SVGElement).setAttribute("transform", `translate(${x})`);
  const place = (x - frame.scrollLeft) / frame.clientWidth;
  if (place < 0.05 || place > 0.85) frame.scrollLeft = x - frame.clientWidth / 3;
}

/**
 * A click into the diagram chooses the nearest step, and the lane's node for the next fault.
 * @param {MouseEvent} event
 * @param {Element} diagram
 */
function choose({ clientX, clientY }, diagram) {
  const x = clientX - diagram.getBoundingClientRect().left;
  const distances = steps().map((step) => Math.abs(Number(step.dataset.x) - x));
  showStep(distances.indexOf(Math.min(...distances)));
  const lane = [...document.querySelectorAll(".lanes li")].find((it) => it.getBoundingClientRect().bottom > clientY);
  const node = lane?.textContent?.match(/^n(\d+)$/)?.[1];
  if (node) one(document, "[name=fault-node]", HTMLSelectElement).value = node;
}

function position() {
  return one(document, "#cursor", HTMLInputElement).valueAsNumber;
}

function stop() {
  clearInterval(player);
  player = 0;
  document.getElementById("play")?.replaceChildren("Play");
}

/** At the end, Play starts again from the first step. */
function play() {
  const isAtEnd = () => position() >= steps().length - 1;
  if (isAtEnd()) showStep(0);
  one(document, "#play", HTMLElement).textContent = "Stop";
  player = setInterval(() => {
    showStep(position() + 1);
    if (isAtEnd()) stop();
  }, STEP_MS);
}

/** @param {HTMLFormElement} form */
export function startTimeline(form) {
  form.addEventListener("submit", stop);
  form.addEventListener("input", ({ target }) => {
    if (target instanceof Element && target.id === "cursor") showStep(position());
  });
  form.addEventListener("keydown", (event) => {
    const by = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    const isInTimeline = event.target instanceof Element && event.target.closest("#sequence, .scrubber");
    if (!by || event.altKey || !isInTimeline) return;
    event.preventDefault();
    showStep(position() + by);
  });
  form.addEventListener("click", (event) => {
    if (!(event.target instanceof Element)) return;
    if (event.target.id === "play" && !player) play();
    else stop();
    if (event.target.id === "back") showStep(position() - 1);
    if (event.target.id === "forward") showStep(position() + 1);
    const diagram = event.target.closest("#sequence svg");
    if (diagram) choose(event, diagram);
  });
}
