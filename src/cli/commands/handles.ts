import { access } from "../../wire/access.js";
import type { Decoded } from "../../wire/decoded.js";
import { v1 } from "../../wire/index.js";
import { askAny, pages } from "../../admin/ask.js";
import { isAdvisory, isToEnd } from "../../admin/records.js";
import { userOf } from "../../wire/handle-user.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { duration, hex, num } from "../../wire/format.js";
import { type Column, figure, printListing } from "../output.js";
import { leaseText } from "../../wire/lease-state.js";
import { enumName, listRequest, type ListFilters } from "./filters.js";
import { type Waiter, waitersCell, waitersFor } from "./lock-waiters.js";
import { sessionState } from "./sessions.js";

type HandleRow = ReturnType<typeof handleRow>;

const HANDLE_COLUMNS: readonly Column<HandleRow>[] = [
  { title: "HANDLE", show: (row) => row.handle.slice(0, 12) },
  { title: "OWNER", show: (row) => row.owner },
  { title: "EPOCH", right: true, wide: true, show: (row) => row.epoch },
  { title: "STATE", show: stateCell },
  { title: "USER", long: true, show: (row) => row.user },
  { title: "ADDRESS", show: (row) => row.address },
  { title: "LOCKS", right: true, show: (row) => row.locks },
  { title: "CLIENT", wide: true, show: (row) => row.client },
  { title: "KIND", wide: true, show: (row) => row.kind },
  { title: "LEASE", wide: true, show: (row) => row.lease },
  { title: "LEFT", right: true, wide: true, show: (row) => figure(row.expiresInMs, duration) },
  { title: "SESSION", right: true, wide: true, show: (row) => row.session },
  { title: "ACCESS", wide: true, show: (row) => row.access },
  { title: "SHARE MODE", wide: true, show: (row) => row.shareMode },
  { title: "REPLAY", wide: true, show: (row) => row.replayEligible },
  { title: "FILE ID", wide: true, show: (row) => row.fileId },
  { title: "REV", right: true, wide: true, show: (row) => row.changedRevision },
  { title: "FILE", text: true, show: (row) => row.file },
];

/** `holdfast handles`. */
export async function handles(context: CliContext, filters: ListFilters): Promise<number> {
  const rows: HandleRow[] = [];
  let revision = 0;
  for await (const reply of pages(context, "ListHandles", listRequest(context, filters))) {
    revision = reply.revision;
    const sessionOf = new Map(reply.sessions.map((session) => [session.id, session]));
    const leaseOf = new Map(
      reply.leases.map((lease) => [`${hex(lease.clientGuid)}/${hex(lease.key)}`, lease]),
    );
    for (const handle of reply.handles) {
      const lease = leaseOf.get(`${hex(handle.clientGuid)}/${hex(handle.leaseKey)}`);
      rows.push(handleRow(handle, sessionOf.get(handle.sessionId), lease, reply.clusterTimeMs));
    }
  }
  printListing(context, {
    kind: "HandleList",
    columns: HANDLE_COLUMNS,
    rows,
    extra: { revision },
    empty: "no open handles. Next: holdfast sessions",
  });
  return EXIT.ok;
}

const LETTERS = [
  [access.readData, "r"],
  [access.writeData, "w"],
  [access.appendData, "a"],
  [access.delete, "d"],
] as const;

function handleRow(
  handle: Decoded<v1.IHandleRecord>,
  session: Decoded<v1.ISessionRecord> | undefined,
  lease: Decoded<v1.ILeaseRecord> | undefined,
  now: number,
) {
  const granted = handle.grantedAccess;
  const mode = handle.shareMode;
  const deadline = handle.deadlineMs;
  return {
    handle: hex(handle.id),
    file: `${handle.share}:/${handle.path}`,
    share: handle.share,
    path: handle.path,
    fileId: handle.fileId,
    owner: session?.owner ?? "",
    epoch: num(session?.epoch),
    session: String(handle.sessionId),
    user: userOf(handle, session),
    client: session?.clientName ?? "",
    address: session?.clientAddress ?? "",
    state: handleState(handle, session),
    kind: enumName(v1.HandleKind, handle.kind, ""),
    access: LETTERS.map(([bit, letter]) => ((granted & bit) === 0 ? "-" : letter)).join(""),
    shareMode: `${mode?.read === true ? "r" : "-"}${mode?.write === true ? "w" : "-"}${mode?.delete === true ? "d" : "-"}`,
    locks: handle.locks.length,
    lease: lease === undefined ? "" : leaseCell(lease),
    replayEligible: handle.replayEligible,
    expiresInMs: deadline === 0 ? null : Math.max(0, deadline - now),
    openedForMs: Math.max(0, now - handle.openedMs),
    changedRevision: handle.changedRevision,
  };
}

