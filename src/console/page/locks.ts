import type { KeyView, LocksAndKeys, LockView, PartyView, Picture, Silence, Unfinished } from "../picture.js";
import { el, type Held, heldInPlace, keep, table } from "./dom.js";
import { changeButton, whenAnswered } from "./question.js";
import { ask } from "./requests.js";
import { silenceTag } from "./servers.js";
import { markStale } from "./stale.js";
import { visible } from "./words.js";

const ASK_AGAIN_MS = 1_500;
const TYPING_MS = 200;
/** A search examines every name, so the page rests so many times as long as the last one took. */
const REST = 9;
const REST_MAX_MS = 10_000;

type KeyShown = KeyView & { readonly transfer: Unfinished | undefined; readonly silence: Silence | null };

const number = (value: number) => value.toLocaleString("en-US");

/** Finds named locks and resume keys by name, and transfers them. */
export function locksPage(): { readonly root: HTMLElement; begin(): void; show(picture: Picture): void } {
  const search = el("input", {
    type: "search",
    placeholder: "Name, or a part of it",
    "aria-label": "Search locks and keys",
  });
  const failure = el("p", { class: "trouble", role: "status", hidden: true });
  const locks = section("Named locks", ["Lock", "Holder", "Waiters", ""], "No lock is held.", lockRow);
  const keys = section("Resume keys", ["Key", "Owner", "Value", ""], "No server has claimed a key.", keyRow);
  const lists = el("div", {}, locks.root, keys.root);
  const root = el(
    "div",
    { class: "named" },
    el("div", { class: "top" }, el("h1", {}, "Locks and keys"), search),
    failure,
    lists,
  );
  let forbidden = "";
  let moves: Picture["moves"] = [];
  let servers: Picture["groups"][number]["servers"] = [];
  let dueMs = 0;
  let requests = 0;
  let typing: ReturnType<typeof setTimeout> | undefined;
  const refresh = async (isNew: boolean) => {
    const [request, word, beganMs] = [++requests, search.value, Date.now()];
    dueMs = Infinity;
    if (isNew) markStale(lists, "loading", true);
    const found = await ask<LocksAndKeys>("GET", `/locks-and-keys?word=${encodeURIComponent(word)}`).catch(
      (error: Error) => error,
    );
    if (request !== requests) return;
    dueMs = Date.now() + Math.min(REST_MAX_MS, Math.max(ASK_AGAIN_MS, REST * (Date.now() - beganMs)));
    markStale(lists, "loading", found instanceof Error);
    failure.hidden = !(found instanceof Error);
    if (found instanceof Error) {
      failure.textContent = visible(`The lists are out of date: ${found.message}`);
      return;
    }
    const how = { isNew, isSearch: word !== "", forbidden };
    locks.show(found.locks, found.locksFound, how);
    const withTransfer = (key: KeyView): KeyShown => {
      const latest = moves.find((move) => move.key === key.name);
      const silence = servers.find(({ name }) => name === key.owner)?.silence ?? null;
      return { ...key, silence, transfer: latest?.from.includes(key.owner) ? latest.unfinished : undefined };
    };
    keys.show(found.keys.map(withTransfer), found.keysFound, how);
  };
  search.addEventListener("input", () => {
    clearTimeout(typing);
    typing = setTimeout(() => void refresh(true), TYPING_MS);
  });
  whenAnswered(() => {
    if (root.isConnected) void refresh(true);
  });
  return {
    root,
    begin: () => void refresh(true),
    show(picture) {
      const isDue = Date.now() >= dueMs || forbidden !== picture.forbidden;
      forbidden = picture.forbidden;
      moves = picture.moves;
      servers = picture.groups.flatMap((group) => group.servers);
      if (isDue) void refresh(false);
    },
  };
}

