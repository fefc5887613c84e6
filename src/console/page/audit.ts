import type { AuditLine, AuditView } from "../picture.js";
import { account, button, el, pathText, table } from "./dom.js";
import { ask } from "./requests.js";
import { clock, date, visible } from "./words.js";

/** Each search reads files and is audited, so it waits for the end of the typing. */
const TYPING_MS = 400;
const TAGS: Readonly<Record<string, string>> = { ok: "good", refused: "bad" };

/** The latest lines of the nodes' audit logs. Each reading is audited too, so the page does not follow them. */
export function auditPage(): { readonly root: HTMLElement; refresh(): void } {
  const search = el("input", {
    type: "search",
    placeholder: "User, action, file or result",
    "aria-label": "Search these lines",
  });
  const rows = el("tbody");
  const notes = el("div", { class: "notes", role: "status" });
  const tools = el(
    "div",
    { class: "tools" },
    search,
    button("Refresh", () => void refresh(), "plain"),
  );
  const root = el(
    "div",
    {},
    el("div", { class: "top" }, el("h1", {}, "Audit log"), tools),
    notes,
    table(["Time", "User", "Client", "Node", "Action"], 2, rows),
  );
  let typing: ReturnType<typeof setTimeout> | undefined;
  const refresh = async () => {
    clearTimeout(typing);
    const word = search.value;
    const view = await ask<AuditView>("GET", `/audit?word=${encodeURIComponent(word)}`).catch(
      (error: Error) => error,
    );
    if (word !== search.value) return;
    const failed = view instanceof Error;
    notes.replaceChildren(
      ...(failed ? [view.message] : notesOn(view, word)).map((text) =>
        el("p", { class: "lead" }, visible(text)),
      ),
    );
    rows.replaceChildren(...(failed ? [] : view.lines.map(row)));
  };
  search.addEventListener("input", () => {
    clearTimeout(typing);
    typing = setTimeout(() => void refresh(), TYPING_MS);
  });
  return { root, refresh: () => void refresh() };
}

function notesOn({ lines, read, off, problems }: AuditView, word: string): string[] {
  const none = word === "" ? "There are no lines yet at" : "No line matches at";
  const shown = lines.length === 0 ? none : "The latest lines, newest first, of";
  const turnOn =
    "Add audit: { file: /var/log/holdfast/audit } to the configuration of each node, and restart it.";
  return [
    ...(read.length === 0 ? [] : [`${shown} ${read.join(", ")}.`]),
    ...(off.length === 0 ? [] : [`The audit log is off at ${off.join(", ")}. ${turnOn}`]),
    ...problems.map((problem) => `Some lines are missing. ${problem}`),
  ];
}

function row({ atMs, node, user, protocol, address, action, target, result, error }: AuditLine): Element {
  return el(
    "tr",
    {},
    el("td", { class: "whole" }, date(atMs) !== "today" && `${date(atMs)}, `, clock(atMs)),
    el("td", { class: "who" }, account(user)),
    el("td", { class: "wide faint" }, visible(`${protocol}, ${address}`)),
    el("td", { class: "wide" }, node),
    el(
      "td",
      { class: "path" },
      el("span", { class: `tag first ${TAGS[result] ?? "warn"}` }, visible(result)),
      el("b", {}, visible(action)),
      el("span", { class: "under" }, pathText(target)),
      error !== "" && el("span", { class: "under" }, visible(error)),
    ),
  );
}
