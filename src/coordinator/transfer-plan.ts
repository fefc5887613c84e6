import { createHash } from "node:crypto";
import {
  type HandleRecord,
  movesKeys,
  type NodeRecord,
  type SessionRecord,
  type StateView,
} from "../state/index.js";
import { unknownName } from "../wire/ambiguous.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { addressNote } from "../wire/follows-address.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";
import { BUILT_IN_SHARE } from "../wire/named-locks.js";
import { quoted } from "../wire/shell.js";

/** Moves of the past from which the freeze of the next one is expected. */
const HISTORY_MAX = 100;
/** In a forced transfer, an owner has at least this long to release a session, and may lag by so much. */
export const FORCED_RELEASE_MS = 1_000;
/**
 * An owner that is draining has this long from the beginning of a forced transfer. The rest of the promised 5 s is for a
 * default lease to expire after its revocation, and for the commits of the failover.
 */
export const FORCED_DRAIN_MS = 3_000;
/** The longest that a graceful close of an SMB connection takes, and what a forced transfer grants it. */
const SMB_CLOSE_MS = 3_000;
const FORCED_SMB_CLOSE_MS = 300;
/** Sessions that a note names by their ids. */
const NAMED_MAX = 10;

/** An SMB client cannot follow its session: its node closes the connection first, once every request has its response. */
export function smbCloseMs(session: v1.ISessionRecord, item: v1.IOperationItem, isForced: boolean): number {
  if ((session.id ?? 0) < limits.proposedSessionIdMin || session.posix || item.handleId?.length) return 0;
  return isForced ? FORCED_SMB_CLOSE_MS : SMB_CLOSE_MS;
}

/** The operations that have frozen one of these sessions, or move one of these keys. */
export function operationsInTheWay(state: StateView, items: readonly v1.IOperationItem[]): string[] {
  const frozen = items.flatMap(({ sessionId }) => state.session(sessionId ?? 0)?.frozenBy || []);
  const overlaps = (other: v1.IOperationItem) =>
    movesKeys(other) &&
    items.some(({ from, key }) => from === other.from && (!key || !other.key || key === other.key));
  const rivals = [...state.operations()].filter(
    (each) => each.state === "running" && each.items.some(overlaps),
  );
  return [...new Set([...frozen, ...rivals.map(({ id }) => id)])];
}

/**
 * What a transfer would do now: which sessions go where, which nodes were rejected and why, what stands in the way, and
 * how long a session is likely to be frozen; of a forced one also how long owners that do not answer are waited for, where
 * `leaseLeftMs` knows it. The hash names exactly this plan: when the world changes, it changes too.
 * Throws UNKNOWN_* and INVALID_ARGUMENT; blockers are part of the plan.
 */
export function planTransfer(
  state: StateView,
  request: v1.ITransferRequest,
  revision: number,
  leaseLeftMs?: (node: string) => number,
): v1.ITransferPlan {
  const sessions = selected(state, request);
  const blockers = sessions.flatMap((session) => unexpected(session, request));
  const apart = movesApart(state, request, blockers);
  const candidates = judge(state, sessions, request, apart);
  const items = assign(state, sessions, candidates, request, blockers);
  if (apart !== null) for (const item of items) item.handleId = apart.id;
  if (!request.force) for (const session of sessions) blockers.push(...blockersOf(state, session));
  return {
    hash: hashOf(request, items),
    items,
    candidates,
    blockers,
    expectedFreezeMs: expectedFreezeMs(state),
    revision,
    ...notesAndWait(state, request, items, leaseLeftMs),
    noChange: items.length === 0 && blockers.length === 0 && isDrained(state, request),
  };
}

/** What a plan tells beside its rows; of a forced one also how long it waits at most. */
function notesAndWait(
  state: StateView,
  request: v1.ITransferRequest,
  items: readonly v1.IOperationItem[],
  leaseLeftMs: ((node: string) => number) | undefined,
): { notes: string[]; expectedWaitMs?: number } {
  const notes = isDrained(state, request)
    ? []
    : [`${request.node} then gets no new sessions until holdfast uncordon ${quoted(request.node ?? "")}`];
  const sessions = items.flatMap(({ sessionId }) => state.session(sessionId ?? 0) ?? []);
  notes.push(...addressNote(request, sessions, state.cluster().virtualIps.length > 0));
  if (!request.force) return { notes };
  for (const id of operationsInTheWay(state, items))
    notes.push(`operation ${id} is moving the same sessions, and is cancelled`);
  const wait = expectedWait(state, items, leaseLeftMs);
  return { ...wait, notes: [...notes, ...wait.notes] };
}

