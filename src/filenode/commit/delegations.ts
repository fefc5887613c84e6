import type { Take } from "../../coordinator/api.js";
import type { Runtime, Timer } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { isBelow, parentOf } from "../../wire/paths.js";
import { outcomeClassOf } from "../effects/outcome.js";
import { filenodeLimits } from "../options.js";
import type { DeferredCommands } from "./queue.js";
import type { OwnedSession } from "../sessions/sessions.js";
import type { Delegation } from "./handle-state.js";

/** What delegations need of their file node. */
interface Host {
  readonly options: { readonly runtime: Runtime; readonly delegateAfter?: number };
  readonly sessions: ReadonlyMap<number, OwnedSession>;
  readonly deferred: DeferredCommands;
  readonly stopping: boolean;
  defer(session: OwnedSession, command: v1.ICommand, take?: Take): Promise<v1.ICommandResult>;
}

/** A name that something in flight is about. */
interface Name {
  readonly share: string;
  readonly path: string;
}

interface Work extends Name {
  readonly under: Delegation;
  readonly done: Promise<unknown>;
}

/** The delegations of one session, and what it has in flight. */
class Delegate {
  /** By key, the one that was used least recently first. */
  readonly held = new Map<string, Delegation>();
  /** The opens in each of the latest directories. */
  readonly opens = new BoundedMap<string, { readonly count: number; readonly last: string }>(
    filenodeLimits.delegationsPerSessionMax,
  );
  readonly requested = new Set<string>();
  /** Its opens and intents that wait for the log. */
  readonly logged = new Set<Name>();
  /** Its creates and changes under a delegation. */
  readonly work = new Set<Work>();
  idle: Timer | null = null;
  wasUsed = false;
}

const CONTENDED_KEPT = 1024;
/** In place of a share. */
const FOR_RECLAIMS = "";

/**
 * The directories that are delegated to this node's sessions (deferred-commits.md C9): when they are requested and returned, and that no
 * name is decided both here and in the log at the same time.
 */
export class Delegations {
  private readonly delegates = new WeakMap<OwnedSession, Delegate>();
  /** Until when, on the monotonic clock, a directory is not requested. */
  private readonly contended = new BoundedMap<string, number>(CONTENDED_KEPT);
  /** By id, until their return is committed. */
  private readonly returning = new Set<number>();

  constructor(private readonly core: Host) {}

  /**
   * The delegation that covers a path. Without one, the open counts towards requesting it. A session that holds another is
   * walking a tree: its first open of a file is enough.
   */
  forOpen(session: OwnedSession, { share, path }: Name, isFile: boolean): Delegation | undefined {
    const delegate = this.delegateOf(session);
    session.generation ||= 1;
    delegate.wasUsed = true;
    delegate.idle ??= this.whenIdle(session, delegate);
    const key = keyOf(share, parentOf(path));
    const held = delegate.held.get(key);
    if (held !== undefined) {
      delegate.held.delete(key);
      delegate.held.set(key, held);
      // What runs under it needs a number too.
      if (held.nextNumber + 2 * filenodeLimits.delegatedWorkMax < held.id + limits.delegationNumbers)
        return held;
      void this.giveBack(session, held);
      return undefined;
    }
    const before = delegate.opens.get(key);
    const count = (before?.count ?? 0) + (before?.last === path ? 0 : 1);
    delegate.opens.set(key, { count, last: path });
    if ((isFile && delegate.held.size > 0) || count >= (this.core.options.delegateAfter ?? Infinity))
      this.request(session, delegate, share, parentOf(path));
    return undefined;
  }

  /** The session's delegation for reclaims. Without one, the reclaim counts towards requesting it. */
  forReclaim(session: OwnedSession, handleKey: string): Delegation | undefined {
    return this.forOpen(
      session,
      { share: FOR_RECLAIMS, path: Buffer.from(handleKey).toString("hex") },
      false,
    );
  }

