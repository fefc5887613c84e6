import { orAborted } from "../connection/race.js";
import { Backoff } from "../connection/retry.js";
import { sleep } from "../../runtime/wait.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { fromBigInt, v1 } from "../../wire/index.js";
import { clusterTooOld } from "../../wire/oldest-version.js";
import type { AccessOption, DispositionOption } from "./access.js";
import { checkBytes } from "../connection/arguments.js";
import type { CallOptions, CallSpec } from "../connection/call.js";
import type { HandleState } from "./handle-state.js";
import { listEntries } from "./listing.js";
import type { Outcome } from "../connection/outcomes.js";
import { pathInShare } from "./paths.js";

/** A byte range; up to 2^64-1, so bigints are welcome. */
export interface ByteRange {
  readonly offset: number | bigint;
  readonly length: number | bigint;
}

/** How to lock a range. */
export interface LockOptions extends CallOptions {
  /** False: shared, several holders at once. Default true. */
  readonly exclusive?: boolean;
}

/** What reading and writing whole files needs of a session. */
export interface Opener {
  /** Most bytes of one read or write on the wire. */
  readonly chunkBytesMax: number;
  open(
    file: string,
    options: CallOptions & {
      readonly access: AccessOption;
      readonly disposition?: DispositionOption;
      readonly directory?: boolean;
      readonly timeoutMs?: number;
    },
  ): Promise<Handle>;
}

/** What may be set of a file besides its content; what is left out stays. */
export interface FileAttributes {
  /** A read-only file can be renamed, and neither written, replaced nor removed. */
  readonly readOnly?: boolean;
  /** When it was last changed, as Unix time. */
  readonly modifiedMs?: number;
}

/** How a file gets a name. */
interface NameOptions extends CallOptions {
  /** Over what stands there. */
  readonly replace?: boolean;
}

/** A lock that was granted. */
export interface LockGrant {
  /**
   * Greater than that of every lock that was granted before in this cluster: shows which holder came later. `OpenOptions.fence` and any
   * store that remembers the greatest number it has seen can keep former holders out with it.
   */
  readonly token: number;
}

/** Between two tries for a lock that cannot wait in the cluster. */
const TRY_FIRST_MS = 50;
const TRY_MAX_MS = 1_000;

type Waiting = Pick<CallSpec, "blocking" | "polling">;

const states = new WeakMap<Handle, HandleState>();

/** For what the library builds on handles. */
export function stateOf(handle: Handle): HandleState {
  return states.get(handle) as HandleState;
}

/**
 * An open file. A persistent handle outlives connections, servers and leaders: its operations wait while the cluster
 * recovers and then go on, each done once. All of them reject with HoldfastError; only OUTCOME_UNKNOWN leaves
 * open what happened.
 */
export class Handle {
  readonly #state: HandleState;
  /** Acknowledged writes of a non-durable handle, and how many of them a flush has covered. */
  #written = 0;
  #flushed = 0;
  /** What the open did: OPENED, CREATED, OVERWRITTEN or SUPERSEDED. */
  readonly createAction: v1.CreateAction;
  /** The file as it was at the open. */
  readonly info: v1.IFileInfo;

  constructor(state: HandleState, opened: v1.IOpenReply) {
    states.set(this, state);
    this.#state = state;
    this.createAction = opened.createAction ?? 0;
    this.info = opened.info ?? {};
  }

