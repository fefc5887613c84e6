import type { DomainView, Picture } from "../picture.js";
import { el, keep, table } from "./dom.js";
import { visible } from "./words.js";

const PROTOCOLS: Readonly<Record<string, string>> = { cifs: "SMB", HTTP: "WebDAV" };

/** Whether each node lets the users of the Active Directory domain in. */
export function domainSection(): { readonly root: HTMLElement; show(picture: Picture): void } {
  const rows = el("tbody");
  const none = el(
    "p",
    { class: "lead", hidden: true },
    "No node that responds has a domain. See docs/operating/domain.md to join one.",
  );
  const root = el(
    "section",
    {},
    el("h2", {}, "Active Directory domain"),
    table(["Node", "Domain", "Kerberos for", "winbind", "State"], 2, rows),
    none,
  );
  return {
    root,
    show({ domains }) {
      none.hidden = domains.length > 0;
      keep(rows, domains, ({ node }) => node, row);
    },
  };
}

function row({ node, name, kerberos, winbind, problems }: DomainView): Element {
  return el(
    "tr",
    {},
    el("td", {}, el("b", {}, node)),
    el("td", { class: "whole" }, visible(name)),
    el(
      "td",
      { class: "wide" },
      kerberos.map((service) => PROTOCOLS[service] ?? service).join(", ") || "none",
    ),
    el("td", { class: "wide" }, winbind ? "on" : "off"),
    el(
      "td",
      { class: "path" },
      problems.length === 0
        ? el("span", { class: "tag first good" }, "healthy")
        : el("span", { class: "tag first bad" }, "problem"),
      ...problems.map((problem) => el("span", { class: "under" }, visible(problem))),
    ),
  );
}
