// Loads the parts of a page that take time or that few visitors open, once they can be seen.

import { load } from "./dom.js";

/** The fragments load one after the other, because each may scan a part of a table. */
let queue = Promise.resolve();

/** @type {WeakSet<Element>} */
let watched = new WeakSet();

/**
 * @param {Element} element
 * @param {string} address
 */
export async function fill(element, address) {
  const reply = await load(address).catch(() => null);
  element.replaceChildren(...(reply?.querySelector(".fragment, .error")?.childNodes ?? ["The node has not answered."]));
}

export function startFragments() {
  const observer = new IntersectionObserver((entries) => {
    for (const { target } of entries.filter((entry) => entry.isIntersecting)) {
      observer.unobserve(target);
      queue = queue.then(() => fill(target, target.getAttribute("data-load") ?? ""));
    }
  });
  const watch = () => {
    for (const element of document.querySelectorAll("[data-load]:not(details:not([open]) *)")) {
      if (!watched.has(element)) observer.observe(element);
      watched.add(element);
    }
  };
  document.addEventListener("toggle", watch, { capture: true });
  document.addEventListener("updated", watch);
  document.addEventListener("acted", () => (watched = new WeakSet()));
  watch();
}
