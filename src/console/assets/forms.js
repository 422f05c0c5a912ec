// Opens dialogs, checks forms while they are edited, and sends them without leaving the page.

import { one, parse } from "./dom.js";
import { fill } from "./fragments.js";
import { refresh } from "./live.js";
import { allowRepeat, ignoreRepeatedInput, newKey, unlessRepeated } from "./repeats.js";
import { carryOver, follow, ownOutcome, toast } from "./toasts.js";

/** A form is checked once its visitor has stopped typing for this long. */
const CHECK_DELAY_MS = 200;

let checkTimer = 0;
let latestCheck = 0;

/**
 * Returns a form's fields. A file is represented by its name.
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} [submitter]
 */
export function fieldsOf(form, submitter) {
  const fields = [...new FormData(form, submitter)];
  return new URLSearchParams(fields.map(([name, value]) => [name, value instanceof File ? value.name : value]));
}

/**
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} submitter
 */
function addressOf(form, submitter) {
  return submitter?.getAttribute("formaction") ?? form.getAttribute("action") ?? "";
}

/**
 * Parses the reply to a form. A refusal that is not the console's own comes from a proxy.
 * @param {number} status
 * @param {string} text
 */
function replyOf(status, text) {
  const reply = parse(text);
  if (status < 400 || status >= 500 || reply.querySelector(".outcome")) return reply;
  const why = status === 413 ? "is too large for a proxy in front of the node" : "was refused on its way to the console";
  reply.body.replaceChildren(ownOutcome("failed", "Failed", `The request ${why} (status ${status}). Nothing was done.`));
  return reply;
}

/**
 * @param {string} address
 * @param {URLSearchParams} body
 * @param {HeadersInit} [headers]
 */
async function post(address, body, headers) {
  const response = await fetch(address, { method: "POST", body, headers });
  return replyOf(response.status, await response.text());
}

/**
 * Sends a file as the body, and shows the progress, which `fetch` cannot report.
 * @param {string} address
 * @param {File} file
 * @param {Element} result
 * @returns {Promise<Document>}
 */
function upload(address, file, result) {
  const bar = Object.assign(document.createElement("progress"), { max: file.size || 1, value: 0, ariaLabel: "Upload" });
  result.replaceChildren(ownOutcome("running", "Uploading", file.name));
  result.firstElementChild?.append(bar);
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.upload.onprogress = ({ loaded }) => (bar.value = loaded);
    request.onload = () => resolve(replyOf(request.status, request.responseText));
    request.onerror = reject;
    request.open("POST", address);
    request.setRequestHeader("Idempotency-Key", newKey());
    request.send(file);
  });
}

/** @param {HTMLFormElement} form */
async function check(form) {
  if (!form.dataset.check) return;
  const number = ++latestCheck;
  const reply = await post(form.dataset.check, fieldsOf(form)).catch(() => null);
  if (number !== latestCheck) return;
  form.querySelector(".check")?.replaceChildren(...(reply?.querySelector(".check")?.childNodes ?? []));
}

/**
 * Sends a form, and replaces the parts of the page that the reply supplies.
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} submitter
 * @returns {Promise<HTMLElement | null>} the outcome, if the reply is one
 */
async function send(form, submitter) {
  const address = addressOf(form, submitter);
  const fields = fieldsOf(form, submitter);
  const input = /** @type {HTMLInputElement | null} */ (form.querySelector("input[type=file]"));
  const file = input?.files?.[0];
  if (file && file.size > Number(input.dataset.bytesMax)) {
    return ownOutcome("failed", "Failed", "This file is too large for the console. Use slipring-admin import.");
  }
  // Without a table, a restore would take all of them.
  if (form.querySelector("[data-about]") && !form.querySelector("[data-about] [name]:checked")) {
    return ownOutcome("failed", "Failed", "Choose at least one table.");
  }
  const reply = file
    ? await upload(`${address}&${fields}`, file, one(form, ".result", Element))
    : await post(address, fields, { "Idempotency-Key": newKey() });
  const swapped = reply.querySelector(".swap");
  if (!swapped) return one(reply, ".outcome", HTMLElement);
  document.getElementById(swapped.id)?.replaceWith(swapped);
  if (submitter) document.getElementById(submitter.id)?.focus();
  return null;
}

/**
 * Makes the fields visible that an outcome names.
 * @param {HTMLFormElement} form
 * @param {HTMLElement} outcome
 */
function unfoldNamedFields(form, outcome) {
  for (const label of form.querySelectorAll("details label > span")) {
    if (outcome.textContent?.includes(`“${label.textContent}”`)) label.closest("details")?.setAttribute("open", "");
  }
}

