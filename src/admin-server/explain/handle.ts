import {
  type ClaimRecord,
  EventKind,
  type HandleRecord,
  type LeaseRecord,
  type SessionRecord,
} from "../../state/index.js";
import { limits } from "../../wire/limits.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isOfSession, sessionChain } from "./chain.js";
import { sessionState } from "./session.js";
import { count, hex, num } from "../../wire/format.js";
import { rewordError, rewordEvent } from "../../wire/reword.js";
import { quoted } from "../../wire/shell.js";
import { effectStep, fileName, reply, shortId, span, step, stepOf } from "./text.js";
import type { ExplainWorld, Step } from "./world.js";

const HANDLE_KINDS: ReadonlySet<string> = new Set([
  EventKind.handleOpened,
  EventKind.handleResumed,
  EventKind.handleChanged,
  EventKind.handleClosed,
  EventKind.handleForcedClosed,
  EventKind.handleExpired,
  EventKind.handleMoved,
  EventKind.lockClosed,
  EventKind.lockExpired,
  EventKind.leaseBreak,
  EventKind.effectFinished,
  EventKind.pendingDone,
]);

/** Explains a handle's state: its own history, and the steps that moved or disconnected its session. */
export function explainHandle(world: ExplainWorld, idHex: string): v1.IExplainReply {
  const id = Buffer.from(idHex, "hex");
  const handle = world.state.handle(id);
  const claim = world.state.lockClaim(id);
  if (claim !== undefined && world.shows?.(world.state.claimAsHandle(claim).handle) !== false)
    return explainClaim(world, claim);
  if (handle === undefined || world.shows?.(handle) === false) return goneHandle(world, idHex);
  const session = world.state.session(handle.sessionId);
  const chain = handleChain(world, idHex, handle);
  const { text, next, steps } = stateOf(world, handle, session);
  chain.push(...steps);
  chain.sort((a, b) => a.revision - b.revision);
  const owner = session?.owner ?? "";
  const apart = session?.derivedFrom ? `, moved on its own from session ${session.derivedFrom}` : "";
  const what = `Handle ${shortId(handle.id)} on ${fileName(handle.share, handle.path)}, session ${handle.sessionId} of client ${session?.clientName || "(unnamed)"}, at ${owner}${apart}`;
  return reply(chain, `${what}: ${text}`, next);
}

function explainClaim({ state }: ExplainWorld, claim: ClaimRecord): v1.IExplainReply {
  const { handle, session } = state.claimAsHandle(claim);
  const { token, shared, timeoutMs, openedMs } = claim;
  const what = `Handle ${shortId(handle.id)} is the named lock ${fileName(handle.share, handle.path)} of client ${session.clientName || "(unnamed)"}`;
  const text =
    token === 0
      ? "it waits for its turn."
      : `it is held ${shared ? "shared" : "exclusively"} with token ${token}, and ends ${span(timeoutMs)} after its last renewal.`;
  return reply([step(0, openedMs, "asked for")], `${what}: ${text}`, "holdfast locks");
}

function goneHandle(world: ExplainWorld, idHex: string): v1.IExplainReply {
  const own = world.events.filter((event) => isOfHandle(event, idHex));
  const last = own.at(-1);
  if (last === undefined) {
    throw new HoldfastError(
      ErrorCode.UNKNOWN_HANDLE,
      `there is no handle ${idHex}, and this node has no events for it`,
      { next: "holdfast handles --all" },
    );
  }
  const session = num(last.sessionId);
  const ended = world.events.findLast((event) => isOfSession(event, session));
  const chain = own.map((event) => stepOf(event));
  if (ended !== undefined) chain.push(stepOf(ended));
  return reply(
    chain,
    `Handle ${idHex.slice(0, 12)} is gone: ${last.text ?? ""}.`,
    `holdfast explain session ${session}`,
  );
}

const isOfHandle = (event: v1.IEvent, idHex: string): boolean =>
  HANDLE_KINDS.has(event.kind ?? "") && hex(event.handleId) === idHex;

/** The handle's steps, and those of its session since the handle was opened. */
function handleChain(world: ExplainWorld, idHex: string, handle: HandleRecord): Step[] {
  const own: Step[] = [];
  let told = "";
  for (const event of world.events) {
    // A handle transfer has an event for each of the two owners.
    if (!isOfHandle(event, idHex) || told === `${num(event.revision)} ${event.text}`) continue;
    told = `${num(event.revision)} ${event.text}`;
    own.push(stepOf(event));
  }
  const opened = world.events.find(
    (event) => event.kind === EventKind.handleOpened && hex(event.handleId) === idHex,
  );
  if (opened === undefined && handle.state !== v1.HandleState.HANDLE_PENDING)
    own.unshift(step(0, handle.openedMs, "opened; this node no longer has all events since then"));
  const since = num(opened?.revision);
  const ofSession = sessionChain(world, handle.sessionId).filter(
    (each) => each.revision > since && each.revision !== 0,
  );
  return [...own, ...ofSession].sort((a, b) => a.revision - b.revision);
}

