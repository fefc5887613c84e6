import type { OpenFilesPage, OpenFileView, Picture } from "../picture.js";
import { account, button, el, type Held, heldInPlace, keep, pathText, table } from "./dom.js";
import { changeButton, whenAnswered } from "./question.js";
import { ask } from "./requests.js";
import { markStale } from "./stale.js";
import { howLong, visible } from "./words.js";

const ASK_AGAIN_MS = 2_000;

/** Every open file: by whom, where, and who waits for it. */
export function openPage(): {
  readonly root: HTMLElement;
  /** Shows the list from its newest file on. */
  begin(): void;
  show(picture: Picture): void;
} {
  const title = el("h1", {}, "Open files");
  const search = el("input", {
    type: "search",
    placeholder: "Path, user, client, protocol or node",
    "aria-label": "Search open files",
  });
  const rows = el("tbody");
  const note = el("p", { class: "lead", role: "status" });
  const earlier = button("Newer", () => void turn(-1), "plain");
  const later = button("Older", () => void turn(1), "plain");
  const pages = el("div", { class: "pages", hidden: true }, earlier, later);
  const order = el("small", {}, "then the newest");
  const newer = button("", () => void begin());
  newer.hidden = true;
  const root = el(
    "div",
    {},
    el("div", { class: "top" }, title, search),
    el("h2", {}, "Blocking files first", order, newer),
    table(["File", "User", "Protocol", "Share mode", "Lease", "Node", "Age", ""], 2, rows),
    el("div", { class: "top" }, note, pages),
  );
  let asked = 0;
  let from = 0;
  let step = 0;
  let upTo = 0;
  let forbidden = "";
  const wanted = () => `word=${encodeURIComponent(search.value)}&from=${from}&upTo=${upTo}`;
  let shown: readonly Held<OpenFileView>[] = [];
  const refresh = async (isNew = true) => {
    asked = Date.now();
    const query = wanted();
    if (isNew) markStale(rows, "loading", true);
    const page = await ask<OpenFilesPage>("GET", `/open-files?${query}`).catch((error: Error) => error);
    // The user has typed or turned the page meanwhile: that has a response of its own.
    if (query !== wanted()) return;
    markStale(rows, "loading", page instanceof Error);
    if (page instanceof Error) {
      note.textContent = visible(`The list is out of date: ${page.message}`);
      return;
    }
    const files = page.total === 1 ? "1 open file" : `${page.total.toLocaleString("en-US")} open files`;
    title.textContent = page.whole ? files : `More than ${files}`;
    from = page.from;
    // Nothing comes in above what somebody reads: it waits for a click.
    upTo = page.upTo;
    order.hidden = page.newer > 0;
    newer.hidden = page.newer === 0;
    newer.textContent = `Show ${page.newer.toLocaleString("en-US")} newer`;
    step = Math.max(step, page.files.length);
    shown = heldInPlace(rows, isNew ? [] : shown, page.files.map(steady), ({ handle }) => handle);
    keep(
      rows,
      shown,
      ({ handle }) => handle,
      (file) => row(file, forbidden),
      forbidden,
    );
    pages.hidden = page.found <= page.files.length;
    earlier.disabled = page.from === 0;
    later.disabled = page.from + page.files.length >= page.found;
    note.textContent = noteOn(page, search.value);
  };
  const turn = async (pagesOn: number) => {
    from = Math.max(0, from + pagesOn * step);
    await refresh();
    root.scrollIntoView();
  };
  const begin = () => {
    from = 0;
    upTo = 0;
    return refresh();
  };
  search.addEventListener("input", () => void begin());
  whenAnswered(() => {
    if (root.isConnected) void refresh();
  });
  return {
    root,
    begin: () => void begin(),
    show(picture) {
      if (forbidden !== picture.forbidden) asked = 0;
      forbidden = picture.forbidden;
      if (Date.now() - asked >= ASK_AGAIN_MS) void refresh(false);
    },
  };
}

function noteOn({ files, from, found, whole }: OpenFilesPage, word: string): string {
  if (found === 0 && whole) return word === "" ? "No file is open." : "No open file matches.";
  const number = (value: number) => value.toLocaleString("en-US");
  const shown =
    found === files.length
      ? ""
      : `${number(from + 1)} to ${number(from + files.length)} of ${number(found)}. `;
  return whole ? shown : `${shown}More files are open than the console searches: holdfast handles lists all.`;
}

function steady(file: OpenFileView): OpenFileView {
  return { ...file, sinceMs: file.sinceMs - (file.sinceMs % (file.sinceMs < 60_000 ? 1000 : 60_000)) };
}

function lockLines({ locks, lockCount }: OpenFileView): string[] {
  const more = lockCount - locks.length;
  return [
    ...locks.map((lock) => `Lock ${lock}`),
    ...(more > 0 ? [`and ${more.toLocaleString("en-US")} more`] : []),
  ];
}

function row(file: Held<OpenFileView>, forbidden: string): Element {
  const disabledFor = file.isGone ? "The file is closed." : forbidden;
  const at = file.file.lastIndexOf("/");
  return el(
    "tr",
    { class: file.isGone === true && "down" },
    el(
      "td",
      { class: "path" },
      el("b", {}, visible(file.file.slice(at + 1)) || "(share root)"),
      file.isGone && el("span", { class: "tag" }, "closed"),
      el(
        "span",
        { class: "under" },
        ...file.waiting.map((who) => el("span", { class: "tag warn" }, `blocks ${visible(who)}`)),
        pathText(file.file.slice(0, at + 1)),
      ),
      ...lockLines(file).map((line) => el("span", { class: "under" }, line)),
    ),
    el(
      "td",
      {},
      account({ name: file.who, sid: file.sid }),
      el("span", { class: "under" }, visible(file.from)),
      el("span", { class: "under narrow" }, `at ${file.node}`),
    ),
    el("td", { class: "wide" }, file.protocol),
    el("td", { class: "wide" }, file.othersMay),
    el("td", { class: "wide" }, file.lease || "–"),
    el("td", { class: "wide" }, file.node),
    el("td", { class: "number wide" }, howLong(file.sinceMs)),
    el(
      "td",
      { class: "actions" },
      changeButton("Move…", "move", file.session, disabledFor),
      changeButton("Close…", "close", file.handle, disabledFor),
    ),
  );
}
