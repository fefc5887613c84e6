import type { Identity } from "../../auth/identity.js";
import { Signal } from "../../runtime/signal.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { filenodeLimits } from "../options.js";
import { v1 } from "../../wire/index.js";
import type { FileChannel, PeerInfo } from "../api.js";
import type { Vfs, VfsFile, VfsStat } from "../../vfs/api.js";
import type { Silence } from "./silence.js";
import type { Orphans } from "./orphans.js";
import { ChannelSequence } from "./channel-sequence.js";
import { idKey } from "../ids.js";
import type { OpenFile } from "../files/open-file.js";
import { UnsyncedWrites } from "../files/unsynced-writes.js";
import type { WritePipe } from "../files/write-pipe.js";
import { CommitState } from "../commit/handle-state.js";
import { asksWriteThrough } from "../../wire/open-mode.js";

/** A connection of a session's client. */
export interface SessionChannel extends FileChannel {
  notify(response: v1.IFileResponse): void;
  /** Unlogged reads, by the id that stands for a handle. */
  readonly unloggedReads: Map<string, UnloggedHandle>;
}

/** A file that is open for reading, without a committed handle. */
export interface UnloggedHandle {
  /** For an ordinary open of it. */
  readonly request: v1.IOpenRequest;
  readonly path: string;
  readonly fileId: string;
  readonly file: VfsFile;
  readonly running: Running;
  /** The ordinary handle that replaced it, after a conflicting client came. */
  recorded: Promise<v1.IHandleId> | null;
}

/** Counts calls in flight; one can wait until there are none. */
export class Running {
  private count = 0;
  private readonly ended = new Signal();

  begin(): void {
    this.count += 1;
  }

  end(): void {
    this.count -= 1;
    if (this.count === 0) this.ended.fire();
  }

  get idle(): boolean {
    return this.count === 0;
  }

  /** Resolves once nothing is in flight. */
  async drained(): Promise<void> {
    while (this.count > 0) await this.ended.next();
  }
}

/** A stat, and the revision that this node had applied before it. */
export interface Seen {
  readonly stat: VfsStat;
  readonly revision: number;
}

/** A handle that this node serves. What must survive is in `record`, which is the state's; the rest is this owner's. */
export class OpenHandle {
  readonly key: string;
  /** The path that its file had when the handle came to this node. */
  readonly firstPath: string;
  /** First use is recorded once; later ones wait for the same result (semantics.md A4). */
  use: Promise<void> | null = null;
  /** The descriptor, opened at the first I/O. */
  file: Promise<VfsFile> | null = null;
  readonly sequence: ChannelSequence;
  readonly running = new Running();
  pipe: WritePipe | null = null;
  closed = false;
  /** Its closes in flight: no new I/O begins, or it would land after other clients have the file. */
  closing = 0;
  /** One of them is on behalf of an operator. */
  forced = false;
  /** This node has served it since it was opened, and so knows whether anything was written through it. */
  sinceOpen = false;
  /** What its open has told the client, and when. Null: it may have changed more than the file's data and name since. */
  cachedStat: (Seen & { readonly atMs: number }) | null = null;
  /** Each write is fsynced before its response. Otherwise a flush fsyncs, and so may the close. */
  writeThrough: boolean;
  readonly unsynced = new UnsyncedWrites();
  readonly commitState = new CommitState();

  constructor(
    readonly session: OwnedSession,
    public record: v1.IHandleRecord,
    readonly vfs: Vfs,
    readonly openFile: OpenFile<OpenHandle>,
  ) {
    this.key = idKey(record.id);
    this.firstPath = this.path;
    this.writeThrough = record.kind !== v1.HandleKind.PLAIN || asksWriteThrough(record.createOptions);
    this.sequence = new ChannelSequence(record.channelSequence ?? 0);
  }

  get path(): string {
    return this.record.path ?? "";
  }

  get share(): string {
    return this.record.share ?? "";
  }

  /** True when nothing was written through it at any node; false may also mean that it is unknown. */
  get unmodified(): boolean {
    return this.sinceOpen && !this.openFile.writers.has(this);
  }

  get access(): number {
    return this.record.grantedAccess ?? 0;
  }
}

/** A session that this node owns, under one epoch. A change of epoch makes another object. */
export class OwnedSession {
  readonly handles = new Map<string, OpenHandle>();
  /** See `calls/attribute-handle.ts`. */
  readonly attributeHandles = new BoundedMap<string, { readonly share: string; readonly info: v1.IFileInfo }>(
    filenodeLimits.attributeHandlesMax,
  );
  /** Resolves when what was inherited is resolved: before that the session cannot be used (semantics.md C5). */
  ready: Promise<void> = Promise.resolve();
  /** Channels that serve it (semantics.md H 26), oldest first. Empty: its client is disconnected. */
  readonly channels = new Set<SessionChannel>();
  readonly running = new Running();
  /** The calls in flight, of every protocol and also of former connections. Reads and writes at an offset are left out. */
  readonly calls = new Set<CallInFlight>();
  /** Requests in flight by which its client ends it: no new call begins. */
  ending = 0;
  /** Operation that is about to move the session away; empty: none. New calls are rejected meanwhile. */
  frozenBy = "";
  /** Of the client that opened it here. Below cluster version 4 the record has none. */
  login = "";
  /** The client that attached last. Null: none has since the session came to this node. */
  peer: PeerInfo | null = null;
  /** The shares in which it has staged content at this node. */
  stagedIn: Set<string> | null = null;
  /** Set when this node is not the owner any more. */
  gone = false;
  /**
   * The latest connection of its client; zero once the session is ended for another one: then it is not
   * resumed.
   */
  connection: number;
  /** Handles whose close is in flight: they cannot be reconnected. */
  readonly closesInFlight = new Set<string>();
  /** What its client left in earlier sessions, if it has asked for that to be closed. */
  orphans: Orphans | null = null;
  /** Null: its client has not asked to be disconnected when it falls silent. */
  silence: Silence | null = null;
  /** See `Fence.generation`. Zero: it has never had a reason to request a delegation. */
  generation = 0;

  constructor(
    public record: v1.ISessionRecord,
    readonly node: string,
    readonly nodeIncarnation: number,
  ) {
    this.connection = record.connection ?? 0;
  }

  get id(): number {
    return this.record.id ?? 0;
  }

  get principal(): string {
    return this.record.principal ?? "";
  }

  /** The identity that came with its peer, if any. `NodeCore.identityOf(session)` always returns one. */
  get identity(): Identity | undefined {
    return this.peer?.identity;
  }

  get epoch(): number {
    return this.record.epoch ?? 0;
  }

  /** Sends its client an unsolicited message. */
  notify(notice: v1.INotice): void {
    for (const channel of this.channels) channel.notify({ id: 0, notice });
  }

  /** Goes with every command: the state rejects it unless all of it is current. */
  fence(): v1.IFence {
    return {
      sessionId: this.id,
      epoch: this.epoch,
      node: this.node,
      nodeIncarnation: this.nodeIncarnation,
      ...(this.generation > 0 && { generation: this.generation }),
    };
  }
}

/** What other calls need to know of a call. */
export interface CallInFlight {
  readonly request: v1.IRequestId | null;
  readonly parkedId: number;
  readonly mayBeCommitted: boolean;
}

/** Also true if both have no request id. */
export function isSameId(
  one: v1.IRequestId | null | undefined,
  other: v1.IRequestId | null | undefined,
): boolean {
  return (
    (one?.sequence ?? 0) === (other?.sequence ?? 0) &&
    (!one?.sequence || (one.slot ?? 0) === (other?.slot ?? 0))
  );
}
