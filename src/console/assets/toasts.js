// Shows the outcomes of actions, and follows those that still run, also onto the next page.

import { load, morph, one, parse } from "./dom.js";
import { refresh } from "./live.js";

const POLL_MS = 500;

/** A quick success goes away by itself after this time. Other toasts stay until they are closed. */
const SHOWN_MS = 8000;

const STORAGE_KEY = "slipring-toasts";

/**
 * Returns an outcome that the node has not supplied.
 * @param {"failed" | "running"} state
 * @param {string} title
 * @param {string} text
 */
export function ownOutcome(state, title, text) {
  const outcome = one(parse('<div class="outcome"><strong></strong><p></p></div>'), "div", HTMLElement);
  outcome.classList.add(state);
  one(outcome, "strong", HTMLElement).textContent = title;
  one(outcome, "p", HTMLElement).textContent = text;
  return outcome;
}

/**
 * Polls an outcome until its job has ended. A failed poll is repeated, because the job goes on.
 * @param {HTMLElement} outcome
 */
export async function follow(outcome) {
  if (!outcome.dataset.poll) return;
  while (outcome.dataset.poll && outcome.isConnected) {
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
    const next = (await load(outcome.dataset.poll).catch(() => null))?.querySelector(".outcome");
    if (next) morph(outcome, next);
  }
  await refresh();
}

/**
 * Shows an outcome, and follows it until its job has ended.
 * @param {HTMLElement} outcome
 */
export async function toast(outcome) {
  const toasts = one(document, "#toasts", HTMLElement);
  const frame = one(parse('<div class="toast"><button aria-label="Close">×</button></div>'), "div", HTMLElement);
  one(frame, "button", HTMLElement).addEventListener("click", () => frame.remove());
  frame.prepend(outcome);
  toasts.querySelectorAll(".done").forEach((earlier) => earlier.parentElement?.remove());
  toasts.append(frame);
  if (outcome.matches(".done") && !outcome.querySelector("pre, .note code")) {
    setTimeout(() => frame.matches(":hover, :focus-within") || frame.remove(), SHOWN_MS);
  }
  await follow(outcome);
}

/**
 * Keeps an outcome for the next page of this tab.
 * @param {Element} outcome
 */
export function carryOver(outcome) {
  sessionStorage.setItem(STORAGE_KEY, (sessionStorage.getItem(STORAGE_KEY) ?? "") + outcome.outerHTML);
}

export function startToasts() {
  const carried = parse(sessionStorage.getItem(STORAGE_KEY) ?? "");
  sessionStorage.removeItem(STORAGE_KEY);
  [...carried.body.children].forEach((outcome) => outcome instanceof HTMLElement && toast(outcome));
  addEventListener("pagehide", () => document.querySelectorAll(".outcome[data-poll]").forEach(carryOver));
}
