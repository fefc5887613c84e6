import type { PermissionsView, ShareChange, ShareChanged, ShareDefinition, UserView } from "../picture.js";
import { el, labelled, textInput } from "./dom.js";
import { permissionInputs } from "./file-forms.js";
import { arm, askForm, tell } from "./question.js";
import { ask } from "./requests.js";
import { directoriesIn, directoryControl } from "./share-directory.js";
import {
  accountsControl,
  type Control,
  exportsControl,
  networksControl,
  type NfsExport,
} from "./share-lists.js";
import { visible } from "./words.js";

type Settings = ShareDefinition["settings"];

/** The settings that have a checkbox, and their short names in the table. */
export const SWITCHES = [
  { field: "acls", label: "Windows ACLs", tag: "ACLs" },
  { field: "modes", label: "POSIX modes", tag: "modes" },
  { field: "streams", label: "Named streams", tag: "streams" },
  { field: "encrypt", label: "Require encryption", tag: "encrypted" },
  { field: "hidden", label: "Hide from lists", tag: "hidden" },
] as const;

/** The settings without a control of their own that differ from their defaults, as `FIELD=VALUE`. */
export function otherSettings(settings: Settings): string[] {
  const shown = [
    "name",
    "path",
    "adopt",
    "users",
    "writers",
    "networks",
    "nfs",
    ...SWITCHES.map(({ field }) => field),
  ];
  return Object.entries(settings)
    .filter(([field, value]) => !shown.includes(field) && !(field === "leases" && value === "all"))
    .map(([field, value]) => `${field}=${typeof value === "string" ? value : JSON.stringify(value)}`);
}

export const exportsOf = ({ nfs = [] }: Settings) => nfs as readonly NfsExport[];

/** Sends a change. Returns its warnings, if there are any. */
export async function send(change: ShareChange, changed: () => Promise<void>): Promise<Element | undefined> {
  const { warnings } = await ask<ShareChanged>("POST", "/share", change);
  await changed();
  if (warnings.length === 0) return undefined;
  const tag = () => el("span", { class: "tag first warn" }, "warning");
  return el(
    "div",
    {},
    el("p", {}, "The change is made."),
    ...warnings.map((text) => el("p", {}, tag(), visible(text))),
  );
}

/** A dialog for a share, which is shown again with a `notice` if the share has changed under it. */
export type ShareDialog = (share: ShareDefinition, notice: Element[]) => Promise<void> | void;

/** Sends a change of the share as a dialog has shown it. If that is out of date, the dialog begins again with the present share. */
export async function sendFor(
  { name, version }: ShareDefinition,
  change: Omit<ShareChange, "name">,
  changed: () => Promise<void>,
  again: ShareDialog,
): Promise<Element | undefined> {
  try {
    return await send({ ...change, name, version }, changed);
  } catch (error) {
    const shares = await ask<ShareDefinition[]>("GET", "/shares").catch(() => null);
    const present = shares?.find((share) => share.name === name);
    if (shares === null || present?.version === version) throw error;
    if (present === undefined) throw new Error(`Share ${name} was removed meanwhile.`, { cause: error });
    const text = "The share was changed meanwhile. This is how it is now.";
    await again(present, [el("p", { class: "notice warn", role: "status" }, text)]);
    arm();
    throw error;
  }
}

