// Keeps the page up to date, and says so when its node does not answer.

import { load, morph, one } from "./dom.js";

/** Every page fetches at least the cluster's health this often. */
const PULSE_S = 2;

/** A node that takes longer than this to answer counts as gone until it does. */
const SLOW_MS = 5000;

let updatedAt = Date.now();
let isPaused = false;
let latestRequest = 0;
let refreshing = 0;

/** Brings the whole page up to date, for example after an action. */
export async function refresh() {
  refreshing++;
  document.dispatchEvent(new Event("acted"));
  await update(location.href).finally(() => refreshing--);
}

/** @param {string} address */
async function update(address) {
  const request = ++latestRequest;
  const slow = setTimeout(() => showOffline(true), SLOW_MS);
  const fresh = await load(address).catch(() => null);
  clearTimeout(slow);
  if (request !== latestRequest) return;
  showOffline(!fresh);
  if (!fresh) return;
  const isSignedOut = fresh.getElementById("sign-in") !== null;
  one(document, "#signed-out", HTMLElement).hidden = !isSignedOut;
  document.body.classList.toggle("stale", isSignedOut);
  if (!isSignedOut) updatedAt = Date.now();
  for (const wanted of fresh.querySelectorAll(".live")) {
    const present = document.getElementById(wanted.id);
    // New records would push an open one away.
    if (present && !present.querySelector(".record[open]")) morph(present, wanted);
  }
  document.dispatchEvent(new Event("updated"));
}

/** @param {boolean} isOffline */
function showOffline(isOffline) {
  one(document, "#offline", HTMLElement).hidden = !isOffline;
  document.body.classList.toggle("stale", isOffline);
  if (!isOffline) return;
  showAge();
  const page = location.pathname.split("/").at(-1) + location.search;
  for (const link of one(document, "#peers", HTMLElement).querySelectorAll("a")) {
    link.href = new URL(page || "./", link.href).href;
  }
}

function showAge() {
  const seconds = Math.round((Date.now() - updatedAt) / 1000);
  const age = seconds < 120 ? `${seconds} s` : `${Math.round(seconds / 60)} min`;
  one(document, "#stale", HTMLElement).textContent = age;
  const isLive = !isPaused && !document.body.classList.contains("stale");
  document.getElementById("age")?.replaceChildren(isLive ? "live" : `${age} ago`);
}

/** A hidden or paused page asks for nothing, so that it costs the node nothing. */
async function poll() {
  const main = one(document, "#page", HTMLElement);
  for (let waited = PULSE_S; ; waited += PULSE_S) {
    await new Promise((resolve) => setTimeout(resolve, 1000 * PULSE_S));
    if (document.hidden || isPaused || refreshing) continue;
    const { refresh: seconds, source } = main.dataset;
    const isDue = seconds !== undefined && waited >= Number(seconds);
    // A whole page has the health in its header.
    if (!isDue || source) await update("pulse");
    if (!isDue || refreshing) continue;
    waited = 0;
    await update(source ?? location.href);
  }
}

export function startRefreshing() {
  const pause = document.getElementById("pause");
  pause?.addEventListener("click", () => {
    isPaused = !isPaused;
    pause.textContent = isPaused ? "Resume" : "Pause";
    showAge();
  });
  setInterval(showAge, 1000);
  void poll();
}
