/** A named lock is a lock on the first byte of a file. The library, the command and the Locks service all take it as is written here. */
import { access } from "./access.js";
import { ErrorCode, HoldfastError } from "./errors.js";
import { v1 } from "./index.js";
import { limits } from "./limits.js";
import { utf8Bytes } from "./text.js";

export const LOCKS_DIRECTORY = ".locks";
export const LOCKED_BYTE = { offset: 0, length: 1 } as const;

/** Holds the named locks of a cluster without shares. No configured share begins with a dot. */
export const BUILT_IN_SHARE = ".cluster";

/** To the cluster, fencing tokens are versions of one application, for each file by itself. */
export const FENCE_INSTANCE = new TextEncoder().encode("holdfast-fence-1");

/** The path of a lock's file in its share. Throws OBJECT_NAME_INVALID. */
export function lockPath(name: string): string {
  const isName = name !== "." && name !== ".." && /^[^/:\\]+$/.test(name);
  if (isName && utf8Bytes(name) <= limits.nameBytesMax) return `${LOCKS_DIRECTORY}/${name}`;
  throw new HoldfastError(
    ErrorCode.OBJECT_NAME_INVALID,
    `${JSON.stringify(name.slice(0, 80))} is not a valid lock name`,
    { next: `use 1 to ${limits.nameBytesMax} bytes without slashes and colons` },
  );
}

/** The open of a lock's file. `puts_only` makes the handle persistent on every share. */
export function lockOpen(share: string, path: string, isNamed: boolean): v1.IOpenRequest {
  return {
    share,
    path,
    desiredAccess: access.readData | access.writeData | access.readAttributes,
    // A second file under the same name would be a second lock.
    shareMode: { read: true, write: true, delete: !isNamed },
    disposition: v1.Disposition.OPEN_IF,
    kind: v1.HandleKind.PERSISTENT,
    putsOnly: true,
    locksOnly: true,
    namedLock: isNamed,
  };
}

/** How long a holder may count on a timeout, from when it sent a request. The rest allows for late timers and for clocks that drift. */
export function validMsOf(timeoutMs: number): number {
  return timeoutMs * 0.95;
}
