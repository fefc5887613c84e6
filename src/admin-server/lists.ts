import type { View } from "../access/views.js";
import { leasesOf } from "../coordinator/state-queries.js";
import { theSession } from "../coordinator/transfer-plan.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { printable } from "../wire/format.js";
import { v1 } from "../wire/index.js";
import { BUILT_IN_SHARE, lockPath } from "../wire/named-locks.js";
import { limits } from "../wire/limits.js";
import { isBelow } from "../wire/paths.js";
import { requireShare, unknownNode } from "../coordinator/index.js";
import type { HandleRecord, SessionRecord, StateView } from "../state/index.js";
import { failoversOf } from "./former-owners.js";
import { silenceOfServer, type Silences } from "./silences.js";

/** Sessions and handles scanned between yields: a listing must not block the event loop. */
export const SLICE = 1_000;

/** Yields to the event loop. */
export type Pause = () => Promise<void>;

const CLOSED = v1.HandleState.HANDLE_CLOSED;

/** One page and where the next begins. */
interface Page<T> {
  readonly items: T[];
  readonly next: string;
}

function pageSize(request: v1.IListRecordsRequest): number {
  const asked = request.limit ?? 0;
  return asked === 0 ? limits.pageMax : Math.min(asked, limits.pageMax);
}

function tokenOf(request: v1.IListRecordsRequest): { session: number; handle: string } {
  const text = request.pageToken ?? "";
  if (text === "") return { session: 0, handle: "" };
  const match = /^(\d{1,16})(?:\.([0-9a-f]{32}))?$/.exec(text);
  if (match === null)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `page token ${JSON.stringify(text)} is invalid`);
  return { session: Number(match[1]), handle: match[2] ?? "" };
}

/** Sessions in the order of their ids, after the token. */
function sessionsAfter(state: StateView, request: v1.IListRecordsRequest, from: number): SessionRecord[] {
  const one = Number(request.filterSession ?? 0);
  if (one !== 0) return [theSession(state, one)];
  const node = request.filterNode ?? "";
  // A misspelled name would look like a node that owns nothing.
  if (node !== "" && state.node(node) === undefined && state.sessionCountOf(node) === 0)
    throw unknownNode(state, node);
  const all = node === "" ? state.sessions() : state.sessionsOf(node);
  const chosen: SessionRecord[] = [];
  for (const session of all) if (session.id >= from) chosen.push(session);
  return chosen.sort((a, b) => a.id - b.id);
}

/** The file nodes, with what each owns. */
export function listNodes(
  state: StateView,
  request: v1.IListRecordsRequest,
  view: View,
  silences?: Silences,
): v1.IListNodesReply {
  const wanted = request.filterNode || request.id || "";
  const nodes: v1.INodeRecord[] = [];
  const extras: v1.INodeExtra[] = [];
  for (const node of state.nodes()) {
    const name = node.name;
    if (wanted !== "" && name !== wanted) continue;
    nodes.push(view.node(node));
    extras.push({ name, ...state.loadOf(name), ...silenceOfServer(node, silences) });
  }
  if (wanted !== "" && nodes.length === 0) throw unknownNode(state, wanted);
  return { nodes, extras };
}

/** Sessions, page by page, with the number of their open handles. */
export function listSessions(
  state: StateView,
  request: v1.IListRecordsRequest,
  view: View,
): v1.IListSessionsReply {
  const size = pageSize(request);
  const sessions: v1.ISessionRecord[] = [];
  const handleCounts: number[] = [];
  let next = "";
  for (const session of sessionsAfter(state, request, tokenOf(request).session)) {
    if (sessions.length === size) {
      next = String(session.id);
      break;
    }
    sessions.push(view.session(session));
    handleCounts.push(state.openHandleCountOf(session.id));
  }
  return { sessions, handleCounts, nextPageToken: next };
}