  /** The name of the handle that never changes, as `holdfast handles` prints it (lower-case hex). */
  get id(): string {
    return [...(this.#state.id.persistent ?? [])].map((b) => b.toString(16).padStart(2, "0")).join("");
  }

  /** "share:/path". */
  get path(): string {
    return `${this.#state.share}:/${this.#state.path}`;
  }

  /** Id of its session: one of its own after an operator has moved the handle alone. */
  get sessionId(): number {
    return this.#state.home.info?.sessionId ?? 0;
  }

  /** Name of the node that serves it, as last heard. */
  get owner(): string {
    return this.#state.home.info?.owner?.node ?? "";
  }

  /** The kind that was granted. */
  get kind(): v1.HandleKind {
    return this.#state.kind;
  }

  /** The lease that it shares, with its present state; null without one. */
  get lease(): v1.ILeaseGrant | null {
    return this.#state.lease;
  }

  /** False once it was closed or lost. */
  get isOpen(): boolean {
    return this.#state.status === "open" || this.#state.status === "stale";
  }

  /**
   * Aborted when the cluster has closed the handle, and not by the program's own close. While the handle holds a lock, also when no node
   * has confirmed that for nearly its timeout: before another client can get the lock. Its calls succeed if the cluster has kept it
   * after all, and once it has released all its locks, the next one brings a new signal.
   */
  get lost(): AbortSignal {
    return this.#state.lockLease.holding.lost;
  }

  /** Up to `length` bytes from `offset`; fewer only at the end of the file, none beyond it. */
  async read(offset: number, length: number, options?: CallOptions): Promise<Uint8Array> {
    const chunk = this.#chunkBytes();
    if (length <= chunk) return this.#readChunk(offset, length, options);
    const parts: Promise<Uint8Array>[] = [];
    for (let at = 0; at < length; at += chunk)
      parts.push(this.#readChunk(offset + at, Math.min(chunk, length - at), options));
    return joinUntilShort(await Promise.all(parts), chunk);
  }

  /** Writes all of `data` at `offset`. On a persistent handle it is on stable storage when this resolves. */
  async write(offset: number, data: Uint8Array, options?: CallOptions): Promise<void> {
    checkBytes("data", data);
    const chunk = this.#chunkBytes();
    const parts: Promise<v1.IFileResponse>[] = [];
    for (let at = 0; at < data.length || at === 0; at += chunk) {
      const part = data.subarray(at, at + chunk);
      parts.push(
        this.#call({ write: { handle: this.#state.id, offset: offset + at, data: part } }, options, {
          mutating: false,
          repeatable: true,
          bytes: part.length,
        }),
      );
    }
    await Promise.all(parts);
    if (this.kind === v1.HandleKind.PLAIN) this.#written += 1;
  }

  /** Adds `data` at the end of the file, once, wherever the end is; resolves with the offset that it got. */
  async append(data: Uint8Array, options?: CallOptions): Promise<number> {
    checkBytes("data", data);
    if (data.length > this.#chunkBytes())
      throw new HoldfastError(ErrorCode.LIMIT_EXCEEDED, `an append of ${data.length} bytes`, {
        next: `append at most ${this.#chunkBytes()} bytes at a time`,
      });
    const body = { write: { handle: this.#state.id, offset: 0, data, append: true } };
    const response = await this.#call(body, options, { mutating: true, bytes: data.length });
    return response.write?.offset ?? 0;
  }

  /** Locks a range; waits while another client holds it, up to the deadline. */
  // `Grant` is void for programs that were written before there was a response, and declare a Promise<void>.
  lock<Grant extends LockGrant | void = LockGrant>(range: ByteRange, options?: LockOptions): Promise<Grant>;
  lock(range: ByteRange, options?: LockOptions): Promise<LockGrant>;
  async lock(range: ByteRange, options: LockOptions = {}): Promise<LockGrant> {
    const wanted = copyOf(element(range), { exclusive: options.exclusive !== false });
    const { home } = this.#state;
    return {
      token: await (home.mayWait
        ? this.#lock(wanted, options, { blocking: true })
        : this.#poll(wanted, options)),
    };
  }

  /** Only so many calls of a session wait in the cluster. A further one tries again and again until it may. */
  async #poll(wanted: v1.ILockElement, options: LockOptions): Promise<number> {
    const { runtime, deadlineMs } = this.#state.home;
    const untilMs = runtime.clock.monotonicMs() + (options.deadlineMs ?? deadlineMs);
    const leftMs = () => untilMs - runtime.clock.monotonicMs();
    const pauses = new Backoff(runtime.random, TRY_FIRST_MS, TRY_MAX_MS);
    do {
      const rest = copyOf(options, { deadlineMs: Math.max(1, leftMs()) });
      if (this.#state.home.mayWait) return this.#lock(wanted, rest, { blocking: true });
      const token = await this.#try(wanted, rest, { polling: true });
      if (token !== null) return token;
      const pause = sleep(runtime.scheduler, Math.max(0, Math.min(pauses.next(), leftMs())));
      await (options.signal ? orAborted(pause, options.signal).catch(() => undefined) : pause);
    } while (leftMs() > 0);
    throw new HoldfastError(
      ErrorCode.DEADLINE_EXCEEDED,
      `the deadline passed while another client held a lock on ${this.path}; it was not done`,
    );
  }

  /** Locks a range if it is free now; false if another client holds it. */
  async tryLock(range: ByteRange, options: LockOptions = {}): Promise<boolean> {
    return (await this.tryLockWithToken(range, options)) !== null;
  }

  /** The same with the grant; null if another client holds it. */
  async tryLockWithToken(range: ByteRange, options: LockOptions = {}): Promise<LockGrant | null> {
    const token = await this.#try(
      copyOf(element(range), { exclusive: options.exclusive !== false }),
      options,
    );
    return token === null ? null : { token };
  }

  async #try(wanted: v1.ILockElement, options: CallOptions, how: Waiting = {}): Promise<number | null> {
    try {
      return await this.#lock(copyOf(wanted, { failImmediately: true }), options, how);
    } catch (error) {
      if (error instanceof HoldfastError && error.code === ErrorCode.LOCK_NOT_GRANTED) return null;
      throw error;
    }
  }

  /** Releases a range that was locked with the same bounds. */
  async unlock(range: ByteRange, options?: CallOptions): Promise<void> {
    const wanted = copyOf(element(range), { unlock: true, failImmediately: true });
    const released = () => this.#state.lockLease.released();
    await this.#lockCall(wanted, options, {}, released);
    released();
  }

  async stat(options?: CallOptions): Promise<v1.IFileInfo> {
    const response = await this.#call({ stat: { handle: this.#state.id } }, options, { mutating: false });
    return response.stat?.info ?? {};
  }

  /** Sets the file's length; what is added reads as zeros. */
  async truncate(size: number, options?: CallOptions): Promise<void> {
    await this.#setInfo({ endOfFile: size }, options);
  }

  /** Sets what is given; needs the right to write attributes, which "read-write" includes. */
  async setAttributes(attributes: FileAttributes, options?: CallOptions): Promise<void> {
    const { readOnly, modifiedMs } = attributes;
    if (readOnly !== undefined) {
      requireSetsReadOnly(this.#state.home.info);
      await this.#setInfo({ basic: basicInfoOf(attributes) }, options);
    } else if (modifiedMs !== undefined)
      await this.#setInfo(
        modifiedMs < 0 ? { basic: { modified: { beforeEpochMs: -modifiedMs } } } : { modifiedMs },
        options,
      );
  }

  /** The entries of an open directory, whatever its name and its ACL are by now. */
  list(options?: CallOptions): AsyncGenerator<v1.IFileInfo> {
    return listEntries((page) =>
      this.#call({ list: { handle: this.#state.id, ...page } }, options, { mutating: false }),
    );
  }

  /** The self-relative security descriptor, on a share with ACLs. Needs READ_CONTROL. */
  async securityDescriptor(options?: CallOptions): Promise<Uint8Array> {
    const body = { stat: { handle: this.#state.id, descriptor: true } };
    return (await this.#call(body, options, { mutating: false })).stat?.descriptor ?? new Uint8Array(0);
  }

  /** Takes the `parts` owner (1), group (2) and DACL (4) from a security descriptor. Needs WRITE_OWNER or WRITE_DAC. */
  async setSecurityDescriptor(descriptor: Uint8Array, parts: number, options?: CallOptions): Promise<void> {
    checkBytes("descriptor", descriptor);
    await this.#setInfo({ security: { descriptor, parts } }, options);
  }

  /** Marks or unmarks the file for deletion when its last handle closes. */
  async setDeleteOnClose(value: boolean, options?: CallOptions): Promise<void> {
    await this.#setInfo({ deleteOnClose: value }, options);
  }

  /** Everything written through this handle is on stable storage when it resolves. */
  async flush(options?: CallOptions): Promise<void> {
    const written = this.#written;
    await this.#call({ flush: { handle: this.#state.id } }, options, { mutating: false });
    this.#flushed = Math.max(this.#flushed, written);
  }

  /** Renames the open file within its share: "share:/new/path". */
  async rename(target: string, options: NameOptions = {}): Promise<void> {
    await this.#call({ rename: this.#named(target, options) }, options, { mutating: true });
  }

  /** Gives the open file a second name within its share. */
  async link(target: string, options: NameOptions = {}): Promise<void> {
    await this.#call({ link: this.#named(target, options) }, options, { mutating: true });
  }

  #named(target: string, { replace = false }: NameOptions) {
    return { handle: this.#state.id, targetPath: pathInShare(target, this.#state.share, this.path), replace };
  }

  /**
   * Closes it and releases its locks. On a continuously available share its writes are on stable storage when this resolves.
   * Resolves also if the cluster had closed it before, unless it is non-durable and had writes that were not flushed.
   */
  async close(options?: CallOptions): Promise<v1.IFileInfo> {
    const state = this.#state;
    if (state.status === "closed") return {};
    if (state.status === "lost") return this.#closedByCluster();
    state.closing = true;
    try {
      const response = await this.#call({ close: { handle: state.id } }, options, { mutating: true });
      this.#closed();
      return response.close?.info ?? {};
    } catch (error) {
      // It is closed, as was wanted, if not by this call.
      if (!(error instanceof HoldfastError) || error.code !== ErrorCode.FILE_CLOSED) throw error;
      this.#closed();
      return this.#closedByCluster();
    } finally {
      state.closing = false;
    }
  }

  #closedByCluster(): v1.IFileInfo {
    if (this.#flushed === this.#written) return {};
    this.#flushed = this.#written;
    throw new HoldfastError(
      ErrorCode.FILE_CLOSED,
      `${this.path}: the cluster closed the handle before its writes were flushed, so they may be lost`,
      { next: "write the file again, or use a persistent handle" },
    );
  }

  #closed(): void {
    this.#state.status = "closed";
    this.#state.home.handleEnded(this.#state);
  }

  async #readChunk(offset: number, length: number, options?: CallOptions): Promise<Uint8Array> {
    try {
      const response = await this.#call({ read: { handle: this.#state.id, offset, length } }, options, {
        mutating: false,
      });
      return response.read?.data ?? new Uint8Array(0);
    } catch (error) {
      if (error instanceof HoldfastError && error.code === ErrorCode.END_OF_FILE) return new Uint8Array(0);
      throw error;
    }
  }

  /** Resolves with the revision of the grant. */
  async #lock(wanted: v1.ILockElement, options: CallOptions, how: Waiting): Promise<number> {
    const state = this.#state;
    const { lockLease } = state;
    const { clock } = state.home.runtime;
    let sentAtMs = clock.monotonicMs();
    const granted = () => {
      if (!this.isOpen) return;
      lockLease.granted();
      state.home.keepLocks(state);
    };
    lockLease.asking += 1;
    state.home.keepLocks(state);
    try {
      const token = await this.#lockCall(wanted, options, how, granted);
      lockLease.confirm(sentAtMs);
      // After a wait through a failover, no ping may have been served yet.
      if (lockLease.leftMs < lockLease.timeoutMs / 2) {
        sentAtMs = clock.monotonicMs();
        const stat = this.stat({ deadlineMs: lockLease.timeoutMs });
        await stat.then(() => lockLease.confirm(sentAtMs)).catch(() => undefined);
      }
      granted();
      return token;
    } finally {
      lockLease.asking -= 1;
    }
  }

  /** `doneLate`: it has succeeded after its caller got OUTCOME_UNKNOWN. */
  async #lockCall(
    wanted: v1.ILockElement,
    options: CallOptions | undefined,
    how: Waiting,
    doneLate: () => void,
  ): Promise<number> {
    const bucket = this.#state.takeLockBucket();
    const body = {
      lock: {
        handle: this.#state.id,
        sequenceIndex: bucket?.index ?? 0,
        sequenceNumber: bucket?.number ?? 0,
        elements: [wanted],
        omitHeld: true,
      },
    };
    const onOutcome = ({ kind }: Outcome) => {
      if (kind === "done") doneLate();
    };
    let response: v1.IFileResponse;
    try {
      response = await this.#call(body, options, { mutating: true, ...how, onOutcome });
    } catch (error) {
      // An open outcome may still use the bucket: it stays taken.
      const open = error instanceof HoldfastError && error.code === ErrorCode.OUTCOME_UNKNOWN;
      if (bucket !== null && !open) this.#state.freeLockBucket(bucket.index, false);
      throw error;
    }
    if (bucket !== null) this.#state.freeLockBucket(bucket.index, true);
    return response.lock?.revision ?? 0;
  }

