// Switches between the languages of generated code, and copies it.

import { one } from "./dom.js";

const COPIED_MS = 2000;

/**
 * @param {HTMLButtonElement} button
 * @param {Element} code
 */
async function copy(button, code) {
  try {
    await navigator.clipboard.writeText(code.textContent ?? "");
    button.textContent = "Copied";
  } catch {
    // Outside localhost, a page without TLS has no clipboard.
    getSelection()?.selectAllChildren(code);
    button.textContent = document.execCommand("copy") ? "Copied" : "Selected";
  }
  setTimeout(() => (button.textContent = "Copy"), COPIED_MS);
}

export function startPrograms() {
  document.addEventListener("click", ({ target }) => {
    if (!(target instanceof HTMLButtonElement)) return;
    const programs = target.closest(".programs");
    if (!programs) return;
    if (target.matches(".copy")) return void copy(target, one(programs, "pre:not([hidden])", Element));
    const buttons = [...programs.querySelectorAll(".switch button")];
    buttons.forEach((button) => (button.ariaPressed = String(button === target)));
    programs.querySelectorAll("pre").forEach((code, at) => (code.hidden = buttons[at] !== target));
  });
}
