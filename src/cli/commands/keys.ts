import { askInTurn, pages } from "../../admin/ask.js";
import { type KeyRow, keyRow } from "../../admin/keys.js";
import { count, duration, printable } from "../../wire/format.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { type Column, figure, printListing, printResponse } from "../output.js";

/** Options of `holdfast keys`. */
export interface KeyFilters {
  readonly node?: string;
  readonly group?: string;
  readonly prefix?: string;
  readonly showState?: boolean;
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
  const { node = "", group = null, prefix = "", showState: withState = false } = filters;
  const request = { stale: context.stale, query: { node, group, prefix, withState } };
  const rows: Row[] = [];
  let revision = 0;
  for await (const page of pages(context, "ListKeys", request)) {
    revision = page.revision;
    for (const key of page.keys) rows.push({ ...keyRow(key, page), ...(withState && dataOf(key.state)) });
  }
  printListing(context, {
    kind: "KeyList",
    columns: withState ? [...COLUMNS, DATA] : COLUMNS,
    rows,
    extra: { revision },
    empty:
      node || prefix || group !== null
        ? "no such resume keys"
        : "no resume keys. Next: docs/coding/file-servers.md",
  });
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