function section<Item extends { readonly name: string }>(
  title: string,
  headings: readonly string[],
  ifNone: string,
  cellsOf: (item: Item, forbidden: string) => readonly Element[],
) {
  const rows = el("tbody");
  const total = el("small");
  const none = el("p", { class: "lead" });
  let shown: readonly Held<Item>[] = [];
  const nameOf = ({ name }: Item) => name;
  const row = (item: Held<Item>, forbidden: string) =>
    el(
      "tr",
      { class: item.isGone === true && "down" },
      el(
        "td",
        { class: "path" },
        el("b", {}, visible(item.name)),
        item.isGone && el("span", { class: "tag" }, "gone"),
      ),
      ...cellsOf(item, item.isGone ? "It is gone." : forbidden),
    );
  return {
    root: el("section", {}, el("h2", {}, title, total), table(headings, headings.length, rows), none),
    show(
      items: readonly Item[],
      found: number,
      how: { isNew: boolean; isSearch: boolean; forbidden: string },
    ) {
      shown = heldInPlace(rows, how.isNew ? [] : shown, items, nameOf);
      keep(rows, shown, nameOf, (item) => row(item, how.forbidden), how.forbidden);
      total.textContent =
        found > items.length
          ? `${items.length} of ${number(found)}; search for the others`
          : found > 0
            ? number(found)
            : "";
      none.textContent = found > 0 ? "" : how.isSearch ? "None has that in its name." : ifNone;
    },
  };
}

/** A phone has no room for the table's headings, so each cell has its own. */
function cell(label: string, ...content: (Element | string | false | null)[]): Element {
  return el("td", { class: "path", "data-label": label }, el("div", {}, ...content));
}

function transferButtons(kind: "key" | "lock", name: string, disabledFor: string): Element {
  return el(
    "td",
    { class: "actions" },
    changeButton("Transfer…", `transfer-${kind}`, name, disabledFor),
    changeButton("Force…", `force-${kind}`, name, disabledFor),
  );
}

function lockRow(
  { name, holders, holderCount, waiters, waiterCount }: LockView,
  forbidden: string,
): Element[] {
  const close = ({ handle }: PartyView) =>
    el(
      "span",
      {},
      changeButton("Close…", "close", handle, forbidden),
      changeButton("Close now…", "close-now", handle, forbidden),
    );
  const parties = (first: readonly PartyView[], all: number, action?: typeof close) => [
    ...first.map((each) => party(each, action?.(each))),
    all === 0 && "–",
    all > first.length && el("span", { class: "under" }, `and ${number(all - first.length)} more`),
  ];
  return [
    cell("Holder", ...parties(holders, holderCount, close)),
    cell("Waiters", ...parties(waiters, waiterCount)),
    transferButtons("lock", name, forbidden || (waiterCount === 0 ? "No client waits for this lock." : "")),
  ];
}

function party({ who, value, token, tags, silence }: PartyView, action?: Element): Element {
  return el(
    "div",
    {},
    el("bdi", {}, visible(who)),
    token > 0 && el("span", { class: "faint" }, ` · token ${token}`),
    ...tags.map((tag) => el("span", { class: tag === "shared" ? "tag" : "tag warn" }, tag)),
    silenceTag(silence),
    action,
    value !== "" && el("code", { class: "under" }, visible(value)),
  );
}

function keyRow(
  {
    name,
    owner,
    group,
    isOrphaned,
    epoch,
    value,
    size,
    alarm,
    wantedBy,
    effect,
    transfer,
    silence,
  }: KeyShown,
  forbidden: string,
): Element[] {
  const under = (text: string) => el("span", { class: "under" }, visible(text));
  return [
    cell(
      "Owner",
      el("bdi", {}, visible(owner)),
      isOrphaned && el("span", { class: "tag bad" }, "orphaned"),
      silenceTag(silence),
      transfer !== undefined &&
        el(
          "span",
          { class: transfer.state === "failed" ? "tag bad" : "tag warn" },
          `transfer ${transfer.state}`,
        ),
      under(`${group === "" ? "" : `group ${group}, `}epoch ${epoch}`),
      wantedBy !== "" && under(`${wantedBy} waits for it`),
      !!transfer?.error && under(transfer.error),
    ),
    cell(
      "Value",
      value === "" ? "–" : el("code", {}, visible(value)),
      under(size),
      alarm !== "" && under(`alarm: ${alarm}`),
      effect !== null &&
        el(
          "span",
          { class: "under" },
          el(
            "span",
            { class: effect.unresolved ? "tag bad" : "tag warn" },
            `${effect.unresolved ? "unresolved" : "unfinished"} effect`,
          ),
          el("code", {}, visible(effect.intent)),
          effect.unresolved !== "" && under(effect.unresolved),
        ),
    ),
    transferButtons("key", name, forbidden),
  ];
}