/** What a handle is doing, in one word: connectedness is its session's. */
function handleState(
  handle: Decoded<v1.IHandleRecord>,
  session: Decoded<v1.ISessionRecord> | undefined,
): string {
  const state = enumName(v1.HandleState, handle.state, "HANDLE_");
  if (state !== "open") return state;
  if (session === undefined) return "orphaned";
  const ofSession = sessionState(session);
  return ofSession === "connected" ? "open" : ofSession;
}

/** A client may have an NFS delegation without having the file open. */
function stateCell({ state, lease }: HandleRow): string {
  return lease.includes("NFS delegation") ? "delegation" : state;
}

function leaseCell(lease: Decoded<v1.ILeaseRecord>): string {
  if (lease.nfsDelegation)
    return `${leaseText(lease.state)} NFS delegation${lease.breaking ? ", recalled" : ""}`;
  const letters = lease.state === 0 ? "" : leaseText(lease.state);
  return lease.breaking === true ? `${letters} breaking` : letters;
}

type LockRow = ReturnType<typeof lockRow> & { readonly waiters: readonly Waiter[] };

const LOCK_COLUMNS: readonly Column<LockRow>[] = [
  { title: "CLIENT", long: true, show: (row) => row.client },
  { title: "USER", long: true, show: (row) => row.user },
  { title: "ADDRESS", show: (row) => row.address },
  { title: "OFFSET", right: true, show: (row) => row.offset },
  { title: "LENGTH", right: true, show: (row) => (row.toEnd ? "to end" : row.length) },
  {
    title: "MODE",
    show: (row) => `${row.exclusive ? "exclusive" : "shared"}${row.advisory ? ", advisory" : ""}`,
  },
  { title: "HANDLE", show: (row) => row.handle.slice(0, 12) },
  { title: "SESSION", right: true, wide: true, show: (row) => row.session },
  { title: "OWNER", wide: true, show: (row) => row.owner },
  { title: "LOCK OWNER", wide: true, show: (row) => row.lockOwner ?? "" },
  { title: "FILE", text: true, show: (row) => row.file },
];

/** Only the last column of a table can wrap. */
const WITH_WAITERS: readonly Column<LockRow>[] = [
  ...LOCK_COLUMNS.map((column) => ({ ...column, text: false })),
  { title: "WAITING", text: true, show: (row) => waitersCell(row.waiters) },
];

/** `holdfast locks`: byte-range locks. Offsets are text in JSON: they use all 64 bits. */
export async function locks(context: CliContext, filters: ListFilters): Promise<number> {
  const rows: LockRow[] = [];
  let revision = 0;
  const { waits } = await askAny(context, "ListWaits", listRequest(context, {}));
  for await (const reply of pages(context, "ListLocks", listRequest(context, filters))) {
    revision = reply.revision;
    const sessionOf = new Map(reply.sessions.map((session) => [session.id, session]));
    for (const handle of reply.handles)
      for (const lock of handle.locks)
        rows.push({
          ...lockRow(lock, handle, sessionOf.get(handle.sessionId)),
          waiters: waitersFor(lock, handle, waits),
        });
  }
  printListing(context, {
    kind: "LockList",
    columns: rows.some(({ waiters }) => waiters.length > 0) ? WITH_WAITERS : LOCK_COLUMNS,
    rows,
    extra: { revision },
    empty: "no locks",
  });
  return EXIT.ok;
}

function lockRow(
  lock: Decoded<v1.ILockRecord>,
  handle: Decoded<v1.IHandleRecord>,
  holder: Decoded<v1.ISessionRecord> | undefined,
) {
  return {
    file: `${handle.share}:/${handle.path}`,
    offset: String(lock.offset),
    length: String(lock.length),
    exclusive: lock.exclusive,
    ...(isAdvisory(lock) ? { advisory: true, toEnd: isToEnd(lock), lockOwner: hex(lock.owner) } : {}),
    handle: hex(handle.id),
    session: String(handle.sessionId),
    // Empty where the node that was asked does not say.
    user: userOf(handle, holder),
    client: holder?.clientName ?? "",
    address: holder?.clientAddress ?? "",
    owner: holder?.owner ?? "",
  };
}