/**
 * Shows an outcome, and follows it until its job has ended.
 * @param {HTMLFormElement} form
 * @param {HTMLElement} outcome
 * @param {boolean} isDryRun whether the form stays open, so that its visitor can go ahead
 */
async function conclude(form, outcome, isDryRun) {
  const result = form.querySelector(".result");
  if (result && (isDryRun || outcome.matches(".failed") || form.matches(".inline"))) {
    result.replaceChildren(outcome);
    unfoldNamedFields(form, outcome);
    outcome.scrollIntoView({ block: "nearest" });
    return follow(outcome);
  }
  form.closest("dialog")?.close();
  const next = outcome.dataset.then ?? (outcome.matches(".failed") ? undefined : form.dataset.then);
  if (next !== undefined) {
    document.dispatchEvent(new Event("saved"));
    if (next === "") return location.reload();
    carryOver(outcome);
    return location.assign(next);
  }
  if (outcome.dataset.download) {
    Object.assign(document.createElement("a"), { href: outcome.dataset.download, download: "" }).click();
  }
  if (!outcome.matches(".failed")) form.reset();
  // The visitor expects changes now, and looks at the page anew.
  document.querySelectorAll(".pinned").forEach((pinned) => pinned.classList.remove("pinned"));
  void refresh();
  await toast(outcome);
}

/**
 * Sends a form and shows its outcome. A form of the class `once` cannot be sent after a success.
 * @param {HTMLFormElement} form
 * @param {HTMLElement | null} submitter
 * @returns {Promise<boolean>} whether it has succeeded
 */
async function act(form, submitter) {
  form.ariaBusy = "true";
  const unknown = "The node has not answered, so this may or may not have been done. Check before you repeat it.";
  const outcome = await send(form, submitter).catch(() => ownOutcome("failed", "No answer", unknown));
  form.ariaBusy = null;
  form.querySelector(".result")?.replaceChildren();
  if (!outcome) return false;
  if (form.matches(".once") && !outcome.matches(".failed")) one(form, "button", HTMLButtonElement).disabled = true;
  await conclude(form, outcome, submitter?.matches(".dry-run") ?? false);
  return !outcome.matches(".failed");
}

/** @param {SubmitEvent} event */
async function submit(event) {
  const { target: form, submitter } = event;
  if (!(form instanceof HTMLFormElement) || form.method !== "post") return;
  event.preventDefault();
  if (form.ariaBusy) return;
  await unlessRepeated(`${addressOf(form, submitter)} ${fieldsOf(form, submitter)}`, () => act(form, submitter));
}

/** @param {HTMLButtonElement} opener */
async function open(opener) {
  const dialog = one(document, `#${opener.dataset.opens}-dialog`, HTMLDialogElement);
  const form = one(dialog, "form", HTMLFormElement);
  const subject = form.querySelector(".subject");
  // A confirmation that was typed for another subject must not count for this one.
  form.reset();
  if (subject instanceof HTMLInputElement) subject.value = opener.value;
  const filled = form.elements.namedItem(opener.dataset.field ?? "");
  if (filled instanceof HTMLInputElement) filled.value = opener.dataset.value ?? "";
  form.querySelector(".result")?.replaceChildren();
  const about = form.querySelector("[data-about]");
  about?.replaceChildren("Loading…");
  allowRepeat();
  dialog.showModal();
  if (about) await fill(about, `${about.getAttribute("data-about")}?${new URLSearchParams({ subject: opener.value })}`);
  const first = form.querySelector("input:not([type=hidden], [readonly]), select") ?? form.querySelector(".cancel");
  if (first instanceof HTMLElement) first.focus();
  void check(form);
}

/**
 * Makes the checkboxes of a fieldset follow the one that stands for all.
 * @param {HTMLInputElement} all
 */
function checkAll(all) {
  for (const input of all.closest("fieldset")?.querySelectorAll("input") ?? []) input.checked = all.checked;
}

export function startForms() {
  ignoreRepeatedInput();
  document.addEventListener("submit", submit);
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof HTMLButtonElement)) return;
    if (target.dataset.opens) void open(target);
    if (target.matches(".cancel")) target.closest("dialog")?.close();
  });
  document.addEventListener("input", ({ target }) => {
    if (target instanceof HTMLInputElement && target.matches("fieldset .all")) checkAll(target);
    const form = target instanceof Element ? target.closest("form") : null;
    clearTimeout(checkTimer);
    if (form) checkTimer = setTimeout(() => check(form), CHECK_DELAY_MS);
  });
}
