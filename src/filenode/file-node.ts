import type { Accounts } from "../auth/accounts.js";
import type { Identity } from "../auth/identity.js";
import { sleep } from "../runtime/wait.js";
import { PathProperties } from "../vfs/metadata.js";
import { HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import type { AclMode, FileChannel, FileNode, PeerInfo, ShareRight } from "./api.js";
import { Channel } from "./channel.js";
import { type FileNodeOptions, NodeCore } from "./core.js";
import { endEffect, endUnfinished } from "./effects/runs.js";
import { onEvent } from "./events.js";
import { prepare, questionOf } from "./files/file-events.js";
import { endCalls, type NextOwner, prepareLeaving, sendAway } from "./sessions/leaving.js";
import { dropClosed, dropSession } from "./sessions/load-session.js";
import { sessionMoved } from "./sessions/moves.js";
import { sessionFrozen } from "./sessions/release.js";
import { sweep } from "./effects/sweep.js";
import type { ShareFeatures } from "../vfs/api.js";

export type { FileNodeOptions } from "./core.js";

const UNFINISHED_RETRY_MS = 500;
/** After a load, until effects that no call has taken up count as abandoned. */
const MISSED_LOOK_MS = 1000;
const LOAD_RETRY_MS = 200;

/**
 * A file node behind one door: access protocols open channels, the coordinator holds the state, the shares hold the
 * data. Runs unchanged on real files and in the simulation.
 */
export class FileNodeImpl implements FileNode {
  readonly core: NodeCore;
  private readonly channels = new Set<Channel>();
  private endWatch: () => void = () => {};
  private endLost: () => void = () => {};
  private retry: { cancel(): void } | null = null;

  constructor(options: FileNodeOptions) {
    this.core = new NodeCore(options);
  }

  /**
   * Begins to follow the state and loads what this incarnation owns; to be called once the node is registered. Called
   * again after a new registration it lets go of everything and starts over.
   */
  async start(): Promise<void> {
    const { core } = this;
    this.endWatch();
    this.endLost();
    this.dropAll("the node registered again");
    core.pageCache.forget();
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

  get shareNames(): readonly string[] {
    return [...this.core.options.shares.keys()];
  }

  propertiesOf(share: string): PathProperties | undefined {
    const { shares, runtime } = this.core.options;
    const vfs = shares.get(share);
    return vfs && new PathProperties(vfs, runtime.random);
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

  onChange(listener: Parameters<FileNode["onChange"]>[0]): () => void {
    return this.core.changes.listen(listener);
  }

  onUnattended(listener: NodeCore["onUnattended"]): void {
    this.core.onUnattended = listener;
  }

  /** Takes no new sessions, and gives clients a moment to connect to where theirs will be. They are served as before. */
  prepareStop(nextOwner: NextOwner): Promise<void> {
    return prepareLeaving(this.core, nextOwner);
  }

  /**
   * Begins nothing any more, ends what runs. True when nothing of it is in the kernel: only then may what this node owned be
   * given away at once.
   */
  endCalls(): Promise<boolean> {
    for (const channel of this.channels)
      channel.notify({ id: 0, notice: { closing: `${this.core.node} is stopping` } });
    return endCalls(this.core);
  }

  /** Clients go to the next owners of their sessions, which it resolves with: to be called as these are given away. */
  sendAway(nextOwner: NextOwner): Promise<number[]> {
    return sendAway(this.core, nextOwner);
  }

  /** Lets go of its clients. Those whose sessions have moved by then know where to. */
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
    const answer = await this.owned();
    if (answer.error) throw HoldfastError.fromDetail(answer.error);
    core.noteRevision(answer.revision);
    const owned = new Set<number>();
    for (const record of answer.sessions ?? []) {
      owned.add(record.id ?? 0);
      sessionMoved(core, record);
      // The event that says so may be among those that were skipped; unheard, the move waits until it is given up.
      sessionFrozen(core, record);
    }
    for (const session of before)
      if (owned.has(session.id)) await dropClosed(core, session);
      else dropSession(core, session);
    const missed = new Set<number>();
    for (const effect of answer.effects ?? [])
      if (!core.sessions.has(effect.sessionId ?? 0)) void endEffect(core, effect);
      else missed.add(effect.id ?? 0);
    if (missed.size > 0) void this.lookAgain(missed);
    for (const pending of answer.pending ?? []) void prepare(core, questionOf(pending));
    sweep(core);
  }

  private owned(): Promise<v1.IStateAnswer> {
    const { coordinator, lease } = this.core.options;
    return coordinator.query({ owned: { node: this.core.node, incarnation: lease.incarnation } });
  }

  // A snapshot may have skipped the answer that announced an effect, or the event that asks for it. Such an effect blocks its
  // names and no call works on it. Effects that a call does work on have ended by then.
  private async lookAgain(missed: ReadonlySet<number>): Promise<void> {
    await sleep(this.core.options.runtime.scheduler, MISSED_LOOK_MS);
    const answer = await this.owned();
    if (answer.error && !this.core.stopping) return this.lookAgain(missed);
    for (const effect of answer.effects ?? [])
      if (missed.has(effect.id ?? 0)) void endEffect(this.core, effect);
  }

  private dropAll(reason: string): void {
    for (const session of this.core.sessions.values()) {
      dropSession(this.core, session);
      session.notify({ closing: reason });
    }
  }

  private armRetry(): void {
    this.retry?.cancel();
    this.retry = this.core.options.runtime.scheduler.after(
      UNFINISHED_RETRY_MS,
      () => {
        endUnfinished(this.core);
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
