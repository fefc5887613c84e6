/** What a call gives to `resolve`, and what it gets. */
import type { Trail } from "../runtime/audit.js";
import type { OpenDirectory, Vfs, VfsStat } from "../vfs/api.js";
import type { v1 } from "../wire/index.js";
import type { AuthSys } from "./api.js";
import type { OwnedSession } from "./sessions/sessions.js";
import type { Permissions } from "./permissions.js";

/** The right to a share that a call needs. */
export type Use = "read" | "write";

/** A call in flight, as far as `resolve` needs it. */
export interface Caller {
  readonly session: OwnedSession;
  /** What it has resolved. They are closed when it ends or begins to wait, so a handler cannot leak one. */
  readonly directories: OpenDirectory[];
  /** Present if the call is audited. */
  readonly trail?: Trail | undefined;
  /** The ids that the request's paths have to lead to. */
  readonly expected?: v1.IExpectedFiles | null | undefined;
  /** See `CallOrigin`. */
  readonly authSys?: AuthSys | undefined;
}

/** How a request names a file. */
export interface Named {
  readonly share?: string | null | undefined;
  readonly path?: string | null | undefined;
  readonly ignoreCase?: boolean | null | undefined;
}

/** What a call wants of a file. */
export interface Wanted {
  readonly use: Use;
  /** Access mask, if the file exists. */
  readonly access: number;
  /** Where `access` names none: the caller needs some right to the file. */
  readonly needsAnyRight?: boolean;
  /** What the call creates if the file does not exist. */
  readonly creates?: "file" | "directory" | undefined;
  /** It adds a name to the directory even if it replaces a file. */
  readonly replaces?: boolean;
  /** Access that the caller has to an existing file whatever its ACL says. */
  readonly holds?: ((path: string) => Promise<number>) | undefined;
  /** The call removes, moves or replaces the name. A POSIX session that has no permissions to check then gets a bare stat. */
  readonly isForName?: boolean;
  /** The path is the request's `targetPath`. */
  readonly isTarget?: boolean;
  /** The path may be the share's root. */
  readonly allowsRoot?: boolean;
  /** The path may name a stream. */
  readonly allowsStream?: boolean;
  /** The call only opens a handle, which may have write access even in a snapshot. */
  readonly opens?: boolean;
  /** It may be I/O on a file that an NFS client has open, and for which it has no fitting stateid. */
  readonly isIo?: boolean;
}

/** A path that the caller may use as it wanted. */
export interface Resolved {
  readonly share: string;
  /** As the client wrote it. */
  readonly asked: string;
  /** In the case that the share has. Of a file that does not exist: the last component as asked. */
  readonly path: string;
  /** Null: the parent directory has no such name. */
  readonly stat: VfsStat | null;
  /** See `Found.parentStat`. */
  readonly parentStat?: VfsStat | undefined;
  /** The symbolic link that the caller named, if this is its target. */
  readonly link?: string | undefined;
  /**
   * The share, with the parent directory open: no walk is needed for it or its entries. Another node may rename that directory at
   * any time. So read `core.revision` before resolving, and change nothing until the state has accepted an intent with it.
   */
  readonly vfs: Vfs;
  /** Null on a share without ACLs and modes. */
  readonly permissions: Permissions | null;
  /** What the file's ACL or mode grants the caller; everything without these, and for a file that does not exist. */
  readonly rights: number;
  /** What its mode grants the other users whose links have led to it, if any have. `rights` has no more. */
  readonly ofLinkOwners?: number;
  /** Closes the directory before the call ends. `vfs` walks from the root afterwards. */
  close(): void;
}