  /** Returns it ahead of the session's next command. */
  endReclaims(session: OwnedSession): void {
    const held = this.delegates.get(session)?.held.get(keyOf(FOR_RECLAIMS, ""));
    if (held !== undefined) void this.giveBack(session, held);
  }

  /** True if the session has the delegation of the directory that holds this name. */
  covers(session: OwnedSession, { share, path }: Name): boolean {
    return this.delegates.get(session)?.held.has(keyOf(share, parentOf(path))) ?? false;
  }

  /** True if the node may decide about this name now. */
  isFree(session: OwnedSession, delegation: Delegation, name: Name): boolean {
    const delegate = this.delegates.get(session);
    if (delegate === undefined || !delegation.isHeld || !this.core.deferred.hasCapacity(session.id))
      return false;
    if (delegation.nextNumber + delegate.work.size >= delegation.id + limits.delegationNumbers) return false;
    const inFlight = [...delegate.logged, ...delegate.work];
    return (
      delegate.work.size < filenodeLimits.delegatedWorkMax && !inFlight.some((other) => meet(name, other))
    );
  }

  /** Runs a change of the share for which `isFree` is true. The return of the delegation, and commands about the name, wait for it. */
  async alone<T>(
    session: OwnedSession,
    delegation: Delegation,
    name: Name,
    change: () => Promise<T>,
  ): Promise<T> {
    const { work } = this.delegateOf(session);
    const done = change();
    const own = { share: name.share, path: name.path, under: delegation, done };
    work.add(own);
    try {
      return await done;
    } finally {
      work.delete(own);
    }
  }

  /** Executes a command of the session. The state does not recall the session's own delegations for it. */
  logged<T>(session: OwnedSession, command: v1.ICommand, execute: () => Promise<T>): Promise<T> {
    const delegate = this.delegates.get(session);
    const names = delegate === undefined ? [] : namesOf(command);
    return delegate === undefined || names.length === 0
      ? execute()
      : this.inOrder(session, delegate, names, execute);
  }

  private async inOrder<T>(
    session: OwnedSession,
    delegate: Delegate,
    names: Name[],
    execute: () => Promise<T>,
  ): Promise<T> {
    for (const name of names) delegate.logged.add(name);
    try {
      for (const work of [...delegate.work])
        if (names.some((name) => meet(name, work))) await work.done.catch(() => {});
      return await execute();
    } catch (error) {
      // It may be committed at any time from now on, and has to recall what is requested later.
      if (
        outcomeClassOf(error) !== "recorded" ||
        HoldfastError.from(error).code === ErrorCode.SERVER_UNAVAILABLE
      ) {
        session.generation += 1;
        void this.giveAllBack(session);
      }
      throw error;
    } finally {
      for (const name of names) delegate.logged.delete(name);
    }
  }

  /** Responds to a recall, also of a delegation whose grant this node has missed. */
  recalled(sessionId: number, { id, share, path }: v1.IDelegation): void {
    const session = this.core.sessions.get(sessionId);
    if (session === undefined) return;
    const key = keyOf(share ?? "", path ?? "");
    this.backOff(session, key);
    const held = this.delegates.get(session)?.held.get(key);
    void this.giveBack(session, held !== undefined && held.id === id ? held : unused(id ?? 0, key), true);
  }

  /** Resolves when that is committed, with all that was done under them. */
  async giveAllBack(session: OwnedSession): Promise<void> {
    const held = [...(this.delegates.get(session)?.held.values() ?? [])];
    await Promise.all(held.map((delegation) => this.giveBack(session, delegation)));
    if (held.length > 0) await this.core.deferred.committed(session.id);
  }

  /** The state has ended them, with the session's connection. */
  forget(session: OwnedSession): void {
    const delegate = this.delegates.get(session);
    if (delegate === undefined) return;
    session.generation += 1;
    for (const delegation of delegate.held.values()) delegation.isHeld = false;
    delegate.held.clear();
  }

  private delegateOf(session: OwnedSession): Delegate {
    const delegate = this.delegates.get(session) ?? new Delegate();
    this.delegates.set(session, delegate);
    return delegate;
  }