  async #setInfo(change: v1.ISetInfoRequest, options?: CallOptions): Promise<void> {
    await this.#call({ setInfo: { handle: this.#state.id, ...change } }, options, { mutating: true });
  }

  #call(
    body: v1.IFileRequest,
    options: CallOptions | undefined,
    spec: Omit<CallSpec, "body" | "handle" | "options">,
  ): Promise<v1.IFileResponse> {
    return this.#state.home.call(copyOf(spec, { body, handle: this.#state, options }));
  }

  #chunkBytes(): number {
    return this.#state.home.info?.chunkBytesMax || 64 * 1024;
  }
}

/** An older node would ignore `read_only`, and report success. */
export function requireSetsReadOnly(info: v1.ISessionInfo | null): void {
  if (info && !info.setsReadOnly) throw clusterTooOld("changes of attributes");
}

/** Both attributes in one request. */
export function basicInfoOf({ readOnly, modifiedMs }: FileAttributes): v1.IBasicInfo {
  const modified =
    modifiedMs === undefined ? null : modifiedMs < 0 ? { beforeEpochMs: -modifiedMs } : { ms: modifiedMs };
  return { modified, readOnly: readOnly ?? null };
}

function element(range: ByteRange): { offset: number; length: number } {
  return { offset: fromBigInt(BigInt(range.offset)), length: fromBigInt(BigInt(range.length)) };
}

/** Joins chunks that were read side by side; behind the first short one the file had ended. */
function joinUntilShort(parts: readonly Uint8Array[], chunk: number): Uint8Array {
  const short = parts.findIndex((part) => part.length < chunk);
  const used = short < 0 ? parts : parts.slice(0, short + 1);
  const joined = new Uint8Array(used.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of used) {
    joined.set(part, at);
    at += part.length;
  }
  return joined;
}