/** False for a drain of a node that may still be given sessions: that is a change, also where it owns none. */
export function isDrained(state: StateView, request: v1.ITransferRequest): boolean {
  if (!request.drain) return true;
  const node = state.node(request.node ?? "");
  return node?.cordoned === true && node.draining === true;
}

/** What the caller expects and is not so (compare and set). Not in the hash: none of it is carried out. */
function unexpected(session: SessionRecord, request: v1.ITransferRequest): string[] {
  const wrong: string[] = [];
  if (request.expectOwner && session.owner !== request.expectOwner)
    wrong.push(`session ${session.id} is owned by ${session.owner}, not by ${request.expectOwner}`);
  if (request.expectEpoch && session.epoch !== request.expectEpoch)
    wrong.push(`session ${session.id} is at epoch ${session.epoch}, not ${request.expectEpoch}`);
  return wrong;
}

/** What a forced move waits for: an owner is only passed over once it certainly does nothing any more. */
function expectedWait(
  state: StateView,
  items: readonly v1.IOperationItem[],
  leaseLeftMs: ((node: string) => number) | undefined,
): { notes: string[]; expectedWaitMs: number } {
  const notes: string[] = [];
  let expectedWaitMs = 0;
  for (const owner of [...new Set(items.map((item) => item.from ?? ""))].sort()) {
    const leftMs = leaseLeftMs?.(owner);
    // A node that is down is fenced already.
    if (leftMs === undefined || state.node(owner)?.status !== v1.NodeStatus.NODE_UP) continue;
    const waitMs = Math.ceil(leftMs) + FORCED_DRAIN_MS;
    expectedWaitMs = Math.max(expectedWaitMs, waitMs);
    const otherwise = `if it does not within ${FORCED_DRAIN_MS} ms, or lags behind the log, its lease is revoked. ${sideEffects(state, owner, items)}`;
    notes.push(`${owner} is up: it is asked to release; ${otherwise}`);
  }
  return { notes, expectedWaitMs };
}

/** A lease is that of a whole node, so its revocation also moves the sessions that the operator has not named. */
function sideEffects(state: StateView, owner: string, items: readonly v1.IOperationItem[]): string {
  const named = new Set(items.filter(({ handleId }) => !handleId?.length).map(({ sessionId }) => sessionId));
  const others = byId(state.sessionsOf(owner)).filter(({ id, replacedBy }) => !named.has(id) && !replacedBy);
  const closes = "That closes its handles that are not persistent";
  if (others.length === 0) return `${closes}, and moves no other session`;
  const ids = others
    .slice(0, NAMED_MAX)
    .map(({ id }) => id)
    .join(", ");
  const more =
    others.length > NAMED_MAX
      ? ` and ${others.length - NAMED_MAX} more (holdfast sessions --node ${quoted(owner)})`
      : "";
  return `${closes}, and also moves ${others.length === 1 ? "session" : "sessions"} ${ids}${more}`;
}

/**
 * The handle that is to leave its session; null when whole sessions move. A handle that has a session to itself, since it
 * moved alone before, moves with that.
 */
function movesApart(state: StateView, request: v1.ITransferRequest, blockers: string[]): HandleRecord | null {
  if (!request.handleId?.length || state.lockClaim(request.handleId) !== undefined) return null;
  const handle = theHandle(state, request.handleId);
  const session = theSession(state, handle.sessionId);
  if (handle.state !== v1.HandleState.HANDLE_OPEN) blockers.push("the handle is not open");
  if (session.derivedFrom) {
    const open = [...state.handlesOfSession(session.id)].filter(
      (other) => other.state === v1.HandleState.HANDLE_OPEN,
    );
    if (open.length <= 1) return null;
  }
  if (session.posix) blockers.push("a handle of a POSIX session does not move alone; move the session");
  else if (handle.kind !== v1.HandleKind.PERSISTENT)
    blockers.push("the handle is not persistent: it would end with its server; move the session");
  return handle;
}

function theHandle(state: StateView, id: Uint8Array): HandleRecord {
  const handle = state.handle(id);
  if (handle !== undefined) return handle;
  throw new HoldfastError(ErrorCode.UNKNOWN_HANDLE, "there is no such handle", { next: "holdfast handles" });
}