interface HandleText {
  readonly text: string;
  readonly next: string;
  readonly steps: readonly Step[];
}

function stateOf(world: ExplainWorld, handle: HandleRecord, session: SessionRecord | undefined): HandleText {
  const list = `holdfast handles --share ${quoted(handle.share)} --path ${quoted(handle.path)}`;
  switch (handle.state) {
    case v1.HandleState.HANDLE_PENDING:
      return pending(world, handle, list);
    case v1.HandleState.HANDLE_CLOSING:
      return {
        text: "it is closed, and its file is about to be deleted.",
        next: `holdfast explain session ${handle.sessionId}`,
        steps: effectSteps(world, handle),
      };
    case v1.HandleState.HANDLE_CLOSED:
      return {
        text: `it is closed (${rewordError(handle.closeReason ?? "") || "its client closed it"}); only a tombstone remains, for a retried close or create. It holds no lock, lease or share mode.`,
        next: `no action needed; to see who has the file open: ${list}`,
        steps: [],
      };
    default:
      return open(world, handle, session);
  }
}

function pending(world: ExplainWorld, handle: HandleRecord, list: string): HandleText {
  const call = [...world.state.pending()].find((each) => each.id === handle.pendingId);
  if (handle.pendingId === 0 || call === undefined)
    return {
      text: "its create is waiting for the file system operation.",
      next: `holdfast explain session ${handle.sessionId}`,
      steps: effectSteps(world, handle),
    };
  const since = call.sinceRevision;
  const waitsFor = rewordEvent(call.waitsFor, [handle.share]);
  const steps = [step(since, 0, `call ${call.id} is blocked: it waits for ${waitsFor}`)];
  const lease = breakingLease(world, handle);
  if (lease === undefined) return { text: `its open waits for ${waitsFor}.`, next: list, steps };
  for (const event of world.events)
    if (event.kind === EventKind.leaseBreak && hex(event.leaseBreak?.key) === hex(lease.key))
      if (num(event.revision) >= since)
        steps.push(stepOf(event, `its holder was notified: ${event.text ?? ""}`));
  const holder = lease.handles[0];
  const held = holder === undefined ? undefined : world.state.handle(holder);
  const client = world.state.session(num(held?.sessionId))?.clientName || "(unnamed)";
  if (lease.nfsDelegation)
    return {
      text: `its open waits for ${waitsFor}. It continues when client ${client} has returned that, or when it is revoked, ${span(limits.nfsRecallMs)} after its recall.`,
      next: list,
      steps,
    };
  const left = lease.breakDeadlineMs - world.nowMs;
  const within =
    lease.breakDeadlineMs === 0
      ? "as soon as it reconnects"
      : `within ${span(left)}, or the lease is revoked`;
  return {
    text: `its open waits for ${waitsFor}. Its holder, client ${client}, must acknowledge ${within}; then the open continues.`,
    next: holder === undefined ? list : `holdfast explain handle ${shortId(holder)}`,
    steps,
  };
}

function breakingLease(world: ExplainWorld, handle: HandleRecord): LeaseRecord | undefined {
  for (const lease of world.state.leases())
    if (lease.breaking === true && lease.share === handle.share && lease.path === handle.path) return lease;
  return undefined;
}

function effectSteps(world: ExplainWorld, handle: HandleRecord): Step[] {
  const id = handle.effectId;
  return [...world.state.effects()].filter((effect) => effect.id === id && id !== 0).map(effectStep);
}

function open(world: ExplainWorld, handle: HandleRecord, session: SessionRecord | undefined): HandleText {
  const held = count(handle.locks.length, "byte-range lock");
  const kind = (v1.HandleKind[handle.kind] ?? "plain").toLowerCase();
  const id = handle.sessionId;
  // A POSIX handle moves, returns and expires with its session.
  if (session?.frozenBy || session?.takenOver === true || session?.posix) {
    const { state, next } = sessionState(world, session);
    return { text: `it is open (${kind}, ${held}). Its session: ${state}`, next, steps: [] };
  }
  if (handle.connected === true)
    return {
      text: `it is open and in use (${kind}, ${held}).`,
      next: `no action needed; to move it: holdfast transfer --handle ${shortId(handle.id)} --dry-run`,
      steps: [],
    };
  const left = num(handle.deadlineMs) - world.nowMs;
  return {
    text: `it is open, but its client has not resumed it (${kind}, ${held}); it has ${span(left)} left to do so. Until then conflicting opens of the file are rejected or wait.`,
    next: `holdfast explain session ${id}`,
    steps: [],
  };
}
