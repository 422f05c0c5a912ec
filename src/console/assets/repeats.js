// Keeps a form from acting twice: after a double click, a key that is held down, or a request that
// the browser sends again.

/** The same request is ignored for this long after it has succeeded. */
const REST_MS = 1000;

/** The last request, and the time from which it may be sent again. */
let latest = { request: "", freeAt: 0 };

/**
 * Carries out a request, unless it repeats the last one while that is under way or has just ended.
 * @param {string} request its address and its fields
 * @param {() => Promise<boolean>} act resolves to whether it has succeeded
 */
export async function unlessRepeated(request, act) {
  if (request === latest.request && performance.now() < latest.freeAt) return;
  const own = (latest = { request, freeAt: Infinity });
  let hasSucceeded = false;
  try {
    hasSucceeded = await act();
  } finally {
    own.freeAt = hasSucceeded ? performance.now() + REST_MS : 0;
  }
}

/** Lets the last request go again at once, because the visitor has opened a dialog for it. */
export function allowRepeat() {
  latest = { request: "", freeAt: 0 };
}

/** Returns the value of `Idempotency-Key`, by which the node knows a request that arrives twice. */
export function newKey() {
  // Browsers offer `randomUUID` only over HTTPS and on localhost.
  return crypto.getRandomValues(new Uint32Array(4)).join("-");
}

/** @param {EventTarget | null} target */
function isInActingForm(target) {
  return target instanceof Element && target.closest("form")?.method === "post";
}

/**
 * Ignores the second half of a double click, and the repeats of Enter. They could reach another
 * form than the first did, such as a dialog that has just opened, or Start in the place of Kill.
 */
export function ignoreRepeatedInput() {
  /** @param {Event} event */
  const ignore = (event) => {
    event.preventDefault();
    event.stopPropagation();
  };
  /** @param {MouseEvent} event */
  const click = (event) => {
    const button = event.target instanceof Element ? event.target.closest("button") : null;
    if (event.detail > 1 && isInActingForm(button)) ignore(event);
  };
  /** @param {KeyboardEvent} event */
  const keydown = (event) => {
    const breaksLine = event.target instanceof HTMLTextAreaElement && !event.ctrlKey && !event.metaKey;
    if (event.repeat && event.key === "Enter" && !breaksLine && isInActingForm(event.target)) ignore(event);
  };
  document.addEventListener("click", click, { capture: true });
  document.addEventListener("keydown", keydown, { capture: true });
}
