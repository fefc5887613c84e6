import type { Exposure } from "../access/exposure.js";
import type { Accounts } from "../auth/accounts.js";
import type { Identity } from "../auth/identity.js";
import { sleep } from "../runtime/wait.js";
import { PathProperties } from "../vfs/metadata.js";
import { NameLog } from "../vfs/name-log.js";
import { HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { AclMode, FileChannel, FileNode, PeerInfo, ShareRight } from "./api.js";
import { Channel } from "./channel.js";
import { type FileNodeOptions, NodeCore } from "./core.js";
import { endEffect, endUnclaimed, endUnfinished } from "./effects/runs.js";
import { onEvent } from "./events.js";
import { prepare, questionOf } from "./files/file-events.js";
import { endCalls, type NextOwner, prepareLeaving, sendAway } from "./sessions/leaving.js";
import { handleClosing } from "./sessions/endings.js";
import { dropSession } from "./sessions/load-session.js";
import type { OwnedSession } from "./sessions/sessions.js";
import { resyncSession } from "./sessions/missed-events.js";
import { sessionMoved } from "./sessions/moves.js";
import { sessionFrozen } from "./sessions/release.js";
import { sweep } from "./effects/sweep.js";
import type { ShareFeatures } from "../vfs/api.js";

export type { FileNodeOptions } from "./core.js";

const UNFINISHED_RETRY_MS = 500;
/** Delay after a load before effects that no call has claimed count as abandoned. */
const MISSED_EFFECTS_DELAY_MS = 1000;
const LOAD_RETRY_MS = 200;

/**
 * The file node: protocols open channels, the coordinator holds the state, the shares hold the data. Runs
 * unchanged on real files and in the simulation.
 */
export class FileNodeImpl implements FileNode {
  readonly core: NodeCore;
  private readonly channels = new Set<Channel>();
  private readonly nameLogs = new Map<string, NameLog>();
  private endWatch: () => void = () => {};
  private endLost: () => void = () => {};
  private retry: { cancel(): void } | null = null;

  constructor(options: FileNodeOptions) {
    this.core = new NodeCore(options);
    this.core.nfsRecalls.revoke = (closing) => void handleClosing(this.core, closing);
  }

  /**
   * Begins to follow the state and loads what this incarnation owns; to be called once the node is
   * registered. Called again after a new registration it drops everything and starts over.
   */
  async start(): Promise<void> {
    const { core } = this;
    this.endWatch();
    this.endLost();
    this.dropAll("the node registered again");
    core.pageCache.forget();
    core.caseIndex.forget();
    this.endLost = core.options.lease.onLost(() => this.dropAll("the node lost its lease"));
    this.endWatch = core.options.coordinator.watch(core.node, {
      onEvents: (events) => {
        for (const event of events) {
          core.pageCache.heard(event);
          onEvent(core, event);
        }
      },
      onResync: () => {
        core.pending.resync();
        core.changes.lost();
        core.pageCache.forget();
        core.caseIndex.forget();
        for (const session of core.sessions.values()) core.nfsRecalls.watch(session);
        void this.loadUntilDone();
      },
    });
    this.armRetry();
    await this.loadUntilDone();
  }

  connect(peer: PeerInfo, notify: (response: v1.IFileResponse) => void): FileChannel {
    const channel = new Channel(this.core, peer, notify, (closed) => this.channels.delete(closed));
    this.channels.add(channel);
    return channel;
  }

  channelOfSession(sessionId: number): FileChannel | undefined {
    const [first] = this.core.sessions.get(sessionId)?.channels ?? [];
    return first;
  }

  get locks(): FileNode["locks"] {
    return this.core.locks;
  }

  get shareNames(): readonly string[] {
    return [...this.core.options.shares.keys()];
  }

  propertiesOf(share: string): PathProperties | undefined {
    const { shares, runtime } = this.core.options;
    const vfs = shares.get(share);
    return vfs && new PathProperties(vfs, runtime.random);
  }

  changeAttributeNow(): bigint {
    return this.core.changeAttributes.unsettled();
  }

  nameLogOf(share: string): NameLog {
    const { core, nameLogs } = this;
    const log = nameLogs.get(share) ?? new NameLog(() => core.vfs(share), core.node, core.options.runtime);
    nameLogs.set(share, log);
    return log;
  }

  identityOf(peer: Pick<PeerInfo, "principal" | "identity">): Identity {
    return this.core.identityOf(peer);
  }

  identityChanged(sessionId: number): void {
    this.core.onIdentityChanged(sessionId);
  }

  featuresOf(share: string): ShareFeatures {
    return this.core.featuresOf(share);
  }

  aclMode(share: string): AclMode {
    return this.core.aclMode(share);
  }

  get accounts(): Accounts {
    return this.core.accounts;
  }

  rightOf(who: Identity | string, share: string): ShareRight {
    return this.core.rightOf(who, share);
  }

  exposureOf(share: string): Exposure {
    return this.core.exposureOf(share);
  }

  onChange(...[listener, scope]: Parameters<FileNode["onChange"]>): () => void {
    return this.core.changes.listen(listener, scope);
  }

  onUnattended(listener: NodeCore["onUnattended"]): void {
    this.core.onUnattended = listener;
  }

  /**
   * Accepts no new sessions, and gives clients time to connect to their next owners. They are served as
   * before.
   */
  prepareStop(nextOwner: NextOwner): Promise<void> {
    return prepareLeaving(this.core, nextOwner);
  }

  /**
   * Stops new work and drains calls in flight. True when none is in the kernel: only then may this node's
   * sessions be transferred at once.
   */
  endCalls(): Promise<boolean> {
    for (const channel of this.channels)
      channel.notify({ id: 0, notice: { closing: `${this.core.node} is stopping` } });
    return endCalls(this.core);
  }

  /**
   * Redirects clients to the next owners of their sessions, and resolves with those: to be called during the
   * transfer.
   */
  sendAway(nextOwner: NextOwner): Promise<number[]> {
    return sendAway(this.core, nextOwner);
  }

  /** Disconnects its clients. Those whose sessions have moved by then are told the new owner. */
  close(): void {
    this.endWatch();
    this.endLost();
    this.retry?.cancel();
    this.core.deferred.stop();
    for (const channel of this.channels) channel.close();
  }

  // Until it has loaded what it owns, a node cannot serve the sessions that it inherited: it retries until it works.
  private async loadUntilDone(): Promise<void> {
    const { log, scheduler } = this.core.options.runtime;
    for (;;) {
      try {
        return await this.load();
      } catch (error) {
        log.warn({ error: String(error) }, "what this node owns cannot be loaded yet");
        if (this.core.stopping) return;
        await sleep(scheduler, LOAD_RETRY_MS);
      }
    }
  }

  // Everything that this incarnation owns, with the effects that belong to no session that is still there.
  private async load(): Promise<void> {
    const { core } = this;
    const before = [...core.sessions.values()];
    const result = await this.owned();
    if (result.error) throw HoldfastError.fromDetail(result.error);
    core.noteRevision(result.revision);
    const owned = new Set<number>();
    for (const record of result.sessions ?? []) {
      owned.add(record.id ?? 0);
      sessionMoved(core, record);
      // Its event may have been skipped; without it, the transfer would wait until it times out.
      sessionFrozen(core, record);
    }
    for (const session of before)
      if (owned.has(session.id)) await resyncSession(core, session);
      else if (!session.gone) this.drop(session, "the session has ended or moved");
    const missed = new Set<number>();
    for (const effect of result.effects ?? [])
      if (!core.sessions.has(effect.sessionId ?? 0)) void endEffect(core, effect);
      else missed.add(effect.id ?? 0);
    if (missed.size > 0) void this.resolveMissed(missed);
    for (const pending of result.pending ?? []) void prepare(core, questionOf(pending));
    sweep(core);
  }

  private owned(): Promise<v1.IStateAnswer> {
    const { coordinator, lease } = this.core.options;
    return coordinator.query({ owned: { node: this.core.node, incarnation: lease.incarnation } });
  }

  // A snapshot may have skipped the result of an effect's intent, or the event that asks for it. Such an
  // effect blocks its names and no call works on it. Effects that a call does work on have ended by then.
  private async resolveMissed(missed: ReadonlySet<number>): Promise<void> {
    await sleep(this.core.options.runtime.scheduler, MISSED_EFFECTS_DELAY_MS);
    const result = await this.owned();
    if (result.error && !this.core.stopping) return this.resolveMissed(missed);
    for (const effect of result.effects ?? [])
      if (missed.has(effect.id ?? 0)) void endEffect(this.core, effect);
  }

  private dropAll(reason: string): void {
    for (const session of this.core.sessions.values()) this.drop(session, reason);
  }

  private drop(session: OwnedSession, reason: string): void {
    dropSession(this.core, session);
    session.notify({ closing: reason });
  }

  private armRetry(): void {
    this.retry?.cancel();
    this.retry = this.core.options.runtime.scheduler.after(
      UNFINISHED_RETRY_MS,
      () => {
        endUnfinished(this.core);
        if (this.core.sessions.size > 0) void endUnclaimed(this.core);
        this.armRetry();
      },
      "routine",
    );
  }
}

/** Builds a file node; call `start` once its lease keeper has registered it. */
export function createFileNode(options: FileNodeOptions): FileNodeImpl {
  return new FileNodeImpl(options);
}
