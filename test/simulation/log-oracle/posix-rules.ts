import { ErrorCode } from "../../../src/wire/errors.js";
import { toBigInt, type v1 } from "../../../src/wire/index.js";
import { withRanges } from "./lock-rule.js";
import { type Entry, type Finish, key, OPEN, PERSISTENT, type Rule, UP, violated } from "./rule.js";

const NONE = new Uint8Array(0);

/** A POSIX client has one session, which leaves a living owner only when nothing runs there, and takes its handles along (semantics.md P1). */
export class PosixSessionRule implements Rule {
  begin(entry: Entry): Finish | null {
    const { connectSession, openSession } = entry.command;
    if (openSession?.posix) return ({ result }) => void (result.error || alone(entry, result.session ?? {}));
    const session = entry.view.session(connectSession?.sessionId ?? 0);
    if (!connectSession || !session?.posix) return null;
    const { id, owner } = session;
    const mayRun = session.connected && entry.view.node(owner)?.status === UP;
    const persistent = () =>
      [...entry.view.handlesOfSession(id)].filter(({ state, kind }) => state === OPEN && kind === PERSISTENT);
    return ({ result }) => {
      if (result.error?.code === ErrorCode.NOT_OWNER)
        violated("POSIX session", entry, `the client of session ${id} was sent to another node`);
      if (result.error) return;
      if (mayRun && owner !== connectSession.node)
        violated("POSIX session", entry, `session ${id} left ${owner}, where its calls may still run`);
      if (persistent().some(({ connected }) => !connected))
        violated("POSIX session", entry, `session ${id} came back without all its handles`);
    };
  }
}

function alone(entry: Entry, { id, clientGuid, principal }: v1.ISessionRecord): void {
  for (const other of entry.view.sessions()) {
    const isSameClient = key(other.clientGuid) === key(clientGuid) && other.principal === principal;
    if (other.posix && isSameClient && other.id !== id && other.replacedBy === 0)
      violated("POSIX session", entry, `session ${other.id} outlives the restart of its client`);
  }
}

/** An owner has one handle of a file, whose open sequence counts without a gap and guards its close (semantics.md P2). */
export class PosixOpenRule implements Rule {
  private readonly sequences = new Map<string, number>();

  begin(entry: Entry): Finish {
    const guarded = entry.command.closeHandle ?? entry.command.downgradeHandle;
    const present = this.sequences.get(key(guarded?.handleId));
    return ({ result, events }) => {
      const expected = guarded?.ifOpenSequence || present;
      if (!result.error && !result.repeated && present !== undefined && expected !== present)
        violated(
          "open sequence",
          entry,
          `it was executed for sequence ${expected}; the handle has ${present}`,
        );
      for (const { kind, handle } of events) {
        if (!handle?.openSequence) continue;
        if (kind === "handle-opened" || kind === "handle-changed") this.counted(entry, handle);
        else if (handle.state !== OPEN) this.sequences.delete(key(handle.id));
      }
    };
  }

  private counted(entry: Entry, handle: v1.IHandleRecord): void {
    const next = (this.sequences.get(key(handle.id)) ?? 0) + 1;
    if (handle.openSequence !== next)
      violated(
        "open sequence",
        entry,
        `${handle.path} has sequence ${handle.openSequence} instead of ${next}`,
      );
    this.sequences.set(key(handle.id), next);
    if (!handle.openOwner?.length) return;
    const ofOwner = [...entry.view.handlesOfFile(handle.share ?? "", handle.fileId ?? "")].filter(
      ({ state, sessionId, openOwner }) =>
        state === OPEN && sessionId === handle.sessionId && key(openOwner) === key(handle.openOwner),
    );
    if (ofOwner.length > 1) violated("open owner", entry, `one owner has ${handle.path} open twice`);
  }
}

interface Held {
  readonly owner: string;
  readonly from: bigint;
  readonly to: bigint;
  readonly exclusive: boolean;
}

/**
 * A POSIX lock changes its owner's bytes in its range and no others, or nothing at all. No byte has two owners that exclude each
 * other, and a refusal has a reason (semantics.md P3).
 */
export class PosixLockRule implements Rule {
  begin(entry: Entry): Finish | null {
    const { lock } = entry.command;
    const handle = lock?.owner?.length ? entry.view.handle(lock.handleId ?? NONE) : undefined;
    const element = lock && withRanges(lock).elements?.[0];
    if (!handle || !element) return null;
    const wanted = heldOf(`${handle.sessionId}/${key(lock?.owner)}`, element);
    const before = locksOn(entry, handle);
    const othersWait = [...entry.view.pending()].some(({ fileId }) => fileId === handle.fileId);
    return ({ result, events }) => {
      if (result.repeated) return;
      const isInWay = before.some((held) => held.owner !== wanted.owner && conflict(held, wanted));
      if (result.error?.code === ErrorCode.LOCK_NOT_GRANTED && !isInWay && !othersWait)
        violated("POSIX lock", entry, `${handle.path}: a lock was refused that nothing keeps out`);
      const after = locksOn(entry, handle);
      for (const [i, one] of after.entries())
        if (after.slice(i + 1).some((other) => clash(one, other)))
          violated(
            "no lock held twice",
            entry,
            `${handle.path}: two locks at ${one.from} exclude each other`,
          );
      // Locks that waited, and handles of absent lease holders, change the file too.
      if (events.length > 0) return;
      const isDone = !result.error && !result.lock?.parked;
      for (const at of [wanted, ...before, ...after].flatMap(({ from, to }) => [from, to])) {
        const isReplaced = isDone && wanted.from <= at && at < wanted.to;
        const expected = isReplaced
          ? modeAt(element.unlock ? [] : [wanted], wanted.owner, at)
          : modeAt(before, wanted.owner, at);
        if (modeAt(after, wanted.owner, at) !== expected)
          violated("POSIX lock", entry, `${handle.path}: byte ${at} is not ${expected} for its owner`);
      }
    };
  }
}

function locksOn(entry: Entry, { share, fileId }: v1.IHandleRecord): Held[] {
  return [...entry.view.handlesOfFile(share ?? "", fileId ?? "")].flatMap(({ locks, sessionId }) =>
    locks.map((lock) => heldOf(lock.owner?.length ? `${sessionId}/${key(lock.owner)}` : "", lock)),
  );
}

function heldOf(owner: string, { offset, length, exclusive, whole }: v1.ILockRecord): Held {
  const from = toBigInt(offset);
  return { owner, from, to: from + toBigInt(length) + (whole ? 1n : 0n), exclusive: exclusive ?? false };
}

const overlap = (a: Held, b: Held): boolean => a.from < b.to && b.from < a.to;
const conflict = (a: Held, b: Held): boolean => overlap(a, b) && (a.exclusive || b.exclusive);

/** Locks without an owner are judged by `LockRule`. */
function clash(a: Held, b: Held): boolean {
  return a.owner === b.owner ? a.owner !== "" && overlap(a, b) : conflict(a, b);
}

function modeAt(locks: readonly Held[], owner: string, at: bigint): string {
  const lock = locks.find((held) => held.owner === owner && held.from <= at && at < held.to);
  return lock === undefined ? "free" : lock.exclusive ? "exclusive" : "shared";
}
