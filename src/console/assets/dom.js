// Finds, fetches and updates parts of the page.

/**
 * Returns the first match, which must exist and be of this type.
 * @template {Element} T
 * @param {ParentNode} parent
 * @param {string} selector
 * @param {new () => T} type
 * @returns {T}
 */
export function one(parent, selector, type) {
  const element = parent.querySelector(selector);
  if (!(element instanceof type)) throw new Error(`the page has no ${selector}`);
  return element;
}

/**
 * Parses HTML from the node. A parsed document runs no scripts.
 * @param {string} html
 */
export function parse(html) {
  return new DOMParser().parseFromString(html, "text/html");
}

/**
 * Gets a page or a part of one. Fails if the node does not answer in time, or does not serve.
 * @param {string} address
 */
export async function load(address) {
  const response = await fetch(address, { signal: AbortSignal.timeout(12_000) });
  if (response.status >= 500) throw new Error(`the node answers with status ${response.status}`);
  return parse(await response.text());
}

/**
 * Makes `present` look like `wanted` with few changes, so that focus, selection and scroll
 * positions stay. An element of the class `pinned` stays as it is.
 * @param {Node} present
 * @param {Node} wanted
 */
export function morph(present, wanted) {
  if (present.isEqualNode(wanted)) return;
  if (!(present instanceof Element && wanted instanceof Element)) {
    present.nodeValue = wanted.nodeValue;
    return;
  }
  if (present.matches("dialog[open], .own, .pinned, form[aria-busy]")) return;
  for (const name of present.getAttributeNames()) {
    if (!wanted.hasAttribute(name) && name !== "open") present.removeAttribute(name);
  }
  for (const { name, value } of wanted.attributes) {
    if (present.getAttribute(name) !== value) present.setAttribute(name, value);
  }
  morphChildren(present, [...wanted.childNodes]);
}

/**
 * Elements with an id are matched by it, and other nodes by their position.
 * @param {Element} parent
 * @param {ChildNode[]} children
 */
function morphChildren(parent, children) {
  const ids = new Set(children.map(idOf));
  [...parent.children].filter((child) => child.id && !ids.has(child.id)).forEach((child) => child.remove());
  children.forEach((wanted, at) => {
    const present = parent.childNodes[at];
    if (!present) parent.append(wanted);
    else if (idOf(present) === idOf(wanted) && present.nodeName === wanted.nodeName) morph(present, wanted);
    else if (idOf(present)) present.before(wanted);
    else present.replaceWith(wanted);
  });
  while (parent.childNodes.length > children.length) parent.lastChild?.remove();
}

/** @param {Node} node */
function idOf(node) {
  return node instanceof Element ? node.getAttribute("id") : null;
}
