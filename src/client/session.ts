import { sleep } from "../runtime/wait.js";
import type { Runtime } from "../runtime/api.js";
import { copyOf } from "../wire/copy.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import type { v1 } from "../wire/index.js";
import { FENCE_INSTANCE } from "../wire/named-locks.js";
import { type AccessOption, accessBits, type DispositionOption, dispositionOf } from "./files/access.js";
import { type KindOption, kindOf } from "./files/access.js";
import { checkOptionalBytes, checkOptions } from "./connection/arguments.js";
import { type CallOptions, callOptions } from "./connection/call.js";
import type { ConnectionState } from "./connection/connection-table.js";
import type { Source } from "./files/content-source.js";
import type { SessionEngine } from "./files/engine.js";
import type { SessionEvents } from "./connection/events.js";
import { basicInfoOf, requireSetsReadOnly, type FileAttributes, Handle } from "./files/handle.js";
import { HandleState } from "./files/handle-state.js";
import { listEntries } from "./files/listing.js";
import type { LockHolder, ObserveOptions } from "./locks/lock-observers.js";
import { type CheckedLock, type NamedLockOptions, NamedLocks } from "./locks/named-lock.js";
import { type DirectoryOptions, makeFilledDirectory, type NewFile } from "./files/new-directory.js";
import type { Outcome } from "./connection/outcomes.js";
import { parsePath, pathInShare } from "./files/paths.js";
import { readContent, type ReadContentOptions, readTogether, type SmallFile } from "./files/read-content.js";
import { writeContent, type WriteContentOptions } from "./files/write-content.js";

/** How to open a file; everything has a default. */
export interface OpenOptions extends CallOptions {
  /** Default "open". */
  readonly disposition?: DispositionOption;
  /** Default "read-write". */
  readonly access?: AccessOption;
  /** What others may do to the file while this handle is open. Default: everything. */
  readonly shareMode?: v1.IShareMode;
  /** Default "persistent". */
  readonly kind?: KindOption;
  /** 16 bytes that name this open for ever; made by the library if absent. */
  readonly createGuid?: Uint8Array;
  /** How long the handle survives without its client, in ms; as long as the session if absent. */
  readonly timeoutMs?: number;
  /**
   * The token of a lock that this program holds (`LockGrant.token`). Handles on the file that others opened with a smaller one are closed
   * first, and the file remembers the greatest token of its writers: a former leader that wakes up writes nothing.
   */
  readonly fence?: number;
  /** Wait, up to the deadline, while another client's share mode keeps this open out. Default false: SHARING_VIOLATION at once. */
  readonly waitForShare?: boolean;
  readonly deleteOnClose?: boolean;
  readonly directory?: boolean;
  readonly lease?: v1.ILeaseRequest;
  readonly appInstance?: v1.IAppInstance;
  /** Opaque bytes kept with the handle, for protocol adapters. */
  readonly blob?: Uint8Array;
  /**
   * Closes this client's own disconnected handles on the file first. Default: true for a client with an identity, whose former run may
   * have left some.
   */
  readonly closeMyOrphans?: boolean;
}

const OPEN_OPTIONS = [
  ...["disposition", "access", "shareMode", "kind", "createGuid", "timeoutMs", "fence", "waitForShare"],
  ...["deleteOnClose", "directory", "lease", "appInstance", "blob", "closeMyOrphans"],
];

/** Between two tries to open a file that another client keeps others out of. */
const SHARE_PAUSE_MS = 100;

/** Options of a call by path. */
export interface InDirectory {
  /** Key of this client's own lease of the directory: it stays, as the client knows of the change. */
  readonly parentLeaseKey?: Uint8Array;
}

const engines = new WeakMap<Session, SessionEngine>();

/** For calls that the library does not offer to programs. */
export function engineOf(session: Session): SessionEngine {
  return engines.get(session) as SessionEngine;
}

/**
 * A client's session with the cluster: files are opened in it, and it outlives the servers that hold it. Made by
 * `connect`.
 */
