import type { AceView, AclView, EntryView, VersionView } from "../picture.js";
import { account, el, table } from "./dom.js";
import { tell } from "./question.js";
import { ask } from "./requests.js";
import { bytes, clock, date, visible } from "./words.js";

/** Makes the link that downloads a file or opens a directory. */
type Link = (path: string, isDirectory: boolean, text: string) => Element;

/** Shows the ACL and the previous versions of a file or directory. */
export function showDetails(
  path: string,
  { name, folder, permissions }: EntryView,
  link: Link,
  restore: (path: string) => Element,
): void {
  const section = <View>(title: string, route: string, draw: (view: View) => Element[]) => {
    const body = el("div", {}, faint("Loading"));
    ask<View>("GET", `${route}?path=${encodeURIComponent(path)}`).then(
      (view) => body.replaceChildren(...draw(view)),
      (error: Error) => body.replaceChildren(faint(error.message)),
    );
    return el("section", {}, el("h3", {}, title), body);
  };
  const versionRow = (version: VersionView) =>
    el(
      "tr",
      {},
      el("td", {}, link(version.path, folder, `${date(version.snapshotMs)}, ${clock(version.snapshotMs)}`)),
      el("td", { class: "number" }, folder ? "–" : bytes(version.size)),
      el("td", { class: "actions" }, restore(version.path)),
    );
  const versionList = ({ versions }: { versions: VersionView[] | null }) => {
    if (versions === null)
      return [faint("None: they need the share's setting snapshots, and a path outside a snapshot.")];
    if (versions.length === 0) return [faint("No recent snapshot has it.")];
    return [table(["Snapshot", "Size", ""], 2, el("tbody", {}, ...versions.map(versionRow)))];
  };
  tell(
    name,
    el(
      "div",
      { class: "broad" },
      permissions === undefined && section("Permissions", "/acl", acl),
      section("Previous Versions", "/versions", versionList),
    ),
  );
}

const faint = (text: string) => el("p", { class: "faint" }, visible(text));

function acl({ owner, group, inherits, entries }: AclView): Element[] {
  const fact = (name: string, value: Element | string) => [el("dt", {}, name), el("dd", {}, value)];
  return [
    el(
      "dl",
      {},
      ...fact("Owner", owner === null ? "none" : account(owner)),
      ...fact("Group", group === null ? "none" : account(group)),
      ...fact("Inheritance", inherits ? "on" : "off"),
    ),
    entries === null
      ? faint("No ACL: all users of the share have full access.")
      : entries.length === 0
        ? faint("Empty ACL: only the owner and administrators can change it.")
        : table(["Account", "Applies to", "Rights"], 1, el("tbody", {}, ...entries.map(aceRow))),
  ];
}

function aceRow({ allow, account: named, rights, appliesTo, inherited }: AceView): Element {
  return el(
    "tr",
    {},
    el("td", {}, account(named), inherited && el("span", { class: "tag" }, "inherited")),
    el("td", { class: "wide" }, appliesTo),
    el(
      "td",
      { class: "number" },
      el("span", { class: `tag first ${allow ? "good" : "bad"}` }, allow ? "allow" : "deny"),
      rights,
    ),
  );
}
