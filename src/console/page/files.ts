import type { DirectoryListing, EntryView, PermissionsView } from "../picture.js";
import { button, el, keep, table } from "./dom.js";
import { showDetails } from "./file-details.js";
import { askOwnedDirectory, askPermissions, askRestore } from "./file-forms.js";
import { downloadUrl, nextWord, urlOf, watchNode } from "./live.js";
import { ask, askText, confirmed, inTurn, tell } from "./question.js";
import { bytes, day, pause, visible } from "./words.js";

const at = (path: string) => `path=${encodeURIComponent(path)}`;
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
  const restore = button("Restore…", () => askRestore(child, refresh), "plain");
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
  const uploads = el("div", { class: "card", hidden: true });
  const root = el(
    "div",
    {},
    el("div", { class: "top" }, crumbs, tools),
    ofDirectory,
    uploads,
    heading,
    table(["Name", "Size", "Modified", ""], 2, rows),
    note,
  );
  let here = "";
  let listed: Promise<void> = Promise.resolve();
  let hasModes = false;

  const child = (name: string) =>
    here === "" ? `${name}:/` : `${here}${here.endsWith("/") ? "" : "/"}${name}`;

  const refresh = async (): Promise<void> => {
    const path = here;
    const response = await fetch(urlOf(`/folder?${at(path)}`)).catch(() => null);
    if (response === null) return void nextWord().then(refresh);
    const {
      entries = [],
      more,
      permissions,
      hasSnapshots,
      error,
    } = (await response.json()) as Partial<DirectoryListing> & { error?: string };
    if (path !== here) return;
    hasModes = permissions !== undefined;
    restore.hidden = !hasSnapshots;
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
    keep(rows, entries, ({ name }) => name, row, here);
    note.textContent =
      error ??
      (entries.length === 0 ? "This directory is empty." : more ? "Only the first thousand are shown." : "");
  };

  const restoreButton = (path: string) => button("Restore…", () => askRestore(path, refresh));
  const permissionsButton = (path: string, isDirectory: boolean, present: PermissionsView) =>
    button("Permissions…", () => askPermissions(path, isDirectory, present, refresh));

  const row = (entry: EntryView): Element => {
    const path = child(entry.name);
    const name = link(path, entry.folder, entry.name);
    const actions = el(
      "td",
      { class: "actions" },
      button("Details", () => showDetails(path, entry, link, restoreButton)),
    );
    if (isInSnapshot(here)) actions.append(restoreButton(path));
    else if (here !== "")
      actions.append(
        entry.permissions ? permissionsButton(path, entry.folder, entry.permissions) : "",
        button("Rename", () => void rename(entry)),
        button("Delete", () => void remove(entry)),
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

  const attempt = async (title: string, run: () => Promise<unknown>) => {
    try {
      await run();
    } catch (error) {
      tell(title, (error as Error).message);
    }
    await refresh();
  };

  const newDirectory = async () => {
    await listed;
    if (hasModes) return askOwnedDirectory(child, refresh);
    const name = await askText("New directory", "Name", "", "Create");
    if (name) await attempt("The directory was not created", () => ask("POST", `/folder?${at(child(name))}`));
  };
  const rename = async ({ name }: EntryView) => {
    const to = await askText(`Rename ${name}`, "New name", name, "Rename");
    if (!to || to === name) return;
    const url = `/rename?${at(child(name))}&to=${encodeURIComponent(child(to))}`;
    await attempt("The rename failed", () => ask("POST", url));
  };
  const remove = async ({ name, folder }: EntryView) => {
    const effect = folder ? "Only an empty directory can be deleted." : "This cannot be undone.";
    if (!(await confirmed(`Delete ${name}?`, effect, "Delete"))) return;
    await attempt("The delete failed", () =>
      ask("DELETE", `/file?${at(child(name))}&folder=${folder ? 1 : 0}`),
    );
  };

  picker.addEventListener("change", () => {
    for (const file of picker.files ?? []) upload(file, child(file.name), false);
    picker.value = "";
  });
  root.addEventListener("dragover", (event) => event.preventDefault());
  root.addEventListener("drop", (event) => {
    event.preventDefault();
    if (here !== "")
      for (const file of event.dataTransfer?.files ?? []) upload(file, child(file.name), false);
  });

  const upload = (file: File, path: string, replace: boolean, before = ""): void => {
    const bar = el("progress", { max: Math.max(1, file.size), value: 0, "aria-label": file.name });
    const said = el("span", { class: "faint" }, bytes(file.size));
    const story = el("span", { class: "under story" }, before);
    const line = el("div", { class: "upload" }, el("b", {}, visible(file.name)), said, bar, story);
    uploads.append(line);
    uploads.hidden = false;
    const done = (whole: boolean) => {
      // What happened on the way stays readable: the rest may have taken no time.
      if (whole && story.textContent !== "") {
        bar.remove();
        said.textContent = `${bytes(file.size)}, done`;
        line.classList.add("done");
      } else line.remove();
      uploads.hidden = uploads.childElementCount === 0;
      void refresh();
    };
    const nodeWasLost = watchNode();
    const request = new XMLHttpRequest();
    request.open("PUT", urlOf(`/file?${at(path)}&replace=${replace ? 1 : 0}&changed=${file.lastModified}`));
    request.setRequestHeader("x-holdfast-console", "1");
    request.upload.addEventListener("progress", ({ loaded }) => {
      bar.value = loaded;
      said.textContent = `${bytes(loaded)} of ${bytes(file.size)}`;
    });
    const ended = async () => {
      if (request.status === 0 && (await nodeWasLost())) {
        line.remove();
        return upload(file, path, replace, "The node failed. The upload restarted on another node.");
      }
      done(request.status === 200);
      if (request.status === 200) return;
      const askToReplace = async () => {
        if (await confirmed(`Replace ${file.name}?`, "A file with this name already exists.", "Replace"))
          upload(file, path, true);
      };
      if (request.status === 409) return inTurn(() => void askToReplace());
      const response = request.responseText === "" ? "the console does not respond" : request.responseText;
      inTurn(() => tell(`${file.name} was not uploaded`, errorOf(response)));
    };
    request.addEventListener("loadend", () => void ended());
    request.send(file);
  };

  return {
    root,
    open(path) {
      here = path;
      for (const line of uploads.querySelectorAll(".done")) line.remove();
      uploads.hidden = uploads.childElementCount === 0;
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
    paused(node, ms) {
      for (const story of uploads.querySelectorAll(".upload:not(.done) .story"))
        story.textContent = `Failed over to ${node} after ${pause(ms)}.`;
    },
  };
}

function errorOf(response: string): string {
  try {
    return (JSON.parse(response) as { error?: string }).error ?? response;
  } catch {
    return response;
  }
}