/** Handles by session and id, page by page, with the sessions and leases that they belong to. */
export async function listHandles(
  state: StateView,
  request: v1.IListRecordsRequest,
  view: View,
  pause: Pause,
): Promise<v1.IListHandlesReply> {
  const wanted = (handle: HandleRecord) =>
    (request.includeClosed === true || handle.state !== CLOSED) && view.has(handle);
  const page = await handlesAndClaims(state, request, wanted, pause);
  await pause();
  return {
    handles: page.items.map(view.handle),
    sessions: page.sessions.map(view.session),
    leases: leasesOf(state, page.items).map(view.lease),
    nextPageToken: page.next,
  };
}

/** Handles that hold byte-range locks, page by page. */
export async function listLocks(
  state: StateView,
  request: v1.IListRecordsRequest,
  view: View,
  pause: Pause,
): Promise<v1.IListLocksReply> {
  const wanted = (handle: HandleRecord) =>
    handle.state !== CLOSED && handle.locks.length > 0 && view.has(handle);
  const page = await handlesAndClaims(state, request, wanted, pause);
  return {
    handles: page.items.map(view.handle),
    sessions: page.sessions.map(view.session),
    nextPageToken: page.next,
  };
}

/** A page token among the claims is this, and the number of the last one. */
const AMONG_CLAIMS = "locks.";

/** The handles, and after them the claims to named locks, with the sessions of both. */
async function handlesAndClaims(
  state: StateView,
  request: v1.IListRecordsRequest,
  wanted: (handle: HandleRecord) => boolean,
  pause: Pause,
): Promise<Page<HandleRecord> & { sessions: SessionRecord[] }> {
  const token = request.pageToken ?? "";
  const isAmongClaims = token.startsWith(AMONG_CLAIMS);
  const { items, next } = isAmongClaims
    ? { items: [], next: "" }
    : await handlePage(state, request, wanted, pause);
  const sessions = new Map<number, SessionRecord>();
  const ids = new Set(items.map((handle) => handle.sessionId));
  for (const session of [...ids].flatMap((id) => state.session(id) ?? [])) sessions.set(session.id, session);
  const page = (nextToken: string) => ({ items, next: nextToken, sessions: [...sessions.values()] });
  if (next !== "") return page(next);
  let last = isAmongClaims ? Number(token.slice(AMONG_CLAIMS.length)) : 0;
  let scanned = 0;
  for (const claim of state.lockClaims()) {
    if (++scanned % SLICE === 0) await pause();
    if (claim.number <= last || claim.away) continue;
    const { handle, session } = state.claimAsHandle(claim);
    if (!wanted(handle) || !matches(handle, request) || !isOfSession(session, request)) continue;
    if (items.length === pageSize(request)) return page(`${AMONG_CLAIMS}${last}`);
    items.push(handle);
    sessions.set(session.id, session);
    last = claim.number;
  }
  const share = request.filterShare || /^([^:/]+):\//.exec(request.filterPath ?? "")?.[1];
  if (items.length === 0 && share) requireShare(state, share);
  return page("");
}

function isOfSession(
  { id, owner }: SessionRecord,
  { filterSession, filterNode }: v1.IListRecordsRequest,
): boolean {
  return filterSession ? id === filterSession : !filterNode || owner === filterNode;
}

