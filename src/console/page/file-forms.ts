/** The forms of the page Files. */
import type { PermissionsView, TreeChanged } from "../picture.js";
import { el, labelled, textInput } from "./dom.js";
import { askForm, askWalk } from "./question.js";
import { ask } from "./requests.js";
import { visible } from "./words.js";

type Refresh = () => Promise<void>;

const SKIPPED_SHOWN = 20;
export const at = (path: string) => `path=${encodeURIComponent(path)}`;
const note = (text: string) => el("p", { class: "faint" }, text);
const progressLine = () => el("p", { class: "faint", role: "status" });

/** Inputs for owner, group and mode. `unlessTyped` is what an empty one stands for. */
export function permissionInputs(unlessTyped: PermissionsView): { root: Element; value(): PermissionsView } {
  const owner = textInput({ placeholder: unlessTyped.owner });
  const group = textInput({ placeholder: unlessTyped.group });
  const mode = textInput({ placeholder: unlessTyped.mode });
  return {
    root: el(
      "div",
      { class: "permissions" },
      labelled("Owner", owner),
      labelled("Group", group),
      labelled("Mode", mode),
    ),
    value: () => ({ owner: owner.value.trim(), group: group.value.trim(), mode: mode.value.trim() }),
  };
}

/** The path of a name in a directory. The names in "" are the shares. */
export const childOf = (directory: string, name: string): string =>
  directory === "" ? `${name}:/` : `${directory}${directory.endsWith("/") ? "" : "/"}${name}`;

export function askDirectory(parent: string, refresh: Refresh): void {
  const name = textInput({ required: true });
  askForm(`New directory in ${parent}`, [labelled("Name", name)], "Create", async () => {
    await ask("POST", `/folder?${at(childOf(parent, name.value))}`);
    await refresh();
    return undefined;
  });
}

export function askRename(directory: string, name: string, refresh: Refresh): void {
  const path = childOf(directory, name);
  const input = textInput({ required: true, value: name });
  const move = el("p", { class: "hint path", role: "status" });
  input.addEventListener("input", () => {
    const to = childOf(directory, input.value);
    move.textContent = input.value.includes("/")
      ? visible(`This moves it to another directory, as ${to}.`)
      : "";
  });
  askForm(`Rename ${path}`, [labelled("New name", input), move], "Rename", async () => {
    if (input.value === name) return undefined;
    const to = childOf(directory, input.value);
    await ask("POST", `/rename?${at(path)}&to=${encodeURIComponent(to)}`).finally(() => void refresh());
    return undefined;
  });
  input.select();
}

export function askOwnedDirectory(parent: string, refresh: Refresh): void {
  const name = textInput({ required: true });
  const inputs = permissionInputs({ owner: "root", group: "the owner's", mode: "0700" });
  const content = [
    labelled("Name", name),
    inputs.root,
    note("An owner is a name such as anna or OFFICE\\anna, or a uid."),
  ];
  askForm(`New directory in ${parent}`, content, "Create", async () => {
    await ask("POST", `/owned-directory?${at(childOf(parent, name.value))}`, inputs.value());
    await refresh();
    return undefined;
  });
}

export function askPermissions(
  path: string,
  isDirectory: boolean,
  present: PermissionsView,
  refresh: Refresh,
): void {
  const inputs = permissionInputs(present);
  const all = el("input", { type: "checkbox" });
  const progress = progressLine();
  const content = [
    inputs.root,
    note("What you leave empty stays. A mode is like 750 or u=rwX,go=."),
    ...(isDirectory ? [el("label", { class: "check" }, all, "Also everything in it")] : []),
    progress,
  ];
  askForm(`Permissions of ${path}`, content, "Save", async () => {
    if (Object.values(inputs.value()).join("") === "") throw new Error("Type an owner, a group or a mode.");
    const body = { ...inputs.value(), recursive: all.checked ? "1" : "" };
    const result = await askWalk(`/permissions?${at(path)}`, body, progress).finally(() => void refresh());
    return all.checked || result.warnings.length > 0 ? outcome(result) : undefined;
  });
}

/** `what` is a path in a snapshot, or gives the present path for a name that the form asks for. */
export function askRestore(what: string | ((name: string) => string), refresh: Refresh): void {
  const isChosen = typeof what === "string";
  const name = textInput({ required: true, placeholder: "of a file or directory that was here" });
  const as = textInput({ placeholder: "its own name" });
  const replace = el("input", { type: "checkbox" });
  const progress = progressLine();
  const content = [
    isChosen ? el("p", { class: "path" }, visible(what)) : labelled("Name", name),
    labelled("Restore as", as),
    note(
      `It comes back ${isChosen ? "" : "from the newest snapshot that has it, "}with the permissions that the share still allows.`,
    ),
    el("label", { class: "check" }, replace, "Replace files that exist"),
    progress,
  ];
  askForm("Restore from a snapshot", content, "Restore", async () => {
    const body = { as: as.value, replace: replace.checked ? "1" : "" };
    const url = `/restore?${at(isChosen ? what : what(name.value))}`;
    return outcome(await askWalk(url, body, progress).finally(() => void refresh()));
  });
}

function outcome({ summary, skipped, warnings }: TreeChanged): Element {
  const lines = skipped
    .slice(0, SKIPPED_SHOWN)
    .map(({ file, why }) => el("li", {}, visible(`${file}: ${why}`)));
  return el(
    "div",
    {},
    el("p", {}, summary, skipped.length > 0 && ` ${skipped.length} skipped:`),
    skipped.length > 0 && el("ul", { class: "effects" }, ...lines),
    ...warnings.slice(0, SKIPPED_SHOWN).map((warning) => el("p", { class: "trouble" }, visible(warning))),
  );
}
