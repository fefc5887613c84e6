/** The names, holders and timeouts of named locks, for the library, the command and the Locks service alike. */
import { hash } from "node:crypto";
import { ErrorCode, errorDetail, HoldfastError } from "./errors.js";
import type { v1 } from "./index.js";
import { limits } from "./limits.js";
import { utf8Bytes } from "./text.js";

export const LOCKS_DIRECTORY = ".locks";
const LOCK_PATH_PREFIX = `${LOCKS_DIRECTORY}/`;
export const LOCKED_BYTE = { offset: 0, length: 1 } as const;

/** The share under which operators see the locks with plain names. No configured share begins with a dot. */
export const BUILT_IN_SHARE = ".cluster";

/** To the cluster, fencing tokens are versions of one application, for each file by itself. */
export const FENCE_INSTANCE = new TextEncoder().encode("holdfast-fence-1");

export const OUTDATED_LOCKER = errorDetail(
  ErrorCode.NOT_SUPPORTED,
  "named locks are no longer files, and this program still takes them as files",
  { next: "update the holdfast command or library that it uses, and take the lock by its name" },
);

/** What a name stands for. `share` is empty for a plain name. */
export interface LockName {
  readonly share: string;
  readonly name: string;
}

const FILE = /^([^:/\\]+):\/(.*)$/s;

/** Null: the text names a file, as `SHARE:/PATH`. `SHARE:/.locks/NAME` is that share's own lock NAME. Throws OBJECT_NAME_INVALID. */
export function parseLockName(text: string): LockName | null {
  if (typeof text !== "string" || !text.isWellFormed())
    throw new HoldfastError(ErrorCode.OBJECT_NAME_INVALID, "the lock name is not a string of Unicode text", {
      next: "pass a string without half a surrogate pair",
    });
  const [, share = "", path] = FILE.exec(text) ?? [];
  const isPlain = share === BUILT_IN_SHARE && path?.startsWith(LOCK_PATH_PREFIX);
  const name = path === undefined ? text : isPlain ? path.slice(LOCK_PATH_PREFIX.length) : lockNameOf(path);
  if (name === null) return null;
  if (name !== "" && !name.includes("\0") && utf8Bytes(name) <= limits.nameBytesMax)
    return { share: share === BUILT_IN_SHARE ? "" : share, name };
  throw new HoldfastError(
    ErrorCode.OBJECT_NAME_INVALID,
    `${JSON.stringify(name.slice(0, 80))} is not a valid lock name`,
    { next: `use 1 to ${limits.nameBytesMax} bytes without a NUL` },
  );
}

/** The path under which operators see a lock, and below cluster version 14 its file. */
export function lockPath(name: string): string {
  return `${LOCKS_DIRECTORY}/${name}`;
}

/** The reverse of `lockPath`. Null for a path outside of that directory, and for one in a subdirectory. */
export function lockNameOf(path: string): string | null {
  const name = path.startsWith(LOCK_PATH_PREFIX) ? path.slice(LOCK_PATH_PREFIX.length) : null;
  return name?.includes("/") ? null : name;
}

/** Throws INVALID_ARGUMENT. `field`: what the caller calls the timeout. */
export function checkedLockTimeout(timeoutMs: number, field: string): number {
  const [min, max] = [limits.sessionTimeoutMsMin, limits.handleTimeoutMsMax];
  if (timeoutMs >= min && timeoutMs <= max) return Math.round(timeoutMs);
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `${field} is ${timeoutMs}, and must be from ${min} to ${max}`,
  );
}

/** Throws INVALID_ARGUMENT. */
export function checkedLockValue(value: string): string {
  if (typeof value === "string" && value.isWellFormed() && utf8Bytes(value) <= limits.lockValueBytesMax)
    return value;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `the value of a lock is a text of at most ${limits.lockValueBytesMax} bytes`,
    { next: "pass an address or an id, and keep the rest elsewhere" },
  );
}

/** What a process shows of the secret that its watchdog has. */
export function endDigestOf(secret: Uint8Array): Uint8Array {
  return hash("sha256", secret, "buffer");
}

/** The id under which the state knows the process with this digest. */
export function processIdOf(endDigest: Uint8Array): Uint8Array {
  if (endDigest.length === 0 || endDigest.length === 32) return endDigest.subarray(0, limits.guidBytes);
  throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "end_digest is not the 32 bytes of a SHA-256");
}

/** Who calls for a named lock, as the transport has authenticated it. */
export interface LockCaller {
  readonly principal: string;
  readonly address: string;
  /** Where the client is, if that is known without a port. */
  readonly ingress?: { readonly address: string } | undefined;
}

/** The named locks of one connection. Its methods throw a HoldfastError. */
export interface LockChannel {
  acquire(request: v1.IAcquireNamedLock): Promise<v1.ILockStatus>;
  release(request: v1.IReleaseNamedLock): Promise<void>;
  renew(holders: readonly v1.ILockHolder[]): Promise<v1.ILockStatus[]>;
  observe(request: v1.IObserveNamedLock): Promise<v1.ILockView>;
  /** Its waiters are passed over from now on. */
  close(): void;
}

/** The named locks of the cluster, at one node. */
export interface LockService {
  connect(caller: LockCaller, notify: (notice: v1.ILockNotice) => void): LockChannel;
}

/** The id of a holder. Only its principal can make it, so no other can renew or release its lock. */
export function holderId(principal: string, { name, holder }: v1.ILockHolder): Uint8Array {
  if (!holder || utf8Bytes(holder) > limits.labelBytesMax)
    throw new HoldfastError(
      ErrorCode.INVALID_ARGUMENT,
      `holder must have 1 to ${limits.labelBytesMax} bytes`,
      {
        next: "draw a random id, such as a UUID",
      },
    );
  const digest = hash("sha512", JSON.stringify([principal, name ?? "", holder]), "buffer");
  return digest.subarray(32, 48);
}

/** Every client sees this name, and the whole `holder` would let those of the same principal release the lock. */
export function holderName(holder: string): string {
  return `holder ${holder.slice(0, Math.min(8, holder.length >> 1)).toWellFormed()}...`;
}

/** How long a holder may count on a timeout, from when it sent a request. The rest allows for late timers and for clocks that drift. */
export function validMsOf(timeoutMs: number): number {
  return timeoutMs * 0.95;
}
