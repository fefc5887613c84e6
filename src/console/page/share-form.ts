import type { ShareChange, ShareChanged, ShareDefinition } from "../picture.js";
import { el } from "./dom.js";
import { ask, askForm } from "./question.js";
import { visible } from "./words.js";

type Settings = ShareDefinition["settings"];

/** An input for one setting. `value` is the text behind `FIELD=`; empty is the default. */
interface Control {
  readonly field: string;
  readonly root: Element;
  value(): string;
}

/** The settings that have a checkbox, and their short names in the table. */
export const SWITCHES = [
  { field: "acls", label: "Windows ACLs", tag: "ACLs" },
  { field: "encrypt", label: "Require encryption", tag: "encrypted" },
  { field: "hidden", label: "Hide from lists", tag: "hidden" },
] as const;

const entriesOf = (text: string) => text.split(",").flatMap((entry) => entry.trim() || []);
const textInput = (props: Record<string, string | boolean>) =>
  el("input", { type: "text", autocomplete: "off", spellcheck: "false", ...props });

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

/** As `--nfs` takes them. */
export function exportsOf({ nfs = [] }: Settings): string[] {
  return (nfs as { from: string; as: string }[]).map(({ from, as }) => `${from}=${as}`);
}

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

/** Asks for a new share, or for changes to one. Only what the user has changed is sent, so the rest stays as the cluster has it. */
export function askShare(share: ShareDefinition | null, changed: () => Promise<void>): void {
  const settings = share?.settings ?? {};
  const name = textInput({ required: true });
  const path = textInput({ placeholder: "Default: the share's name" });
  const lists = [
    listControl("users", "Users", "user:anna, group:staff", settings),
    listControl("writers", "Writers", "user:anna", settings),
    listControl("networks", "Networks", "192.0.2.0/24", settings),
    nfsControl(settings),
  ];
  const switches = SWITCHES.map(({ field, label }): Control => {
    const box = el("input", { type: "checkbox", checked: settings[field] === true });
    return { field, root: el("label", {}, box, label), value: () => (box.checked ? "true" : "") };
  });
  const controls = [...lists, ...switches];
  const before = controls.map((control) => control.value());
  const othersBefore = otherSettings(settings);
  const others = el(
    "textarea",
    { rows: 2, spellcheck: "false", placeholder: "leases=read" },
    othersBefore.join("\n"),
  );
  const content = [
    ...(share === null
      ? [labelled("Name", name), labelled("Directory, which exists below shareRoots", path)]
      : []),
    ...lists.map(({ root }) => root),
    el("div", { class: "field switches" }, ...switches.map(({ root }) => root)),
    labelled("Other settings, a FIELD=VALUE on each line", others),
  ];
  askForm(
    share === null ? "Add share" : `Change ${share.name}`,
    [el("div", { class: "broad columns" }, ...content)],
    share === null ? "Add" : "Save",
    async () => {
      const lines = [
        ...(path.value === "" ? [] : [`path=${JSON.stringify(path.value)}`]),
        ...controls.flatMap((control, i) =>
          control.value() === before[i] ? [] : [`${control.field}=${control.value()}`],
        ),
        ...changedLines(othersBefore, others.value),
      ];
      if (share !== null && lines.length === 0) return undefined;
      const action = share === null ? "add" : "set";
      return send({ action, name: share?.name ?? name.value, settings: lines.join("\n") }, changed);
    },
  );
}

/** A line that was deleted restores its field's default. */
function changedLines(before: readonly string[], text: string): string[] {
  const now = text.split("\n").flatMap((line) => line.trim() || []);
  const deleted = before.filter((line) => !now.includes(line)).map((line) => `${line.split("=")[0]}=`);
  // Of two lines for a field the later counts.
  return [...deleted, ...now.filter((line) => !before.includes(line))];
}

function labelled(label: string, input: Element): Element {
  return el("label", { class: "field" }, label, input);
}

/** "All" is a choice of its own, so that emptying a list never opens a share. */
function listControl(field: string, label: string, example: string, settings: Settings): Control {
  const entries = settings[field] as string[] | undefined;
  const choice = el(
    "select",
    { "aria-label": `${label}: all or only some` },
    el("option", {}, "All"),
    el("option", { selected: entries !== undefined }, "Only"),
  );
  const input = textInput({ id: `share-${field}`, value: entries?.join(", ") ?? "" });
  const hint = () => (input.placeholder = choice.value === "All" ? `or for example ${example}` : "none");
  hint();
  input.addEventListener("input", () => {
    choice.value = "Only";
    hint();
  });
  choice.addEventListener("change", () => {
    if (choice.value === "All") input.value = "";
    hint();
  });
  return {
    field,
    root: el(
      "div",
      { class: "field" },
      el("label", { for: input.id }, label),
      el("div", { class: "choice" }, choice, input),
    ),
    value: () => (choice.value === "All" ? "" : JSON.stringify(entriesOf(input.value))),
  };
}

function nfsControl(settings: Settings): Control {
  const input = textInput({
    value: exportsOf(settings).join(", "),
    placeholder: "none, or 192.0.2.0/24=user:anna",
  });
  return {
    field: "nfs",
    root: labelled("NFS exports", input),
    value() {
      const exports = entriesOf(input.value).map((entry) => {
        const [from, ...account] = entry.split("=");
        return { from, as: account.join("=") };
      });
      return exports.length === 0 ? "" : JSON.stringify(exports);
    },
  };
}
