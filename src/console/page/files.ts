import type { DirectoryListing, EntryView, PermissionsView, ShareDefinition } from "../picture.js";
import { button, el, keep, table } from "./dom.js";
import { showDetails } from "./file-details.js";
import {
  askDirectory,
  askOwnedDirectory,
  askPermissions,
  askRename,
  askRestore,
  at,
  childOf,
} from "./file-forms.js";
import { downloadUrl, watchNode } from "./live.js";
import { propose, tell } from "./question.js";
import { ask } from "./requests.js";
import { markStale } from "./stale.js";
import { uploadList } from "./uploads.js";
import { bytes, day, visible } from "./words.js";

const isInSnapshot = (path: string) => /^[^:]*:\/\.holdfast-snapshots(\/|$)/.test(path);
const permissionsText = ({ owner, group, mode }: PermissionsView) => visible(`${owner}:${group} ${mode}`);

async function download(click: Event, path: string): Promise<void> {
  click.preventDefault();
  try {
    el("a", { href: await downloadUrl(at(path)), download: true }).click();
  } catch (error) {
    tell("The download cannot begin", visible((error as Error).message));
  }
}

function link(path: string, isDirectory: boolean, name: string): Element {
  // A link of spaces alone could not be clicked.
  const text = name.trim() === "" ? `“${name}”` : name;
  if (isDirectory) return el("a", { href: `#files/${encodeURIComponent(path)}` }, visible(text));
  const click = (event: Event) => void download(event, path);
  return el("a", { href: `/file?${at(path)}`, download: true, click }, visible(text));
}

