// Sends the simulator's form until its run has ended, and then shows the page that the node renders.

import { morph, parse } from "./dom.js";
import { fieldsOf } from "./forms.js";
import { showStep, startTimeline } from "./timeline.js";

/** The latencies of earlier runs outlive the page, for as long as its tab is open. */
const STORAGE_KEY = "slipring-curves";

let latestRun = 0;

/**
 * Returns the form of the finished run, or `null` if a later run has begun meanwhile.
 * @param {URLSearchParams} body
 * @param {Element | null} progress
 */
async function simulate(body, progress) {
  const number = ++latestRun;
  for (;;) {
    const response = await fetch("simulate", { method: "POST", body }).catch(() => null);
    const reply = parse((await response?.text().catch(() => "")) ?? "");
    if (number !== latestRun) return null;
    const finished = reply.getElementById("simulation");
    if (finished) return finished;
    const running = reply.getElementById("progress");
    const refusal = reply.querySelector(".error, main h1 + p")?.textContent;
    if (!running) throw new Error(refusal ?? "The node does not answer.");
    if (progress) morph(progress, running);
  }
}

/**
 * @param {HTMLFormElement} form
 * @param {URLSearchParams} fields
 * @returns {Promise<boolean>} whether the page shows this run now
 */
async function run(form, fields) {
  const progress = form.querySelector("#progress");
  form.ariaBusy = "true";
  const finished = await simulate(fields, progress).catch((/** @type {Error} */ error) => error);
  if (!finished) return false;
  form.ariaBusy = null;
  if (finished instanceof Error) {
    const message = Object.assign(document.createElement("span"), { className: "problem" });
    message.textContent = finished.message;
    progress?.replaceChildren(message);
    message.scrollIntoView({ block: "nearest" });
    return false;
  }
  morph(form, finished);
  sessionStorage.setItem(STORAGE_KEY, JSON.stringify(new FormData(form).getAll("curve")));
  showStep(Number(form.querySelector("#cursor")?.getAttribute("value")));
  return true;
}

/**
 * @param {HTMLFormElement} form
 * @param {SubmitEvent} event
 */
async function submit(form, event) {
  event.preventDefault();
  const times = event.submitter?.matches("[name=add]") ? [...form.querySelectorAll("#faults input")] : [];
  if (times.some((input) => input instanceof HTMLInputElement && !input.reportValidity())) return;
  if (!(await run(form, fieldsOf(form, event.submitter)))) return;
  const link = new URL(form.dataset.link ?? "", location.href).href;
  if (link !== location.href) history.pushState(null, "", link);
  const invalid = form.querySelector("[aria-invalid], div.problem");
  if (invalid instanceof HTMLElement) invalid.focus();
  const shown = event.submitter?.id === "run" ? form.querySelector("#latency-of-all-runs, #timeline") : null;
  if (!invalid) (form.querySelector("#failure .panel") ?? shown)?.scrollIntoView({ block: "nearest" });
}

/** @param {HTMLFormElement} form */
export function startSimulator(form) {
  startTimeline(form);
  form.addEventListener("submit", (event) => submit(form, event));
  addEventListener("popstate", () => {
    // A jump within the page is also an entry of the history.
    if (new URL(form.dataset.link ?? "", location.href).search !== location.search) location.reload();
  });
  const fields = fieldsOf(form);
  /** @type {string[]} */
  const curves = JSON.parse(sessionStorage.getItem(STORAGE_KEY) ?? "[]");
  curves.forEach((curve) => fields.append("curve", curve));
  void run(form, fields).then((isShown) => isShown && history.replaceState(null, "", form.dataset.link + location.hash));
}
