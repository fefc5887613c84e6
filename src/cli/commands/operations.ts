import type { Decoded } from "../../wire/decoded.js";
import { setTimeout as sleep } from "node:timers/promises";
import type { v1 } from "../../wire/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { askAny } from "../../admin/ask.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { count, duration, fineDuration, printable } from "../../wire/format.js";
import { type Column, figure, printListing } from "../output.js";
import { ambiguous } from "../../wire/ambiguous.js";
import { quoted } from "../../wire/shell.js";

/** How often a waiting command asks how far an operation is. */
const POLL_MS = 50;

/** After its last move an operation has this long to hear from the clients how long they waited. */
const MEASURED_WITHIN_MS = 700;

type OperationRow = ReturnType<typeof toRow>;

const COLUMNS: readonly Column<OperationRow>[] = [
  { title: "OPERATION", show: (row) => row.operation },
  { title: "KIND", show: (row) => row.kind },
  { title: "STATE", show: (row) => row.state },
  { title: "MOVED", right: true, show: (row) => `${row.moved}/${row.items}` },
  { title: "TOOK", right: true, show: (row) => figure(row.tookMs, duration) },
  { title: "BY", show: (row) => row.by },
  { title: "FORCED", wide: true, show: (row) => row.forced },
  {
    title: "WHY",
    text: true,
    show: ({ reason, error, revokedOwners }) =>
      [reason, error, ...(revokedOwners ?? []).map(({ node }) => `the lease of ${node} was revoked`)]
        .filter((each) => each !== "")
        .join("; "),
  },
];

function toRow(record: Decoded<v1.IOperationRecord>) {
  const items = record.items;
  const ended = record.endedMs;
  return {
    operation: record.id,
    kind: record.kind,
    state: record.state,
    items: items[0]?.keys || items.length,
    moved: items[0]?.keys ? items[0].keysMoved : items.filter((item) => item.state === "moved").length,
    by: record.requestedBy,
    reason: record.reason,
    forced: record.forced,
    tookMs: ended === 0 ? null : Math.max(0, ended - record.begunMs),
    error: record.error,
    revokedOwners: record.listsRevokedOwners ? record.revokedOwners.map(revokedRow) : null,
  };
}

function revokedRow({
  node,
  cause,
  sessions,
  keys,
  closedHandles,
  releasedLocks,
}: Decoded<v1.IRevokedOwner>) {
  return { node, cause, sessions, keys, closedHandles, releasedLocks };
}

function revocationText(owner: ReturnType<typeof revokedRow>): string {
  const { node, cause, sessions, keys, closedHandles, releasedLocks } = owner;
  const revoked = `the lease of ${node} was revoked: ${cause}`;
  if (keys > 0 && sessions === 0) return `${revoked}. That moved its ${count(keys, "resume key")}`;
  const closed =
    closedHandles === 0
      ? "no handle"
      : `${count(closedHandles, "handle")} with ${count(releasedLocks, "byte-range lock")}`;
  return `${revoked}. That moved its ${count(sessions, "session")}, and closed ${closed}`;
}

/** `holdfast ops list`. */
export async function listOps(context: CliContext): Promise<number> {
  const reply = await askAny(context, "ListOperations", { stale: context.stale });
  printListing(context, {
    kind: "OperationList",
    columns: COLUMNS,
    rows: reply.operations.map(toRow),
    extra: { revision: reply.revision },
    empty: "no operations yet. Next: holdfast transfer --help",
  });
  return EXIT.ok;
}

type ItemRow = ReturnType<typeof itemRow>;

/** Before and after, one row a session. */
const SESSION_COLUMNS: readonly Column<ItemRow>[] = [
  { title: "SESSION", right: true, show: (row) => row.session },
  { title: "FROM", show: (row) => row.from },
  { title: "EPOCH", right: true, show: (row) => row.epochBefore },
  { title: "TO", show: (row) => row.to },
  { title: "NEW EPOCH", right: true, show: (row) => row.epochAfter },
  { title: "STATE", show: (row) => row.state },
  { title: "FREEZE", right: true, show: (row) => figure(row.freezeMs, fineDuration) },
  { title: "ERROR", text: true, show: (row) => row.error },
];

const KEY_COLUMNS: readonly Column<ItemRow>[] = [
  { title: "KEY", long: true, show: (row) => row.key },
  ...SESSION_COLUMNS.slice(1, 6),
];

/** For all keys of a file server. Without a target they are spread over its group. */
const SERVER_COLUMNS: readonly Column<ItemRow>[] = [
  { title: "KEYS", right: true, show: (row) => row.keys },
  { title: "FROM", show: (row) => row.from },
  { title: "TO", show: (row) => row.to || "its group" },
  { title: "MOVED", right: true, show: (row) => row.keysMoved },
  { title: "STATE", show: (row) => row.state },
];

