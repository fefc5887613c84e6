import { askInTurn, pages } from "../../admin/ask.js";
import { type KeyRow, keyRow } from "../../admin/keys.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { count, duration, printable, size } from "../../wire/format.js";
import { alarmText } from "../../wire/key-entries.js";
import { limits } from "../../wire/limits.js";
import { consent } from "../ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { nowOf, type NowOptions } from "../now.js";
import { type Column, figure, printListing, printResponse, renderTable } from "../output.js";
import { dataOf, ENTRY_COLUMNS, entriesOf } from "./key-entries.js";
import { requestedBy } from "./schedule.js";

/** Options of `holdfast keys`. */
export interface KeyFilters {
  readonly node?: string;
  readonly group?: string;
  readonly prefix?: string;
  readonly showState?: boolean;
  readonly entries?: boolean;
  readonly unresolved?: boolean;
}

/** As long as a transfer waits for an owner. */
const LET_GO_MS = 15_000;

type Row = KeyRow & { readonly data?: string; readonly dataBase64?: string };

const OWNERSHIP: readonly Column<Row>[] = [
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
const COLUMNS: readonly Column<Row>[] = [
  ...OWNERSHIP,
  { title: "SIZE", right: true, show: (row) => size(row.bytes) },
  { title: "ALARM", show: (row) => alarmText(row.alarmMs ?? 0) },
];
const DATA: Column<Row> = {
  title: "DATA",
  text: true,
  show: (row) => row.data ?? `base64:${row.dataBase64}`,
};

/** `holdfast keys`. */
export async function keys(context: CliContext, filters: KeyFilters): Promise<number> {
  const { rows, revision } = await select(context, filters);
  if (filters.entries) {
    const entries = [];
    for (const { key, entryCount } of rows) entries.push(entryCount > 0 ? await entriesOf(context, key) : []);
    printListing(context, {
      kind: "EntryList",
      columns: ENTRY_COLUMNS,
      rows: entries.flat(),
      empty: "no entries",
    });
    return EXIT.ok;
  }
  const isFiltered = filters.node || filters.prefix || filters.group !== undefined || filters.unresolved;
  printListing(context, {
    kind: "KeyList",
    columns: filters.showState ? [...OWNERSHIP, DATA] : COLUMNS,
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
  options: KeyFilters & NowOptions & { readonly yes?: boolean },
): Promise<number> {
  const how = nowOf(options);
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
  const held = { asked: 0, unaskable: 0 };
  for (let i = 0; i < rows.length; i += limits.keysPerEntryMax) {
    const slice = await removeSlice(context, rows.slice(i, i + limits.keysPerEntryMax), how);
    removed += slice.removed;
    held.asked += slice.asked;
    held.unaskable += slice.unaskable;
  }
  const kept = rows.length - removed;
  const text = `removed ${count(removed, "resume key")}`;
  printResponse(context, { kind: "KeyRemoval", removed, kept }, text);
  const explain = (keys: number, why: string) => keys > 0 && context.say(`kept ${count(keys, "key")} ${why}`);
  const next = "Next: stop that server, or add --now --reason TEXT";
  explain(held.asked, `whose server has not let go in ${duration(LET_GO_MS)}. ${next}`);
  explain(held.unaskable, `whose server is up, and cannot be asked to let go. ${next}`);
  explain(
    kept - held.asked - held.unaskable,
    "with a later change or an unfinished effect. Next: holdfast explain key KEY",
  );
  return kept === 0 ? EXIT.ok : EXIT.precondition;
}

/** Asks again for the keys whose owners have yet to let go. Each call waits a moment for them. */
async function removeSlice(context: CliContext, rows: readonly Row[], how: ReturnType<typeof nowOf>) {
  let keys = rows.map(({ key, epoch, version }) => ({ key, epoch, version }));
  let [removed, unaskable] = [0, 0];
  for (const untilMs = performance.now() + LET_GO_MS; keys.length > 0 && performance.now() < untilMs; ) {
    const { takeover } = await askInTurn(context, "RemoveKeys", { keys, ...how, requestedBy: requestedBy() });
    removed += takeover?.keys ?? 0;
    unaskable += takeover?.unaskable.length ?? 0;
    keys = keys.filter(({ key }) => takeover?.asked.includes(key));
  }
  return { removed, unaskable, asked: keys.length };
}

/** `holdfast keys drop-intent`. */
export async function dropIntent(context: CliContext, key: string): Promise<number> {
  await askInTurn(context, "DropIntents", { key, requestedBy: requestedBy() });
  printResponse(context, { kind: "IntentDrop", key }, `the intent under ${printable(key)} is dropped`);
  return EXIT.ok;
}

/** `holdfast nodes remove`. */
export async function removeServer(context: CliContext, name: string, dropKeys: boolean): Promise<number> {
  const { keysDropped } = await askInTurn(context, "RemoveServer", { name, dropKeys });
  const dropped = keysDropped === 0 ? "" : `, with ${count(keysDropped, "resume key")}`;
  printResponse(context, { kind: "ServerRemoval", node: name, keysDropped }, `${name} is removed${dropped}`);
  return EXIT.ok;
}
