// The query form with its builder, and the editor. Items stay text here: `JSON.parse` would
// round their numbers.

import { one } from "./dom.js";
import { startResults } from "./results.js";

/** Attributes with these names need backquotes. */
const KEYWORDS = ["and", "or", "not", "in", "between", "true", "false", "null"];

/** @param {string} name */
function quotedName(name) {
  const isPlain = /^[A-Za-z_]\w*$/.test(name) && !KEYWORDS.includes(name.toLowerCase());
  return isPlain ? name : `\`${name.replaceAll("`", "\\`")}\``;
}

/**
 * Quotes each name in a path such as `address.lines[0]`.
 * @param {string} path
 */
function quotedPath(path) {
  return path.replace(/`[^`]*`|\[\d+\]|[^.[]+/g, (part) => (/^[`[]/.test(part) ? part : quotedName(part)));
}

/**
 * Returns one comparison in the language of `query`.
 * @param {{name: string, operator: string, type: string, value: string, upper: string}} parts
 */
function comparison({ name, operator, type, value, upper }) {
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
  const condition = one(document, "#query [name=where]", HTMLInputElement);
  /** @param {string} name */
  const columnNamed = (name) => [...builder.querySelectorAll("option")].find((it) => it.dataset.type && it.value === name);
  const column = () => columnNamed(attribute.value) ?? columnNamed(attribute.value.trim());
  /** Whether the visitor has picked the type of this comparison. */
  let isTypePicked = false;
  const showType = () => {
    const known = column()?.dataset.type;
    if (known) type.value = { N: "N", NS: "N", BOOL: "BOOL" }[known] ?? "S";
    else if (!isTypePicked) type.value = "S";
  };
  const showOperands = () => {
    one(builder, "#upper-field", HTMLElement).hidden = operator.value !== "between";
    value.disabled = operator.value.includes("exist");
  };
  const add = () => {
    if (!attribute.value.trim()) return attribute.focus();
    const earlier = /\bor\b/i.test(condition.value) ? `(${condition.value})` : condition.value.trim();
    // The name of a column may have a dot without being a path.
    const known = column();
    const name = known ? quotedName(known.value) : quotedPath(attribute.value.trim());
    const parts = { name, operator: operator.value, type: type.value };
    const added = comparison({ ...parts, value: value.value, upper: upper.value });
    condition.value = earlier ? `${earlier} and ${added}` : added;
    attribute.value = value.value = upper.value = "";
    operator.value = "=";
    isTypePicked = false;
    showType();
    showOperands();
    attribute.focus();
  };
  attribute.addEventListener("input", showType);
  type.addEventListener("change", () => (isTypePicked = true));
  operator.addEventListener("change", showOperands);
  one(builder, "#add", HTMLElement).addEventListener("click", add);
  // Running the query also takes a comparison that was filled in but not added.
  condition.form?.addEventListener("submit", () => attribute.value && add());
}

/**
 * Get needs the whole key.
 * @param {HTMLButtonElement} get
 */
function startGet(get) {
  const form = one(document, "#query", HTMLFormElement);
  const update = () => {
    const fields = new FormData(form);
    get.disabled = !fields.get("key") || fields.get("sort") === "" || (fields.get("sort-is") ?? "=") !== "=";
  };
  form.addEventListener("input", update);
  addEventListener("pageshow", update);
}

/** The link Items leads to the table that this tab has shown last. */
function rememberTable() {
  const table = new URLSearchParams(location.search).get("table") ?? sessionStorage.getItem("table");
  if (!table) return;
  sessionStorage.setItem("table", table);
  one(document, "nav [href=items]", HTMLAnchorElement).search = String(new URLSearchParams({ recent: table }));
}

/** @param {HTMLFormElement} form */
function startEditor(form) {
  const back = one(document, ".back a", HTMLAnchorElement);
  back.href = sessionStorage.getItem(`list ${new URLSearchParams(location.search).get("table")}`) ?? back.href;
  document.querySelector("#delete-dialog form")?.setAttribute("data-then", back.href);
  let isEdited = false;
  form.addEventListener("input", () => (isEdited = true));
  // The conflict of a new item is about its key, which any edit may change.
  if (!form.elements.namedItem("stored-key")) {
    form.addEventListener("input", () => one(form, ".result", Element).replaceChildren());
  }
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
 * Opens a table or index as soon as it is picked, so that the list never names another one than the page acts on.
 * @param {HTMLFormElement} form
 */
function startChooser(form) {
  form.addEventListener("change", () => form.requestSubmit());
  // The browser's Back button brings the picked name back.
  form.autocomplete = "off";
  addEventListener("pageshow", () => form.reset());
}

export function startItems() {
  rememberTable();
  [...document.forms].filter((form) => form.matches(".chooser")).forEach(startChooser);
  const get = document.getElementById("get");
  if (get instanceof HTMLButtonElement) startGet(get);
  const builder = document.getElementById("builder");
  if (builder) {
    startBuilder(builder);
    startResults();
  }
  const draft = document.getElementById("draft");
  if (draft instanceof HTMLFormElement) startEditor(draft);
}
