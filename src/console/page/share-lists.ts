/** The lists of a share's form: a row for each user, writer, network and export. */
import type { Named, UserView } from "../picture.js";
import { account, button, el, textInput } from "./dom.js";
import { visible } from "./words.js";

/** An input for one setting. `value` is the text behind `FIELD=`; empty is the default. */
export interface Control {
  readonly field: string;
  readonly root: Element;
  value(): string;
}

/** An entry of a share's `nfs`. */
export interface NfsExport {
  readonly from: string;
  readonly as?: string | undefined;
  readonly readOnly?: boolean | undefined;
  readonly squash?: "root" | "all" | "none" | undefined;
  readonly anonUid?: number | undefined;
  readonly anonGid?: number | undefined;
  readonly secure?: boolean | undefined;
}

interface Row<Entry> {
  readonly parts: readonly Element[];
  readonly below?: Element;
  /** Several, if a list was pasted. */
  entry(): Entry | Entry[];
}

interface ListWords {
  readonly label: string;
  /** The choice of having no list, and what an empty list means. */
  readonly all: string;
  readonly none: string;
  readonly add: string;
}

const ACCOUNT_LISTS = {
  users: { label: "Users", all: "All users", none: "No user has access.", add: "Add user or group" },
  writers: { label: "Writers", all: "All its users", none: "The share is read-only.", add: "Add writer" },
} as const;
const NETWORKS = {
  label: "Networks",
  all: "All networks",
  none: "No client has access.",
  add: "Add network",
};
const TYPED = "typed";
/** The principal of exports without an account. */
const NFS_SYS = "nfs:sys";

/** `names`: those of the entries, in their order. */
export function accountsControl(
  field: keyof typeof ACCOUNT_LISTS,
  entries: readonly string[] | undefined,
  names: readonly Named[],
  users: readonly UserView[],
): Control {
  const stored = (entry: string, i: number): Row<string> => {
    const named = names[i] ?? { name: entry, sid: "" };
    return { parts: [el("span", { class: "stored" }, account(named))], entry: () => entry };
  };
  return listControl(field, ACCOUNT_LISTS[field], entries?.map(stored), () => accountRow(users));
}

function accountRow(users: readonly UserView[]): Row<string> {
  const groups = [...new Set(users.flatMap((user) => user.groups))].sort();
  const choice = accountChoice(
    "User or group",
    el("optgroup", { label: "Users" }, ...users.map(({ name, principal }) => option(principal, name))),
    groups.length > 0 &&
      el("optgroup", { label: "Groups" }, ...groups.map((name) => option(`group:${name}`, name))),
    option(NFS_SYS, "NFS clients by uid"),
    option(TYPED, "Of a domain, or another…"),
  );
  const typed = textInput({ "aria-label": "Account", required: true, placeholder: "sid:SID or group:SID" });
  choice.addEventListener("change", () => {
    if (choice.value !== TYPED) return;
    choice.replaceWith(typed);
    typed.focus();
  });
  return {
    parts: [choice],
    entry: () =>
      choice.value === TYPED ? typed.value.split(",").flatMap((each) => each.trim() || []) : choice.value,
  };
}

export function networksControl(entries: readonly string[] | undefined): Control {
  const row = (network = ""): Row<string> => {
    const input = networkInput(network);
    return { parts: [input], entry: () => input.value.trim() };
  };
  return listControl("networks", NETWORKS, entries?.map(row), row);
}

export function exportsControl(entries: readonly NfsExport[], users: readonly UserView[]): Control {
  const row = (stored?: NfsExport): Row<NfsExport> => {
    const network = networkInput(stored?.from ?? "");
    const accounts = [...users.map(({ name }) => `user:${name}`), "anonymous"];
    const missing = stored?.as === undefined || accounts.includes(stored.as) ? [] : [stored.as];
    const choice = accountChoice(
      "Account",
      option(NFS_SYS, "Each user by uid"),
      ...accounts.map((each) => option(each, bareName(each))),
      ...missing.map((each) => option(each, `${bareName(each)} (not found)`)),
    );
    choice.value = stored === undefined ? "" : (stored.as ?? NFS_SYS);
    const byUid = uidOptions(stored);
    const show = () => (byUid.root.hidden = choice.value !== NFS_SYS);
    show();
    choice.addEventListener("change", show);
    const readOnly = el("input", { type: "checkbox", checked: stored?.readOnly === true });
    return {
      parts: [network, choice, el("label", { class: "check" }, readOnly, "Read-only")],
      below: byUid.root,
      entry: () => ({
        from: network.value.trim(),
        ...(choice.value === NFS_SYS ? byUid.fields() : { as: choice.value, secure: stored?.secure }),
        readOnly: readOnly.checked || undefined,
      }),
    };
  };
  const list = rowList(entries.map(row), "Add export", row);
  const note =
    "NFS asks for no password: every user at those addresses gets the account's rights. " +
    "An export by uid believes the ids that those hosts send, and needs POSIX modes. " +
    "The first row that names a client's address counts.";
  return {
    field: "nfs",
    root: group("NFS exports", "exports", el("p", { class: "hint" }, note), list.root, list.add),
    value: () => (list.entries().length === 0 ? "" : JSON.stringify(list.entries())),
  };
}