export class Session {
  readonly #engine: SessionEngine;
  readonly #runtime: Runtime;
  readonly #onEnd: () => void;
  readonly #locks: NamedLocks;

  constructor(engine: SessionEngine, runtime: Runtime, onEnd: () => void = () => {}) {
    engines.set(this, engine);
    this.#engine = engine;
    this.#runtime = runtime;
    this.#onEnd = onEnd;
    this.#locks = new NamedLocks(engine);
  }

  /** The id under which operators see it. */
  get id(): number {
    return this.#engine.info?.sessionId ?? 0;
  }

  /** Name of the owning node as last heard. */
  get owner(): string {
    return this.#engine.info?.owner?.node ?? "";
  }

  /** How often the session's owner has changed, as last heard. For a token that orders locks, see `LockGrant`. */
  get epoch(): number {
    return this.#engine.info?.epoch ?? 0;
  }

  /** Address of the node it is attached to; empty while it is looking for one. */
  get address(): string {
    return this.#engine.connection.address;
  }

  get state(): ConnectionState {
    return this.#engine.connection.state;
  }

  /** Names of the shares. */
  get shares(): readonly string[] {
    return this.#engine.info?.shares ?? [];
  }

  /** Listens; the returned function ends it. See `SessionEvents`. */
  on<Name extends keyof SessionEvents>(
    name: Name,
    listener: (event: SessionEvents[Name]) => void,
  ): () => void {
    const { idleness, events } = this.#engine.connection;
    if (name === "nodeChange") idleness.used(this.#runtime.clock.monotonicMs());
    return events.on(name, listener);
  }

  /** Waits for the lock of this name, first come, first served. "share:/path" names the first byte of that file instead. */
  async lock(name: string, options: NamedLockOptions = {}): Promise<CheckedLock> {
    return (await this.#locks.take(name, options, true)) as CheckedLock;
  }

  /** Takes the lock of this name if it is free now; null if another client holds it or waits for it. */
  tryLock(name: string, options: NamedLockOptions = {}): Promise<CheckedLock | null> {
    return this.#locks.take(name, options, false);
  }

  /**
   * Yields the present holder of a named lock, or null, and then each change, until the session is closed. Holders that come and go
   * while the library changes its node may be left out. A token is never older than one that was yielded before.
   */
  observe(name: string, options: ObserveOptions = {}): AsyncIterable<LockHolder | null> {
    return this.#locks.observe(name, options);
  }

  /** Opens "share:/path". */
  async open(file: string, options: OpenOptions = {}): Promise<Handle> {
    const { share, path } = parsePath(file);
    checkOptions(options, OPEN_OPTIONS);
    checkOptionalBytes("createGuid", options.createGuid);
    checkOptionalBytes("blob", options.blob);
    const createGuid = options.createGuid ?? this.#runtime.random.bytes(16);
    const kind = kindOf(options.kind ?? "persistent");
    const open: v1.IOpenRequest = {
      share,
      path,
      desiredAccess: accessBits(options.access ?? "read-write"),
      shareMode: options.shareMode ?? { read: true, write: true, delete: true },
      disposition: dispositionOf(options.disposition ?? "open"),
      createGuid,
      kind,
      timeoutMs: options.timeoutMs ?? this.#engine.settings.handleTimeoutMs,
      deleteOnClose: options.deleteOnClose === true,
      wantDirectory: options.directory === true,
      wantFile: options.directory === false,
      closeMyOrphans: options.closeMyOrphans ?? this.#engine.settings.identity !== "",
    };
    if (options.lease) open.lease = options.lease;
    if (options.fence !== undefined)
      open.appInstance = { id: FENCE_INSTANCE, versionLow: options.fence, hasVersion: true };
    if (options.appInstance) open.appInstance = options.appInstance;
    if (options.blob) open.blob = options.blob;
    if (open.lease?.key) this.#engine.expectLease(open.lease.key);
    const handleOf = (response: v1.IFileResponse) => {
      const opened = response.open ?? {};
      const state = new HandleState(opened, { share, path, createGuid, kind }, this.#engine);
      this.#engine.addHandle(state);
      return new Handle(state, opened);
    };
    // The caller has got OUTCOME_UNKNOWN, and no handle that it could close.
    const closeLate = (outcome: Outcome) => {
      if (outcome.kind === "done")
        handleOf(outcome.response)
          .close({ deadlineMs: Infinity })
          .catch(() => undefined);
    };
    return handleOf(await this.#opened(open, options, closeLate));
  }

  async #opened(
    open: v1.IOpenRequest,
    options: OpenOptions,
    onOutcome: (outcome: Outcome) => void,
  ): Promise<v1.IFileResponse> {
    const { clock, scheduler } = this.#runtime;
    const untilMs = clock.monotonicMs() + (options.deadlineMs ?? this.#engine.settings.deadlineMs);
    for (;;) {
      const deadlineMs = Math.max(1, untilMs - clock.monotonicMs());
      try {
        return await this.#engine.call({
          body: { open },
          mutating: true,
          options: copyOf(options, { deadlineMs }),
          onOutcome,
        });
      } catch (error) {
        const taken = error instanceof HoldfastError && error.code === ErrorCode.SHARING_VIOLATION;
        const over = clock.monotonicMs() + SHARE_PAUSE_MS >= untilMs || options.signal?.aborted === true;
        if (!taken || over || options.waitForShare !== true) throw error;
      }
      await sleep(scheduler, SHARE_PAUSE_MS);
    }
  }

  /** What stands at the path; rejects with OBJECT_NAME_NOT_FOUND if nothing does. */
  async stat(file: string, options?: CallOptions): Promise<v1.IFileInfo> {
    const response = await this.#call({ stat: parsePath(file) }, false, options);
    return response.stat?.info ?? {};
  }

  /** The self-relative security descriptor of a file on a share with ACLs. */
  async securityDescriptor(file: string, options?: CallOptions): Promise<Uint8Array> {
    const response = await this.#call({ stat: { ...parsePath(file), descriptor: true } }, false, options);
    return response.stat?.descriptor ?? new Uint8Array(0);
  }

  /** The accounts that names or SIDs stand for, in order. An unknown one has no `sid`. */
  async lookUpAccounts(accounts: readonly string[], options?: CallOptions): Promise<v1.IAccount[]> {
    const response = await this.#call({ lookup: { accounts: [...accounts] } }, false, options);
    return response.lookup?.accounts ?? [];
  }

  /** The entries of a directory, in pages as they are consumed. */
  async *list(directory: string, options?: CallOptions): AsyncGenerator<v1.IFileInfo> {
    const at = parsePath(directory);
    yield* listEntries((page) => this.#call({ list: { ...at, ...page } }, false, options));
  }

  /**
   * Makes a directory. With `files`, each no larger than `chunkBytesMax`, it appears with all of them, or not at all: of many small
   * files that is by far the quickest way. Clusters with members of an earlier version get them one by one.
   */
  async mkdir(
    directory: string,
    options: CallOptions & InDirectory & DirectoryOptions & { readonly files?: Iterable<NewFile> } = {},
  ): Promise<void> {
    const { parentLeaseKey = null, files = [] } = options;
    const maker = { engine: this.#engine, runtime: this.#runtime, chunkBytesMax: this.chunkBytesMax };
    if (this.putsWhole) return makeFilledDirectory(maker, directory, files, options);
    await this.#call({ makeDirectory: { ...parsePath(directory), parentLeaseKey } }, true, options);
    for (const { name, content, ...attributes } of files)
      await this.writeFile(`${directory}/${name}`, content, { ...callOptions(options), ...attributes });
  }

  /** Removes a file, or with `directory` an empty directory. */
  async remove(
    file: string,
    options: CallOptions & InDirectory & { readonly directory?: boolean } = {},
  ): Promise<void> {
    const { parentLeaseKey = null } = options;
    await this.#call(
      { remove: { ...parsePath(file), directory: options.directory === true, parentLeaseKey } },
      true,
      options,
    );
  }

  /** Renames within a share, in one step: of several clients that rename one name, one succeeds. */
  async rename(
    from: string,
    to: string,
    options: CallOptions & { readonly replace?: boolean } = {},
  ): Promise<void> {
    const source = parsePath(from);
    const targetPath = pathInShare(to, source.share, from);
    const closeMyOrphans = this.#engine.settings.identity !== "";
    const rename = { ...source, targetPath, replace: options.replace === true, closeMyOrphans };
    await this.#call({ rename }, true, options);
  }

  /** Sets attributes of a file, a read-only one included, in one step. */
  async setAttributes(file: string, attributes: FileAttributes, options: CallOptions = {}): Promise<void> {
    requireSetsReadOnly(this.#engine.info);
    await this.#call({ setInfo: { ...parsePath(file), basic: basicInfoOf(attributes) } }, true, options);
  }

  /** The content of a file, piece by piece, read ahead while pieces are consumed. */
  readFile(file: string, options: ReadContentOptions = {}): AsyncGenerator<Uint8Array> {
    return readContent({ session: this, engine: this.#engine }, file, options);
  }

  /**
   * Small files of one directory in one call, by name. A file that is missing in the response did not fit into the message, is open, or
   * is gone: `readFile` reads it, or says why not.
   */
  readFiles(
    directory: string,
    names: readonly string[],
    options?: CallOptions,
  ): Promise<ReadonlyMap<string, SmallFile>> {
    if (!this.putsWhole) return Promise.resolve(new Map());
    return readTogether(this.#engine, directory, names, options);
  }

  /**
   * Writes a whole file from bytes, text, a stream of pieces or a local file that is open; resolves with the number of bytes once
   * they are durable. The content takes its place at once, at the end: until then, and when something fails, the old file stands
   * there.
   */
  writeFile(file: string, source: Source, options: WriteContentOptions = {}): Promise<number> {
    const client = { session: this, engine: this.#engine, runtime: this.#runtime };
    return writeContent(client, file, source, options);
  }

  /** What became of a call that ended as OUTCOME_UNKNOWN, by its `extras.requestId`; waits until it is known. */
  resolve(requestId: string, options: { readonly deadlineMs?: number } = {}): Promise<Outcome> {
    return this.#engine.calls.outcomes.wait(requestId, options.deadlineMs ?? Number.POSITIVE_INFINITY);
  }

  /** False while the cluster has members of an earlier version: then `writeFile` overwrites the old content piece by piece. */
  get putsWhole(): boolean {
    return this.#engine.info?.takesPuts === true;
  }

  /** Most bytes of one read or write on the wire. */
  get chunkBytesMax(): number {
    return this.#engine.info?.chunkBytesMax || 64 * 1024;
  }

  /** Ends the session: its handles close, its locks go. Never rejects; without a cluster it is left to its timeout. */
  async close(options: { readonly deadlineMs?: number } = {}): Promise<void> {
    const { clock } = this.#runtime;
    const deadlineMs = options.deadlineMs ?? 5_000;
    const untilMs = clock.monotonicMs() + deadlineMs;
    this.#locks.end();
    // The writes in flight end before the next holder of a lock begins.
    await this.#engine.close(deadlineMs);
    await this.#locks.releaseAll(Math.max(untilMs - clock.monotonicMs(), deadlineMs / 10));
    this.#onEnd();
  }

  /** Walks away without a word, as a crash would: the cluster keeps session and handles until their timeout. */
  abandon(): void {
    this.#locks.stop();
    this.#locks.end();
    this.#engine.stop();
    this.#onEnd();
  }

  #call(body: v1.IFileRequest, mutating: boolean, options?: CallOptions): Promise<v1.IFileResponse> {
    return this.#engine.call({ body, mutating, options });
  }
}
