/** Rows that are out of date look so, and cannot be clicked. They can still be read and copied. */
type Cause = "loading" | "no quorum" | "no response";

const causes = new WeakMap<Element, Set<Cause>>();

/** An element is stale while any cause holds. */
export function markStale(element: Element, cause: Cause, holds: boolean): void {
  const all = causes.get(element) ?? new Set();
  causes.set(element, all);
  if (holds) all.add(cause);
  else all.delete(cause);
  element.classList.toggle("stale", all.size > 0);
  if (all.size > 0) element.setAttribute("aria-disabled", "true");
  else element.removeAttribute("aria-disabled");
}

// The style sheet stops the pointer, but not the keyboard.
document.addEventListener(
  "click",
  (event) => {
    if (!(event.target as Element).closest(".stale :is(a, button)")) return;
    event.preventDefault();
    event.stopPropagation();
  },
  { capture: true },
);
