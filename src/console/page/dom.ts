import type { Named } from "../picture.js";
import { visible } from "./words.js";

/** What an element is made with: its class, listeners, and attributes by name. */
export interface Props {
  readonly class?: string | false;
  readonly [attribute: string]: string | number | boolean | null | undefined | ((event: MouseEvent) => void);
}

type Child = Node | string | null | undefined | false;

/** Makes an element. Text is always text: nothing here reads markup. */
export function el<Tag extends keyof HTMLElementTagNameMap>(
  tag: Tag,
  props: Props = {},
  ...children: Child[]
): HTMLElementTagNameMap[Tag] {
  const element = document.createElement(tag);
  decorate(element, props);
  element.append(...children.filter((child): child is Node | string => Boolean(child)));
  return element;
}

/** The same for drawings. */
export function svg(tag: string, props: Props = {}, ...children: Child[]): SVGElement {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  decorate(element, props);
  element.append(...children.filter((child): child is Node | string => Boolean(child)));
  return element;
}

function decorate(element: Element, props: Props): void {
  for (const [name, value] of Object.entries(props)) {
    if (value === undefined || value === false || value === null) continue;
    if (typeof value === "function") element.addEventListener(name, value as EventListener);
    else element.setAttribute(name, value === true ? "" : String(value));
  }
}

/** A path of names in any script: each part in its place, whichever way its letters run. */
export function pathText(path: string): HTMLElement {
  const parts = path.split("/").map((part) => el("bdi", { dir: "ltr" }, visible(part)));
  return el("span", {}, ...parts.flatMap((part, i) => (i === 0 ? [part] : ["/", part])));
}

/** A user or group by name, with the SID as its tooltip. */
export function account({ name, sid }: Named): HTMLElement {
  return el("bdi", { class: "account", title: sid !== "" && sid }, visible(name));
}

export function button(label: string, click: (event: MouseEvent) => void, look = "link"): HTMLButtonElement {
  return el("button", { type: "button", class: look, click }, label);
}

export function textInput(props: Props): HTMLInputElement {
  return el("input", {
    type: "text",
    autocomplete: "off",
    autocapitalize: "off",
    spellcheck: "false",
    ...props,
  });
}

export function labelled(label: string, input: Element): Element {
  return el("label", { class: "field" }, label, input);
}

/** A table; on a phone it shows the first `narrow` columns and the last. */
export function table(
  headings: readonly string[],
  narrow: number,
  body: HTMLTableSectionElement,
): HTMLElement {
  const isWide = (i: number) => i >= narrow && i < headings.length - 1;
  const cells = headings.map((heading, i) => el("th", { scope: "col", class: isWide(i) && "wide" }, heading));
  return el("div", { class: "card" }, el("table", {}, el("thead", {}, el("tr", {}, ...cells)), body));
}

/**
 * Keeps the children of `parent` as `items` say: one whose item has not changed stays as it is, with focus and selection, and
 * only what moved is moved. `besides`: what else they are drawn from.
 */
export function keep<Item>(
  parent: Element,
  items: readonly Item[],
  keyOf: (item: Item) => string,
  make: (item: Item) => Element,
  besides?: unknown,
): void {
  const there = new Map([...parent.children].map((child) => [child.getAttribute("data-key"), child]));
  items.forEach((item, i) => {
    const key = keyOf(item);
    const state = JSON.stringify([item, besides]);
    let child = there.get(key);
    there.delete(key);
    if (child === undefined || child.getAttribute("data-state") !== state) {
      const fresh = make(item);
      fresh.setAttribute("data-key", key);
      fresh.setAttribute("data-state", state);
      const focused = child?.contains(document.activeElement) ? document.activeElement?.textContent : null;
      child?.replaceWith(fresh);
      child = fresh;
      if (focused)
        [...fresh.querySelectorAll("button")].find((each) => each.textContent === focused)?.focus();
    }
    if (parent.children[i] !== child) parent.insertBefore(child, parent.children[i] ?? null);
  });
  for (const gone of there.values()) gone.remove();
}

/** An item of a list, which may have ended while its row is held in place. */
export type Held<Item> = Item & { readonly isGone?: true };

/**
 * The items to show in `parent`. While the pointer rests on one of its buttons, each row keeps its place, so that a click
 * hits what was aimed at. Its content is still the present one, and new items come last.
 */
export function heldInPlace<Item extends object>(
  parent: Element,
  shown: readonly Held<Item>[],
  present: readonly Item[],
  keyOf: (item: Item) => string,
): readonly Held<Item>[] {
  if (parent.querySelector(".actions:hover, button:hover") === null) return present;
  const unplaced = new Map(present.map((item) => [keyOf(item), item]));
  const placed = shown.map((item): Held<Item> => {
    const now = unplaced.get(keyOf(item));
    unplaced.delete(keyOf(item));
    return now ?? { ...item, isGone: true };
  });
  return [...placed, ...unplaced.values()];
}
