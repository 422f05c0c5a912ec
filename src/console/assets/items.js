// The query builder, paging backwards, and the editor. Items stay text here: `JSON.parse` would
// round their numbers.

import { one } from "./dom.js";

/** Attributes with these names need backquotes. */
const KEYWORDS = ["and", "or", "not", "in", "between", "true", "false", "null"];

/**
 * Returns one comparison in the language of `query`.
 * @param {{attribute: string, operator: string, type: string, value: string, upper: string}} parts
 */
function comparison({ attribute, operator, type, value, upper }) {
  const isPlain = /^[A-Za-z_]\w*$/.test(attribute) && !KEYWORDS.includes(attribute.toLowerCase());
  const name = isPlain ? attribute : `\`${attribute}\``;
  /** @param {string} text */
  const literal = (text) => (type === "S" ? `"${text.replace(/["\\]/g, "\\$&")}"` : text.trim());
  switch (operator) {
    case "between":
      return `${name} between ${literal(value)} and ${literal(upper)}`;
    case "begins with":
      return `begins_with(${name}, ${literal(value)})`;
    case "contains":
      return `contains(${name}, ${literal(value)})`;
    case "exists":
      return `attribute_exists(${name})`;
    case "does not exist":
      return `attribute_not_exists(${name})`;
    default:
      return `${name} ${operator} ${literal(value)}`;
  }
}

/** @param {HTMLElement} builder */
function startBuilder(builder) {
  const attribute = one(builder, "#attribute", HTMLInputElement);
  const operator = one(builder, "#operator", HTMLSelectElement);
  const type = one(builder, "#type", HTMLSelectElement);
  const value = one(builder, "#value", HTMLInputElement);
  const upper = one(builder, "#upper", HTMLInputElement);
  const condition = one(document, "[name=where]", HTMLInputElement);
  const add = () => {
    if (!attribute.value) return attribute.focus();
    const earlier = /\bor\b/i.test(condition.value) ? `(${condition.value})` : condition.value.trim();
    const parts = { attribute: attribute.value, operator: operator.value, type: type.value };
    const added = comparison({ ...parts, value: value.value, upper: upper.value });
    condition.value = earlier ? `${earlier} and ${added}` : added;
    attribute.value = value.value = upper.value = "";
    attribute.focus();
  };
  attribute.addEventListener("input", () => {
    const known = [...builder.querySelectorAll("option")].find((it) => it.dataset.type && it.value === attribute.value);
    if (known) type.value = ["N", "BOOL"].find((name) => name === known.dataset.type) ?? "S";
  });
  operator.addEventListener("change", () => {
    one(builder, "#upper-field", HTMLElement).hidden = operator.value !== "between";
    value.disabled = operator.value.includes("exist");
  });
  one(builder, "#add", HTMLElement).addEventListener("click", add);
  // Running the query also takes a comparison that was filled in but not added.
  condition.form?.addEventListener("submit", () => attribute.value && add());
}

/** Remembers from which page each page was reached, and the last list of each table. */
function startPaging() {
  const previous = document.getElementById("previous");
  const known = sessionStorage.getItem(`before ${location.href}`);
  if (previous instanceof HTMLAnchorElement && known) previous.href = known;
  document.addEventListener("click", ({ target }) => {
    if (target instanceof HTMLAnchorElement && target.id === "next") {
      sessionStorage.setItem(`before ${target.href}`, location.href);
    }
  });
  sessionStorage.setItem(`list ${one(document, "#query [name=table]", HTMLInputElement).value}`, location.href);
}

/** @param {HTMLFormElement} form */
function startEditor(form) {
  const back = one(document, ".back a", HTMLAnchorElement);
  back.href = sessionStorage.getItem(`list ${new URLSearchParams(location.search).get("table")}`) ?? back.href;
  let isEdited = false;
  form.addEventListener("input", () => (isEdited = true));
  document.addEventListener("saved", () => (isEdited = false));
  addEventListener("beforeunload", (event) => isEdited && event.preventDefault());
  form.addEventListener("keydown", (event) => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) form.requestSubmit();
  });
  for (const sibling of document.querySelectorAll(".sibling")) {
    one(sibling, ".take", HTMLElement).addEventListener("click", () => {
      const text = one(form, "textarea", HTMLTextAreaElement);
      text.value = one(sibling, "pre", HTMLElement).textContent ?? "";
      one(form, "[name=dialect]", HTMLInputElement).value = "plain";
      form.querySelectorAll(".switch button").forEach((it) => (it.ariaPressed = String(it.id === "plain")));
      text.focus();
      text.dispatchEvent(new Event("input", { bubbles: true }));
    });
  }
}

/**
 * Opens a table as soon as it is picked, so that the list never names another table than the page acts on.
 * @param {HTMLFormElement} form
 */
function startChooser(form) {
  form.addEventListener("change", () => form.requestSubmit());
  // The browser's Back button brings the picked name back.
  form.autocomplete = "off";
  addEventListener("pageshow", () => form.reset());
}

export function startItems() {
  const chooser = document.getElementById("chooser");
  if (chooser instanceof HTMLFormElement) startChooser(chooser);
  const builder = document.getElementById("builder");
  if (builder) {
    startBuilder(builder);
    startPaging();
  }
  const draft = document.getElementById("draft");
  if (draft instanceof HTMLFormElement) startEditor(draft);
}