/** A session's handles are unordered, so each id is examined. Records are built only for those that may be on the page. */
async function handlePage(
  state: StateView,
  request: v1.IListRecordsRequest,
  wanted: (handle: HandleRecord) => boolean,
  pause: Pause,
): Promise<Page<HandleRecord>> {
  const size = pageSize(request);
  const token = tokenOf(request);
  const items: HandleRecord[] = [];
  let scanned = 0;
  for (const { id } of sessionsAfter(state, request, token.session)) {
    if (++scanned % SLICE === 0) await pause();
    const after = id === token.session ? Buffer.from(token.handle, "hex").toString("latin1") : "";
    const remaining = size - items.length;
    let first: Named[] = [];
    /** Ids after this one cannot be on the page. */
    let last: string | null = null;
    for (const handleId of state.handleIdsOfSession(id)) {
      if (++scanned % SLICE === 0) await pause();
      if (handleId <= after || (last !== null && handleId > last)) continue;
      const handle = state.handle(Buffer.from(handleId, "latin1"));
      if (handle === undefined || !wanted(handle) || !matches(handle, request)) continue;
      first.push([handleId, handle]);
      if (first.length <= 2 * size) continue;
      first = inOrder(first).slice(0, remaining + 1);
      last = first.at(-1)?.[0] ?? null;
    }
    first = inOrder(first);
    for (const [, handle] of first.slice(0, remaining)) items.push(handle);
    if (first.length <= remaining) continue;
    // Within this session, or at its beginning when the page was full before.
    const at = remaining === 0 ? "" : `.${Buffer.from(items.at(-1)?.id ?? []).toString("hex")}`;
    return { items, next: `${id}${at}` };
  }
  return { items, next: "" };
}

type Named = readonly [id: string, handle: HandleRecord];

function inOrder(handles: readonly Named[]): Named[] {
  return [...handles].sort(([a], [b]) => (a < b ? -1 : 1));
}

function matches(handle: HandleRecord, request: v1.IListRecordsRequest): boolean {
  if (request.filterShare && handle.share !== request.filterShare) return false;
  if (
    request.filterPath &&
    !isAtOrBelow(handle, request.filterPath) &&
    !isLockNamed(handle, request.filterPath)
  )
    return false;
  return request.id ? Buffer.from(handle.id).toString("hex").startsWith(request.id) : true;
}

function isLockNamed({ share, path }: HandleRecord, name: string): boolean {
  return share === BUILT_IN_SHARE && path === lockPath(name);
}

/** A file's name may have a colon, so `name` is tried with a share before the path, and without. */
function isAtOrBelow({ share, path }: HandleRecord, name: string): boolean {
  const readings = name.startsWith(`${share}:`) ? [name, name.slice(share.length + 1)] : [name];
  return readings
    .map((each) => each.split("/").filter(Boolean).join("/"))
    .some((top) => [path, printable(path)].some((each) => each === top || isBelow(each, top)));
}

/** Failover records and outages, oldest first; one when an id is given. */
export function listFailovers(state: StateView, request: v1.IListRecordsRequest): v1.IListFailoversReply {
  const { zeroWallMs } = state.cluster();
  // A record that has only cluster time is newer than the latest setting of the date.
  const timeOf = ({ wallMs, begunMs }: { wallMs: number; begunMs: number }) =>
    wallMs + zeroWallMs === 0 ? "" : new Date(wallMs || zeroWallMs + begunMs).toISOString();
  const wanted = <Record extends { readonly id: number }>(records: Record[]) =>
    records
      .filter(({ id }) => !request.id || String(id) === request.id)
      .sort((a, b) => a.id - b.id)
      .slice(-limits.pageMax);
  const failovers = wanted(failoversOf(state)).map((each) => ({
    ...each,
    wallTime: each.wallTime || timeOf(each),
  }));
  const outages = wanted([...state.outages()]);
  if (request.id && failovers.length + outages.length === 0) {
    throw new HoldfastError(ErrorCode.UNKNOWN_FAILOVER, `there is no failover ${request.id}`, {
      next: "holdfast failovers",
    });
  }
  return { failovers, outages };
}

/** Operations, oldest first; those whose id begins with `id` when one is given. */
export function listOperations(state: StateView, request: v1.IListRecordsRequest): v1.IListOperationsReply {
  const all = [...state.operations()].sort((a, b) => a.begunMs - b.begunMs);
  if (!request.id) return { operations: all.slice(-limits.pageMax) };
  const wanted = request.id;
  const some = all.filter((record) => record.id === wanted || record.id.startsWith(wanted));
  if (some.length === 0) {
    throw new HoldfastError(ErrorCode.UNKNOWN_OPERATION, `there is no operation ${wanted}`, {
      next: "holdfast ops list",
    });
  }
  return { operations: some };
}