  private request(session: OwnedSession, delegate: Delegate, share: string, path: string): void {
    const { core } = this;
    const key = keyOf(share, path);
    if (
      core.stopping ||
      delegate.requested.has(key) ||
      !core.deferred.hasCapacity(session.id, share === FOR_RECLAIMS)
    )
      return;
    if (core.options.runtime.clock.monotonicMs() < (this.contended.get(contentionKey(session, key)) ?? 0))
      return;
    const [oldest] = delegate.held.values();
    if (oldest && delegate.held.size >= filenodeLimits.delegationsPerSessionMax)
      void this.giveBack(session, oldest);
    delegate.requested.add(key);
    delegate.opens.delete(key);
    const take = ({ delegation }: v1.ICommandResult) => {
      const granted = { ...unused(delegation?.id ?? 0, key), isHeld: true };
      delegate.held.set(key, granted);
      // The grant may be an earlier one, whose return is in progress.
      const isFresh = delegation?.generation === session.generation && !this.returning.has(granted.id);
      if (!isFresh || delegation?.nextNumber !== granted.id || core.stopping)
        void this.giveBack(session, granted);
    };
    core
      .defer(session, { requestDelegation: { fence: session.fence(), share, path } }, take)
      .catch(() => this.backOff(session, key))
      .finally(() => delegate.requested.delete(key));
  }

  private async giveBack(session: OwnedSession, delegation: Delegation, isAwaited = false): Promise<void> {
    const { core } = this;
    const { id, key } = delegation;
    const delegate = this.delegates.get(session);
    if (delegate?.held.get(key) === delegation) delegate.held.delete(key);
    delegation.isHeld = false;
    if (!this.returning.has(id)) {
      this.returning.add(id);
      const running = [...(delegate?.work ?? [])].filter(({ under }) => under === delegation);
      if (running.length > 0) await Promise.allSettled(running.map(({ done }) => done));
      const command = { returnDelegation: { fence: session.fence(), id } };
      // It is rejected only if the session has left, which ends the delegation too.
      void core.deferred.defer(session.id, command).then(() => this.returning.delete(id));
    }
    if (isAwaited) await core.deferred.committed(session.id);
  }

  private whenIdle(session: OwnedSession, delegate: Delegate): Timer {
    return this.core.options.runtime.scheduler.after(
      filenodeLimits.delegationIdleMs,
      () => {
        delegate.idle = delegate.wasUsed && !session.gone ? this.whenIdle(session, delegate) : null;
        delegate.wasUsed = false;
        if (delegate.idle !== null || session.gone) return;
        delegate.opens.clear();
        void this.giveAllBack(session);
      },
      "routine",
    );
  }

  private backOff(session: OwnedSession, of: string): void {
    const key = contentionKey(session, of);
    this.contended.renew(
      key,
      this.core.options.runtime.clock.monotonicMs() + filenodeLimits.delegationBackoffMs,
    );
  }
}

function unused(id: number, key: string): Delegation {
  return { id, key, nextNumber: id, isHeld: false, isSyncable: false };
}

function keyOf(share: string, directory: string): string {
  return `${share}\0${directory}`;
}

/** A directory is contended for all sessions, reclaims for their own. */
function contentionKey({ id }: OwnedSession, key: string): string {
  return key === keyOf(FOR_RECLAIMS, "") ? `${id}` : key;
}

function namesOf({ openHandle, beginEffect }: v1.ICommand): Name[] {
  const { share, path } = openHandle ?? beginEffect?.effect ?? {};
  const targetPath = beginEffect?.effect?.targetPath;
  if (!share) return [];
  return [{ share, path: path ?? "" }, ...(targetPath ? [{ share, path: targetPath }] : [])];
}

/** The same name in any case, or a directory and something in it. */
function meet(a: Name, b: Name): boolean {
  return (
    a.share === b.share && (isSamePath(a.path, b.path) || isBelow(a.path, b.path) || isBelow(b.path, a.path))
  );
}
