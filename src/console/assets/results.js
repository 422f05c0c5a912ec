// The results of a query: paging backwards, searching on, and selecting items.

import { load, morph, one } from "./dom.js";

/** Identifies the search that runs, if one does. */
let search = /** @type {symbol | null} */ (null);

/** Remembers this list for its table, and points Previous to the page from which it was reached. */
function rememberPage() {
  const previous = document.getElementById("previous");
  const known = sessionStorage.getItem(`before ${location.href}`);
  if (previous instanceof HTMLAnchorElement && known) previous.href = known;
  sessionStorage.setItem(`list ${one(document, "#query [name=table]", HTMLInputElement).value}`, location.href);
}

/**
 * Skips pages without a match, until there is one, the table ends or the visitor stops it.
 * @param {HTMLElement} button
 */
async function keepSearching(button) {
  const own = (search = search ? null : Symbol());
  const before = sessionStorage.getItem(`before ${location.href}`) ?? location.href;
  button.textContent = own ? "Stop" : "Keep searching";
  while (own && document.getElementById(button.id)) {
    const next = one(document, "#next", HTMLAnchorElement).href;
    const results = (await load(next).catch(() => null))?.getElementById("results");
    if (search !== own) return;
    if (!results) break;
    morph(one(document, "#results", HTMLElement), results);
    history.replaceState(null, "", next);
  }
  search = null;
  button.textContent = "Keep searching";
  sessionStorage.setItem(`before ${location.href}`, before);
  rememberPage();
}

function boxes() {
  return [.../** @type {NodeListOf<HTMLInputElement>} */ (document.querySelectorAll("tbody .select input"))];
}

function showSelection() {
  const button = document.getElementById("delete-selected");
  const all = document.getElementById("select-all");
  if (!(button instanceof HTMLButtonElement && all instanceof HTMLInputElement)) return;
  const selected = boxes().filter((box) => box.checked);
  button.disabled = selected.length === 0;
  button.value = selected.map((box) => box.value).join(" ");
  all.checked = selected.length > 0 && selected.length === boxes().length;
  one(document, "#selected-count", HTMLElement).textContent = `${selected.length} item${selected.length > 1 ? "s" : ""}`;
}

export function startResults() {
  rememberPage();
  document.addEventListener("updated", rememberPage);
  document.addEventListener("updated", showSelection);
  document.addEventListener("click", ({ target }) => {
    if (target instanceof HTMLAnchorElement && target.id === "next") {
      sessionStorage.setItem(`before ${target.href}`, location.href);
    }
    if (target instanceof HTMLButtonElement && target.id === "keep-reading") void keepSearching(target);
  });
  document.addEventListener("change", ({ target }) => {
    if (!(target instanceof HTMLInputElement && target.closest(".select"))) return;
    if (target.id === "select-all") boxes().forEach((box) => (box.checked = target.checked));
    showSelection();
  });
}