/** The options of an export without an account. */
function uidOptions(stored: NfsExport | undefined): {
  readonly root: HTMLElement;
  fields(): Omit<NfsExport, "from">;
} {
  const squash = el(
    "select",
    { "aria-label": "Squash" },
    option("root", "Squash root"),
    option("all", "Squash all"),
    option("none", "Trust root"),
  );
  squash.value = stored?.squash ?? "root";
  const idInput = (kind: string, id: number | undefined) =>
    textInput({
      "aria-label": `Squashed ${kind}`,
      placeholder: `to ${kind} 65534`,
      pattern: " *[0-9]+ *",
      value: String(id ?? ""),
    });
  const [uid, gid] = [idInput("uid", stored?.anonUid), idInput("gid", stored?.anonGid)];
  const show = () => (uid.hidden = gid.hidden = squash.value === "none");
  show();
  squash.addEventListener("change", show);
  const idOf = ({ value }: HTMLInputElement) => (value === "" ? undefined : Number(value));
  const secure = el("input", { type: "checkbox", checked: stored?.secure !== false });
  return {
    root: el(
      "div",
      { class: "by-uid" },
      squash,
      uid,
      gid,
      el("label", { class: "check" }, secure, "Ports below 1024"),
    ),
    fields: () => ({
      squash: squash.value as NfsExport["squash"],
      anonUid: idOf(uid),
      anonGid: idOf(gid),
      secure: secure.checked,
    }),
  };
}

export const bareName = (principal: string): string => principal.replace(/^user:/, "");

/** "All" is a choice of its own, so that emptying a list never opens a share. */
function listControl(
  field: string,
  words: ListWords,
  stored: readonly Row<string>[] | undefined,
  newRow: () => Row<string>,
): Control {
  const choice = el(
    "select",
    { "aria-label": `${words.label}: all or only some` },
    option("all", words.all),
    option("only", "Only these"),
  );
  choice.value = stored === undefined ? "all" : "only";
  const list = rowList(stored ?? [], words.add, newRow);
  const none = el("p", { class: "hint if-empty" }, words.none);
  const show = () => (none.hidden = choice.value === "all");
  show();
  list.add.addEventListener("click", () => {
    choice.value = "only";
    show();
  });
  choice.addEventListener("change", () => {
    if (choice.value === "all") list.root.replaceChildren();
    show();
  });
  return {
    field,
    root: group(words.label, "", choice, list.root, none, list.add),
    value: () => (choice.value === "all" ? "" : JSON.stringify([...new Set(list.entries())])),
  };
}

function rowList<Entry>(stored: readonly Row<Entry>[], addLabel: string, newRow: () => Row<Entry>) {
  const root = el("ul", { class: "entries" });
  const rows = new WeakMap<Element, Row<Entry>>();
  const append = (row: Row<Entry>) => {
    const remove = button("×", () => {
      item.remove();
      add.focus();
    });
    remove.setAttribute("aria-label", "Remove this row");
    const item = el("li", {}, ...row.parts, remove, row.below);
    rows.set(item, row);
    root.append(item);
    return item;
  };
  const add = button(
    addLabel,
    () => append(newRow()).querySelector<HTMLElement>("input, select")?.focus(),
    "link add",
  );
  for (const row of stored) append(row);
  return { root, add, entries: () => [...root.children].flatMap((item) => rows.get(item)?.entry() ?? []) };
}

function group(label: string, look: string, ...content: Element[]): Element {
  return el("fieldset", { class: `field ${look}` }, el("legend", {}, label), ...content);
}

function option(value: string, text: string): HTMLOptionElement {
  return el("option", { value }, visible(text));
}

function accountChoice(label: string, ...options: (Element | false)[]): HTMLSelectElement {
  return el("select", { "aria-label": label, required: true }, option("", `${label}…`), ...options);
}

function networkInput(value: string): HTMLInputElement {
  return textInput({ "aria-label": "Network", required: true, value, placeholder: "Such as 192.0.2.0/24" });
}