/** The shares and what lies in them: look, fetch, put, rename, remove. `here`: "demo:/a/b", empty for the list of shares. */
export function filesPage(): {
  readonly root: HTMLElement;
  open(path: string): void;
  paused(node: string, ms: number): void;
} {
  const crumbs = el("h1", { class: "crumbs" });
  const picker = el("input", { type: "file", multiple: true, hidden: true, "aria-hidden": "true" });
  const restore = button("Restore…", () => askRestore(childOf.bind(null, here), refresh), "plain");
  const tools = el(
    "div",
    { class: "tools" },
    restore,
    button("New directory", () => void newDirectory(), "plain"),
    button("Upload", () => picker.click(), "main"),
    picker,
  );
  const rows = el("tbody");
  const note = el("p", { class: "lead", role: "status" });
  const heading = el("h2", {});
  const ofDirectory = el("p", { class: "faint", hidden: true });
  const uploads = uploadList(() => void refresh());
  const root = el(
    "div",
    {},
    el("div", { class: "top" }, crumbs, tools),
    ofDirectory,
    uploads.root,
    heading,
    table(["Name", "Size", "Modified", ""], 2, rows),
    note,
  );
  let here = "";
  let listed: Promise<void> = Promise.resolve();
  let hasModes = false;

  let requests = 0;
  /** The paths of the rows. */
  let paths = new Set<string>();

  const refresh = async (): Promise<void> => {
    const [path, request, nodeWasLost] = [here, ++requests, watchNode()];
    const listing = await ask<DirectoryListing>("GET", `/folder?${at(path)}`).catch(
      async ({ message }: Error) => ({ entries: [], hasSnapshots: await hasSnapshots(path), error: message }),
    );
    if (request !== requests) return;
    const { entries, more, permissions, error }: Partial<DirectoryListing> & Listed = listing;
    if (error !== undefined) void nodeWasLost().then((lost) => (lost ? refresh() : undefined));
    markStale(rows, "loading", false);
    paths = new Set(entries.map(({ name }) => childOf(path, name)));
    hasModes = permissions !== undefined;
    restore.hidden = !listing.hasSnapshots;
    ofDirectory.hidden = !hasModes || isInSnapshot(path);
    if (permissions)
      ofDirectory.replaceChildren(
        `This directory: ${permissionsText(permissions)} `,
        permissionsButton(path, true, permissions),
      );
    entries.sort(
      (a, b) =>
        Number(b.folder) - Number(a.folder) || a.name.localeCompare(b.name, undefined, { numeric: true }),
    );
    keep(
      rows,
      entries,
      ({ name }) => name,
      (entry) => row(path, entry),
      path,
    );
    note.textContent =
      error ??
      (entries.length === 0 ? "This directory is empty." : more ? "Only the first thousand are shown." : "");
  };

  const restoreButton = (path: string) => button("Restore…", () => askRestore(path, refresh));
  const permissionsButton = (path: string, isDirectory: boolean, present: PermissionsView) =>
    button("Permissions…", () => askPermissions(path, isDirectory, present, refresh));

  const row = (directory: string, entry: EntryView): Element => {
    const path = childOf(directory, entry.name);
    const name = link(path, entry.folder, entry.name);
    const actions = el(
      "td",
      { class: "actions" },
      button("Details", () => showDetails(path, entry, link, restoreButton)),
    );
    if (isInSnapshot(directory)) actions.append(restoreButton(path));
    else if (directory !== "")
      actions.append(
        entry.permissions ? permissionsButton(path, entry.folder, entry.permissions) : "",
        button("Rename", () => askRename(directory, entry.name, refresh)),
        button("Delete", () => void remove(path, entry.folder)),
      );
    return el(
      "tr",
      {},
      el(
        "td",
        { class: entry.folder ? "path folder" : "path" },
        name,
        entry.permissions && el("span", { class: "under" }, permissionsText(entry.permissions)),
      ),
      el("td", { class: "number" }, entry.folder ? "–" : bytes(entry.size)),
      el("td", { class: "wide" }, day(entry.changedMs)),
      actions,
    );
  };

  const newDirectory = async () => {
    const parent = here;
    await listed;
    if (parent === here) (hasModes ? askOwnedDirectory : askDirectory)(parent, refresh);
  };
  const remove = (path: string, isDirectory: boolean) =>
    propose("delete-file", path, (hash) =>
      ask("DELETE", `/file?${at(path)}&folder=${isDirectory ? 1 : 0}&hash=${hash}`).finally(
        () => void refresh(),
      ),
    );
  const upload = (files: Iterable<File>) =>
    uploads.add(
      [...files].map((file) => ({ file, path: childOf(here, file.name) })),
      ({ path }) => paths.has(path),
    );

  picker.addEventListener("change", () => {
    upload(picker.files ?? []);
    picker.value = "";
  });
  root.addEventListener("dragover", (event) => event.preventDefault());
  root.addEventListener("drop", (event) => {
    event.preventDefault();
    if (here !== "") upload(event.dataTransfer?.files ?? []);
  });

  return {
    root,
    open(path) {
      here = path;
      markStale(rows, "loading", true);
      note.textContent = "";
      uploads.forgetDone();
      tools.hidden = path === "" || isInSnapshot(path);
      ofDirectory.hidden = true;
      restore.hidden = true;
      heading.textContent = path === "" ? "All shares" : "Contents";
      const parts = path.split("/").filter((part) => part !== "");
      crumbs.replaceChildren(
        el("a", { href: "#files" }, "Shares"),
        ...parts.flatMap((part, i) => {
          const to = `${parts.slice(0, i + 1).join("/")}${i === 0 ? "/" : ""}`;
          return [
            " / ",
            el("a", { href: `#files/${encodeURIComponent(to)}` }, visible(part.replace(/:$/, ""))),
          ];
        }),
      );
      listed = refresh();
    },
    paused: (node, ms) => uploads.paused(node, ms),
  };
}

interface Listed {
  readonly entries: EntryView[];
  readonly error?: string;
}

/** An operator restores on every share, also on one that she may not list. */
async function hasSnapshots(path: string): Promise<boolean> {
  const shares = await ask<ShareDefinition[]>("GET", "/shares").catch(() => []);
  return shares.some(({ name, settings }) => path.startsWith(`${name}:`) && !!settings["snapshots"]);
}