/** Asks for a new share, or for changes to one. Only what the user has changed is sent, so the rest stays as the cluster has it. */
export async function askShare(
  share: ShareDefinition | null,
  changed: () => Promise<void>,
  notice: Element[] = [],
): Promise<void> {
  // Without these, accounts and the directory can still be typed.
  const [users, roots] = await Promise.all([
    ask<UserView[]>("GET", "/users").catch(() => []),
    share === null ? directoriesIn("").catch(() => null) : null,
  ]);
  if (roots?.advice)
    return tell("No share can be added here", el("p", { class: "path" }, visible(roots.advice)));
  const settings = share?.settings ?? {};
  const listOf = (field: string) => settings[field] as string[] | undefined;
  const name = textInput({ required: true });
  const directory = share === null ? directoryControl(name, roots?.directories ?? []) : null;
  const lists = [
    accountsControl("users", listOf("users"), share?.users ?? [], users),
    accountsControl("writers", listOf("writers"), share?.writers ?? [], users),
    networksControl(listOf("networks")),
    exportsControl(exportsOf(settings), users),
  ];
  const switches = SWITCHES.map(({ field, label }): Control => {
    const box = el("input", {
      type: "checkbox",
      name: field,
      checked: settings[field] === true,
      disabled: share !== null && field === "streams",
    });
    return {
      field,
      root: el("label", { class: "check" }, box, label),
      value: () => (box.checked ? "true" : ""),
    };
  });
  const { newFileMode = "", snapshots = "", ...rest } = settings;
  const modeInput = textInput({ value: newFileMode as string, placeholder: "0644" });
  const mode: Control = {
    field: "newFileMode",
    root: labelled("Mode of new files, if modes are on", modeInput),
    value: () => modeInput.value.trim(),
  };
  const snapshotsInput = textInput({
    value: snapshots as string,
    placeholder: share === null && ".snap on CephFS",
    disabled: share !== null,
  });
  const snapshotsControl: Control = {
    field: "snapshots",
    root: labelled("Snapshots, the directory in which the storage shows them", snapshotsInput),
    value: () => snapshotsInput.value.trim(),
  };
  const rootDirectory = rootControl(share === null);
  const controls = [...lists, ...switches, mode, snapshotsControl];
  const before = controls.map((control) => control.value());
  const othersBefore = otherSettings(rest);
  const others = el(
    "textarea",
    { rows: 2, spellcheck: "false", placeholder: "leases=read" },
    othersBefore.join("\n"),
  );
  const content = [
    ...(directory === null ? [] : [labelled("Name", name), directory.root]),
    ...lists.map(({ root }) => root),
    el("div", { class: "field switches" }, ...switches.map(({ root }) => root)),
    rootDirectory.root,
    mode.root,
    snapshotsControl.root,
    labelled("Other settings, a FIELD=VALUE on each line", others),
  ];
  const form = el("div", { class: "broad share-form" }, ...content);
  form.addEventListener("change", () => {
    rootDirectory.root.hidden = settings["modes"] === true || !form.querySelector("[name=modes]:checked");
  });
  askForm(
    share === null ? "Add share" : `Change ${share.name}`,
    [...notice, form],
    share === null ? "Add" : "Save",
    async (hash) => {
      const lines = [
        ...(directory === null ? [] : [`path=${JSON.stringify(directory.path())}`]),
        ...controls.flatMap((control, i) =>
          control.value() === before[i] ? [] : [`${control.field}=${control.value()}`],
        ),
        ...changedLines(othersBefore, others.value),
      ];
      if (share !== null && lines.length === 0) return undefined;
      const change = { settings: lines.join("\n"), hash, ...rootDirectory.value() };
      const ifMissing = directory?.creates() ? "create" : "";
      const again: ShareDialog = (present, why) => askShare(present, changed, why);
      const sent =
        share === null
          ? send({ ...change, action: "add", name: name.value.trim(), ifMissing }, changed)
          : sendFor(share, { ...change, action: "set" }, changed, again);
      return sent.catch((error: Error) => {
        markField(form, error.message);
        throw error;
      });
    },
  );
}

/** Owner, group and mode of a share's root. It is shown once modes are turned on. */
function rootControl(isNew: boolean): { root: HTMLElement; value(): PermissionsView } {
  const kept = { owner: "as it is", group: "as it is", mode: "as it is" };
  const inputs = permissionInputs(isNew ? { owner: "root", group: "root", mode: "0755" } : kept);
  const effect = isNew
    ? "With these, users enter the share and only operators add to its root. A directory that exists keeps what you leave empty."
    : "Users lose the right to change what they have saved over SMB or WebDAV, until you give it to them under Files.";
  const legend = el("legend", {}, "Root directory");
  return {
    ...inputs,
    root: el(
      "fieldset",
      { class: "field", hidden: true },
      legend,
      inputs.root,
      el("p", { class: "faint" }, effect),
    ),
  };
}

/** A line that was deleted restores its field's default. */
function changedLines(before: readonly string[], text: string): string[] {
  const now = text.split("\n").flatMap((line) => line.trim() || []);
  const deleted = before.filter((line) => !now.includes(line)).map((line) => `${line.split("=")[0]}=`);
  // Of two lines for a field the later counts.
  return [...deleted, ...now.filter((line) => !before.includes(line))];
}

/** Marks the field with whose label an error begins. */
function markField(form: Element, error: string): void {
  for (const field of form.children) {
    const label = (field.querySelector("legend, label") ?? field).firstChild?.textContent?.split(",")[0];
    field.classList.toggle("rejected", !!label && error.startsWith(label));
  }
}