/** An operation moves sessions, or has one item for keys. */
export function itemColumns([first]: readonly Decoded<v1.IOperationItem>[]): readonly Column<ItemRow>[] {
  if (!first?.keys) return SESSION_COLUMNS;
  return first.key === "" ? SERVER_COLUMNS : KEY_COLUMNS;
}

/** An item of a plan or an operation as a row. */
export function itemRow(item: Decoded<v1.IOperationItem>) {
  return {
    session: String(item.sessionId),
    from: item.from,
    to: item.to,
    epochBefore: item.epochBefore,
    epochAfter: item.state === "moved" ? item.epochAfter : null,
    state: item.state,
    freezeMs: isMeasured(item) ? frozenMs(item) : null,
    error: item.error,
    ...(item.keys > 0 && { key: item.key, keys: item.keys, keysMoved: item.keysMoved }),
  };
}

/** Whether anybody has said how long the client waited: its new owner, after its first response there, or itself. */
function isMeasured(item: Decoded<v1.IOperationItem>): boolean {
  return item.state === "moved" && (item.reclaimUs > 0 || item.clientGapUs > 0);
}

/** What the session's client waited, in milliseconds; without its own word, what its owners have measured. */
function frozenMs(item: Decoded<v1.IOperationItem>): number {
  const measuredUs = item.fenceUs + item.reassignUs + item.reclaimUs + item.betweenUs;
  return (item.clientGapUs || measuredUs) / 1_000;
}

/** One operation by id or unique prefix. */
export async function findOperation(context: CliContext, id: string): Promise<Decoded<v1.IOperationRecord>> {
  const reply = await askAny(context, "ListOperations", { id, stale: context.stale });
  const found = reply.operations;
  const exact = found.find((record) => record.id === id) ?? (found.length === 1 ? found[0] : undefined);
  if (exact !== undefined) return exact;
  const ids = found.map((record) => record.id);
  throw ambiguous("operations", id, ids, "holdfast ops list");
}

/** Prints an operation; the exit code is its outcome. */
export function showOperation(context: CliContext, record: Decoded<v1.IOperationRecord>): number {
  const { items, ...operation } = toRow(record);
  printListing(context, {
    kind: "Operation",
    columns: itemColumns(record.items),
    rows: record.items.map(itemRow),
    extra: { ...operation, ...(record.items[0]?.keys ? { sessions: 0, keys: items } : { sessions: items }) },
  });
  const { state, moved, revokedOwners } = operation;
  for (const owner of revokedOwners ?? []) context.say(printable(revocationText(owner)));
  if (state === "running") {
    context.say(
      `operation ${record.id} is in progress, ${moved} of ${items} moved. Next: holdfast ops wait ${quoted(record.id)}`,
    );
    return EXIT.ok;
  }
  if (revokedOwners?.length === 0) context.say("no lease was revoked");
  context.say(`operation ${record.id} is ${state}${operation.error === "" ? "" : `: ${operation.error}`}`);
  if (state !== "done" && moved < items) context.say(whatIsLeft(record, items - moved, items));
  return state === "done" ? EXIT.ok : EXIT.failure;
}

/** Of an operation that ended before its end: a drain goes on with the same command, which plans again. */
function whatIsLeft(record: Decoded<v1.IOperationRecord>, left: number, all: number): string {
  const from = [...new Set(record.items.map((item) => item.from))].join(", ");
  const next =
    record.kind === "drain"
      ? `holdfast drain ${quoted(from)} moves the rest, holdfast uncordon ${quoted(from)} abandons the drain`
      : `holdfast ${record.items[0]?.keys ? "keys" : "sessions"} shows where they are; repeat the transfer to move the rest`;
  return `${left} of ${all} were not moved from ${from}. Next: ${next}`;
}

/** Waits for the end of an operation and prints it. Ctrl-C ends the waiting, not the operation. */
export async function waitForOperation(context: CliContext, id: string): Promise<number> {
  const deadline = Date.now() + context.fileTimeoutMs;
  let endedAt: number | null = null;
  const interrupted = () => {
    context.say(`operation ${id} continues. Next: holdfast ops wait ${quoted(id)}`);
    process.exit(130);
  };
  process.once("SIGINT", interrupted);
  try {
    for (;;) {
      const record = await findOperation(context, id);
      if (record.state !== "running") {
        endedAt ??= Date.now();
        const heard = record.items.every(
          (item) => item.state !== "moved" || item.keys > 0 || isMeasured(item),
        );
        // After a revocation, the wait for the clients would take a forced transfer beyond its 5 s.
        const hasRevoked = record.revokedOwners.length > 0;
        if (heard || hasRevoked || Date.now() - endedAt >= MEASURED_WITHIN_MS)
          return showOperation(context, record);
      } else if (Date.now() >= deadline) {
        throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, `operation ${id} is still in progress`, {
          next: `holdfast ops wait ${quoted(id)}, or holdfast ops cancel ${quoted(id)}`,
        });
      }
      await sleep(POLL_MS);
    }
  } finally {
    process.removeListener("SIGINT", interrupted);
  }
}
