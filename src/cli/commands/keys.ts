import { askInTurn, pages } from "../../admin/ask.js";
import { type KeyRow, keyRow } from "../../admin/keys.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { count, duration, printable } from "../../wire/format.js";
import { limits } from "../../wire/limits.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { type Column, figure, printListing, printResponse, renderTable } from "../output.js";
import { requestedBy } from "./schedule.js";

/** Options of `holdfast keys`. */
export interface KeyFilters {
  readonly node?: string;
  readonly group?: string;
  readonly prefix?: string;
  readonly showState?: boolean;
  readonly unresolved?: boolean;
}

type Row = KeyRow & { readonly data?: string; readonly dataBase64?: string };

const COLUMNS: readonly Column<Row>[] = [
  { title: "KEY", long: true, show: (row) => row.key },
  { title: "OWNER", show: (row) => row.owner },
  { title: "GROUP", show: (row) => row.group },
  { title: "EPOCH", right: true, show: (row) => row.epoch },
  { title: "VERSION", right: true, show: (row) => row.version },
  { title: "STATE", show: (row) => row.state },
  { title: "EXPIRES", right: true, show: (row) => figure(row.expiresInMs, duration) },
  { title: "ADDRESS", wide: true, show: (row) => row.address },
  { title: "REV", right: true, wide: true, show: (row) => row.changedRevision },
];
const DATA: Column<Row> = {
  title: "DATA",
  text: true,
  show: (row) => row.data ?? `base64:${row.dataBase64}`,
};

/** `holdfast keys`. */
export async function keys(context: CliContext, filters: KeyFilters): Promise<number> {
  const { rows, revision } = await select(context, filters);
  const isFiltered = filters.node || filters.prefix || filters.group !== undefined || filters.unresolved;
  printListing(context, {
    kind: "KeyList",
    columns: filters.showState ? [...COLUMNS, DATA] : COLUMNS,
    rows,
    extra: { revision },
    empty: isFiltered ? "no such resume keys" : "no resume keys. Next: docs/coding/resume-keys.md",
  });
  return EXIT.ok;
}

async function select(context: CliContext, filters: KeyFilters): Promise<{ rows: Row[]; revision: number }> {
  const { node = "", group = null, prefix = "", showState: withState = false, unresolved = false } = filters;
  const request = { stale: context.stale, query: { node, group, prefix, withState, unresolved } };
  const rows: Row[] = [];
  let revision = 0;
  for await (const page of pages(context, "ListKeys", request)) {
    revision = page.revision;
    for (const key of page.keys) rows.push({ ...keyRow(key, page), ...(withState && dataOf(key.state)) });
  }
  return { rows, revision };
}

/** `holdfast keys remove`. */
export async function removeKeys(
  context: CliContext,
  name: string | undefined,
  options: KeyFilters & { readonly yes?: boolean },
): Promise<number> {
  const { node, group, prefix = "" } = options;
  if (!name && !node && !prefix && group === undefined)
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      "name a key, or select keys with --prefix, --group or --node",
    );
  const selected = await select(context, { ...options, prefix: name || prefix });
  const rows = selected.rows.filter(({ key }) => key.startsWith(prefix) && (!name || key === name));
  if (rows.length === 0)
    throw new HoldfastError(ErrorCode.NO_CHANGE, "no such resume keys", { next: "holdfast keys" });
  context.say(renderTable(COLUMNS, rows, false, context.width).trimEnd());
  await consent(
    `Delete ${count(rows.length, "resume key")}? A repeated request then runs again.`,
    options.yes ?? false,
  );
  let removed = 0;
  for (let i = 0; i < rows.length; i += limits.keysPerEntryMax) {
    const keys = rows
      .slice(i, i + limits.keysPerEntryMax)
      .map(({ key, epoch, version }) => ({ key, epoch, version }));
    const { takeover } = await askInTurn(context, "RemoveKeys", { keys, requestedBy: requestedBy() });
    removed += takeover?.keys ?? 0;
  }
  const kept = rows.length - removed;
  printResponse(context, { kind: "KeyRemoval", removed, kept }, `removed ${count(removed, "resume key")}`);
  if (kept === 0) return EXIT.ok;
  context.say(
    `kept ${count(kept, "key")} with a later change or an unfinished effect. Next: holdfast explain key KEY`,
  );
  return EXIT.precondition;
}

/** `holdfast keys drop-intent`. */
export async function dropIntent(context: CliContext, key: string): Promise<number> {
  await askInTurn(context, "DropIntents", { key, requestedBy: requestedBy() });
  printResponse(context, { kind: "IntentDrop", key }, `the intent under ${printable(key)} is dropped`);
  return EXIT.ok;
}

/** A state is opaque. It is also given as text if it is one line of it. */
function dataOf(state: Uint8Array): { data?: string; dataBase64: string } {
  const bytes = Buffer.from(state);
  const data = bytes.toString();
  const isText = Buffer.from(data).equals(bytes) && printable(data) === data;
  return { ...(isText && { data }), dataBase64: bytes.toString("base64") };
}

/** `holdfast nodes remove`. */
export async function removeServer(context: CliContext, name: string, dropKeys: boolean): Promise<number> {
  const { keysDropped } = await askInTurn(context, "RemoveServer", { name, dropKeys });
  const dropped = keysDropped === 0 ? "" : `, with ${count(keysDropped, "resume key")}`;
  printResponse(context, { kind: "ServerRemoval", node: name, keysDropped }, `${name} is removed${dropped}`);
  return EXIT.ok;
}