/** Throws unless the request names exactly one thing to move. */
export function checkSelection(state: StateView, request: v1.ITransferRequest): void {
  const ways = [
    request.sessionId ? "session" : "",
    request.handleId?.length ? "handle" : "",
    request.share ? "share" : "",
    request.key ? "key" : "",
    request.node ? "node" : "",
  ].filter((way) => way !== "");
  if (ways.length !== 1)
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `a transfer names one of session, handle, share, key and node; this one names ${ways.join(" and ") || "none"}`,
      { next: "name one, as in: holdfast transfer --session ID --to NODE" },
    );
  if (request.node) theNode(state, request.node);
  if (request.to) theNode(state, request.to);
  if (request.node && request.drain && request.to === request.node)
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${request.node} cannot be both source and target`, {
      next: "omit --to, or name another node",
    });
}

function selected(state: StateView, request: v1.ITransferRequest): SessionRecord[] {
  checkSelection(state, request);
  if (request.sessionId) return [theSession(state, request.sessionId)];
  if (request.handleId?.length) return [sessionOfHandle(state, request.handleId)];
  if (request.node) return byId(state.sessionsOf(request.node)).filter(({ replacedBy }) => replacedBy === 0);
  return inShare(state, request.share ?? "");
}

/** The library takes its named locks at the node of its session, so a claim moves with that. */
function sessionOfHandle(state: StateView, id: Uint8Array): SessionRecord {
  const claim = state.lockClaim(id);
  if (claim === undefined || state.session(claim.sessionId) !== undefined)
    return theSession(state, (claim ?? theHandle(state, id)).sessionId);
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    "the holder of this named lock has no session, and may ask any node, so there is nothing to move",
    { next: "to take the lock away from it: holdfast handles close" },
  );
}

/** Throws UNKNOWN_SHARE for a share that no node has registered; while none has registered any, nothing can be told. */
export function requireShare(state: StateView, share: string): void {
  const known = [...new Set([...state.nodes()].flatMap((node) => node.shares))].sort();
  if (known.length === 0 || known.includes(share) || share === BUILT_IN_SHARE) return;
  throw new HoldfastError(ErrorCode.UNKNOWN_SHARE, `no node serves a share ${JSON.stringify(share)}`, {
    next: `use one of: ${known.join(", ")}`,
  });
}

function inShare(state: StateView, share: string): SessionRecord[] {
  const lockers = new Set<number>();
  for (const claim of state.lockClaims())
    if ((claim.share || BUILT_IN_SHARE) === share) lockers.add(claim.sessionId);
  const sessions = [...state.sessions()].filter(({ id }) => lockers.has(id) || state.usesShare(id, share));
  // A misspelt name would look like a share whose sessions are all in place.
  if (sessions.length === 0) requireShare(state, share);
  return byId(sessions);
}

/** Throws UNKNOWN_SESSION. */
export function theSession(state: StateView, id: number): SessionRecord {
  const session = state.session(id);
  if (session !== undefined) return session;
  throw new HoldfastError(ErrorCode.UNKNOWN_SESSION, `there is no session ${id}`, {
    next: "holdfast sessions",
  });
}

function theNode(state: StateView, name: string): void {
  if (state.node(name) === undefined) throw unknownNode(state, name);
}

/** The error for a node that the cluster does not know; names those that it does. */
export function unknownNode(state: StateView, name: string): HoldfastError {
  const known = [...state.nodes()].map((node) => node.name).sort();
  return unknownName("node", name, known);
}

function byId(sessions: Iterable<SessionRecord>): SessionRecord[] {
  return [...sessions].sort((a, b) => a.id - b.id);
}

function judge(
  state: StateView,
  sessions: readonly SessionRecord[],
  request: v1.ITransferRequest,
  apart: HandleRecord | null,
): v1.ICandidate[] {
  const uses = (share: string) =>
    apart === null ? sessions.some(({ id }) => state.usesShare(id, share)) : apart.share === share;
  const shares = servedBySome(state).filter(uses);
  return [...state.nodes()]
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((node) => {
      const owns = sessions.length > 0 && sessions.every((session) => session.owner === node.name);
      const reason = owns ? "already owns it" : rejection(node, shares, request);
      return { node: node.name, accepted: reason === "", reason };
    });
}

/** Shares that speak against a node or two. Those that all nodes serve are not looked for among a million open files. */
function servedBySome(state: StateView): string[] {
  const nodes = [...state.nodes()].filter(({ shares }) => shares.length > 0);
  const known = [
    ...nodes.flatMap(({ shares }) => shares),
    ...state.cluster().shares.map(({ name }) => name ?? ""),
  ];
  return [...new Set(known)].filter((share) => !nodes.every(({ shares }) => shares.includes(share)));
}

function rejection(node: NodeRecord, shares: readonly string[], request: v1.ITransferRequest): string {
  if (node.foreign) return "an external file server";
  const missing = shares.filter((share) => node.shares.length && !node.shares.includes(share));
  return targetRejection(node, request, missing.length > 0 ? `does not serve ${missing.join(", ")}` : "");
}

/** Why a node is no target for sessions or keys; empty if it is. `unfit`: what it lacks for these. */
export function targetRejection(node: NodeRecord, request: v1.ITransferRequest, unfit: string): string {
  if (node.status !== v1.NodeStatus.NODE_UP) return `not up${node.reason ? `: ${node.reason}` : ""}`;
  if (node.name === request.node) return "it is the source node";
  if (node.draining) return "draining";
  // An operator who names a cordoned node means it.
  if (node.cordoned && node.name !== request.to) return "cordoned";
  if (unfit !== "") return unfit;
  if (request.to && node.name !== request.to) return "not the requested target";
  return "";
}

/** To the one that was asked for, or to whichever accepted node has the fewest sessions at the time. */
function assign(
  state: StateView,
  sessions: readonly SessionRecord[],
  candidates: readonly v1.ICandidate[],
  request: v1.ITransferRequest,
  blockers: string[],
): v1.IOperationItem[] {
  const accepted = candidates.filter((candidate) => candidate.accepted).map((c) => c.node ?? "");
  const load = new Map(accepted.map((name) => [name, state.sessionCountOf(name)]));
  const items: v1.IOperationItem[] = [];
  for (const session of sessions) {
    const owner = session.owner;
    if (owner === request.to) continue;
    const targets = accepted.filter((name) => name !== owner);
    if (targets.length === 0) {
      blockers.push(`session ${session.id}: no node may take it${whyNot(candidates, owner, request.to)}`);
      continue;
    }
    const to = targets.reduce((best, name) => ((load.get(name) ?? 0) < (load.get(best) ?? 0) ? name : best));
    load.set(to, (load.get(to) ?? 0) + 1);
    items.push({ sessionId: session.id, from: owner, to, epochBefore: session.epoch });
  }
  return items;
}

/** Why those rejected that could have taken it; of the one that was asked for alone, where one was. */
export function whyNot(
  candidates: readonly v1.ICandidate[],
  owner: string,
  to: string | null | undefined,
): string {
  const asked = candidates.filter((each) => (to ? each.node === to : each.node !== owner));
  return asked.length === 0 ? "" : ` (${asked.map((each) => `${each.node}: ${each.reason}`).join("; ")})`;
}

/** What only a forced transfer overrides. */
function blockersOf(state: StateView, session: SessionRecord): string[] {
  const blockers: string[] = [];
  if (session.frozenBy)
    blockers.push(`session ${session.id} is being moved by operation ${session.frozenBy}`);
  if (session.takenOver)
    blockers.push(`session ${session.id}: ${session.owner} is still recovering what it inherited`);
  const up = state.node(session.owner)?.status === v1.NodeStatus.NODE_UP;
  if (!up)
    blockers.push(
      `session ${session.id}: its owner ${session.owner} is not up and cannot release it (--force)`,
    );
  return blockers;
}

/** The 90th percentile of what past moves took; zero while there is no history. */
function expectedFreezeMs(state: StateView): number {
  const past: number[] = [];
  const operations = [...state.operations()].sort((a, b) => b.begunMs - a.begunMs);
  for (const operation of operations)
    for (const item of operation.items)
      if (item.state === "moved" && past.length < HISTORY_MAX) past.push(longestPauseMs(item));
  past.sort((a, b) => a - b);
  return past[Math.max(0, Math.ceil(past.length * 0.9) - 1)] ?? 0;
}

/** A plan is held against a budget, so of what client and owners have measured the longer counts. */
function longestPauseMs(item: v1.IOperationItem): number {
  const us = Math.max(
    item.clientGapUs ?? 0,
    (item.fenceUs ?? 0) + (item.reassignUs ?? 0) + (item.reclaimUs ?? 0) + (item.betweenUs ?? 0),
  );
  return Math.ceil(us / 1_000);
}

export function hashOf(request: v1.ITransferRequest, items: readonly v1.IOperationItem[]): string {
  const plan = items.map((item) => [
    item.sessionId,
    item.from,
    item.to,
    item.epochBefore,
    Buffer.from(item.handleId ?? []).toString("hex") + (item.key ?? ""),
  ]);
  const what = [request.drain ?? false, request.force ?? false, request.node ?? "", plan];
  return createHash("sha256").update(JSON.stringify(what)).digest("hex").slice(0, 16);
}
