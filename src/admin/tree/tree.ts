import type { CallOptions } from "../../client/connection/call.js";
import { listEntries } from "../../client/files/listing.js";
import { parsePath } from "../../client/files/paths.js";
import { engineOf, type Session } from "../../client/session.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { Protection } from "./restore-rule.js";

/** A file of any type, as it was when it was found. */
export interface Found {
  readonly share: string;
  readonly path: string;
  readonly info: v1.IFileInfo;
}

/** An entry that a walk has left as it was. */
export interface Skipped {
  readonly file: string;
  readonly why: string;
}

/** How far a walk has come. */
export interface WalkProgress {
  /** Entries that it has looked at, changed or not. */
  readonly files: number;
  /** Of the files that it has copied, holes included. */
  readonly bytes: number;
}

/** The one who has started a walk. */
export interface Watcher {
  /** Ends the walk with CANCELLED. Each file is then either done or as it was. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (progress: WalkProgress) => void;
}

/** Each change waits for commits and fsyncs, which several can share. */
const AT_ONCE = 32;

export const nameOf = ({ share, path }: Omit<Found, "info">): string => `${share}:/${path}`;
export const placeOf = ({ share, path }: Found): Omit<Found, "info"> => ({ share, path });

/** To a node, an empty id would stand for any file. */
export function idOf(file: Found): string {
  if (file.info.fileId) return file.info.fileId;
  throw new HoldfastError(ErrorCode.STALE_FILE_ID, `${nameOf(file)} was moved or removed meanwhile`);
}

export function placeIn({ share, path }: Found, name: string): Omit<Found, "info"> {
  return { share, path: path === "" ? name : `${path}/${name}` };
}

export function labelsOf({ info: { posix } }: Found): { mode: number; uid: number; gid: number } {
  return { mode: posix?.mode ?? 0, uid: posix?.uid ?? 0, gid: posix?.gid ?? 0 };
}

/** For `catch`: null in place of an error with one of these codes. */
export function orNullFor(...codes: readonly ErrorCode[]): (error: unknown) => null {
  return (error) => {
    if (codes.includes(HoldfastError.from(error).code)) return null;
    throw error;
  };
}

/**
 * The files of the shares, through an operator's session. That has root's rights, while users go on renaming what it walks. So a
 * path alone is never trusted: each call names the id of the file or directory that was found before, and the node rejects it with
 * STALE_FILE_ID if the path leads elsewhere by then (semantics.md P8). Like any POSIX session, it follows no symbolic link.
 */
export class OperatorTree {
  private readonly options: CallOptions;
  private progress: WalkProgress = { files: 0, bytes: 0 };

  /** `deadlineMs` is for each call. Default: the session's. */
  constructor(
    readonly session: Session,
    deadlineMs?: number,
    private readonly watcher: Watcher = {},
  ) {
    this.options = deadlineMs === undefined ? {} : { deadlineMs };
  }

  /** A call that may be repeated as it is. */
  ask(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    return engineOf(this.session).call({ body, mutating: false, options: this.options });
  }

  /** A call that takes effect once, also through a failover. */
  change(body: v1.IFileRequest): Promise<v1.IFileResponse> {
    return engineOf(this.session).call({ body, mutating: true, options: this.options });
  }

  /** Takes `share:/path`. */
  async find(file: string): Promise<Found> {
    const place = parsePath(file);
    const info = (await this.ask({ stat: place })).stat?.info;
    if (info?.posix) return { ...place, info };
    // It has opened an ordinary session, which follows links and ignores the ids.
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `${this.session.owner} is too old for this`, {
      next: "upgrade all nodes",
    });
  }

  async findIn(directory: Found, name: string): Promise<Found | null> {
    const place = placeIn(directory, name);
    const response = await this.ask({ stat: place, expected: { directoryId: idOf(directory) } }).catch(
      orNullFor(ErrorCode.OBJECT_NAME_NOT_FOUND),
    );
    return response && { ...place, info: response.stat?.info ?? {} };
  }

  async *list(directory: Found): AsyncGenerator<Found> {
    const expected = { fileId: idOf(directory) };
    const pages = listEntries((page) => this.ask({ list: { ...placeOf(directory), ...page }, expected }));
    for await (const info of pages) yield { ...placeIn(directory, info.name ?? ""), info };
  }

  /** Those of these names that a directory has. */
  async findAllIn(directory: Found, names: readonly string[]): Promise<Map<string, Found>> {
    const expected = { fileId: idOf(directory) };
    const { list } = await this.ask({ list: { ...placeOf(directory), names: [...names] }, expected });
    const found = (list?.entries ?? []).map((info) => ({ ...placeIn(directory, info.name ?? ""), info }));
    return new Map(found.map((entry) => [entry.info.name ?? "", entry]));
  }

  /** A directory's entries for a walk: the files in groups to be handled side by side, and then each directory alone. */
  async *groupsIn(directory: Found): AsyncGenerator<readonly Found[]> {
    const files: Found[] = [];
    const directories: Found[][] = [];
    for await (const entry of this.list(directory)) {
      if (entry.info.directory) directories.push([entry]);
      else if (files.push(entry) === AT_ONCE) yield* this.counted(files.splice(0));
    }
    for (const group of [files, ...directories]) if (group.length > 0) yield* this.counted(group);
  }

  private *counted(group: readonly Found[]): Generator<readonly Found[]> {
    this.checkCancelled();
    yield group;
    this.advance({ files: group.length });
  }

  advance({ files = 0, bytes = 0 }: Partial<WalkProgress>): void {
    this.progress = { files: this.progress.files + files, bytes: this.progress.bytes + bytes };
    this.watcher.onProgress?.(this.progress);
  }

  checkCancelled(): void {
    if (this.watcher.signal?.aborted)
      throw new HoldfastError(ErrorCode.CANCELLED, `cancelled after ${this.progress.files} files`, {
        next: "run it again to finish it",
      });
  }

  async setAttributes(file: Found, attributes: v1.ISetAttributesRequest): Promise<void> {
    await this.change({
      setAttributes: { ...placeOf(file), ...attributes },
      expected: { fileId: idOf(file) },
    });
  }

  /** What decides about single files in a share. */
  async protectionOf(share: string): Promise<Protection> {
    const response = await this.ask({ stat: { share, path: "", descriptor: true } }).catch(
      orNullFor(ErrorCode.NOT_SUPPORTED),
    );
    return response && (response.stat?.posix ? "modes" : "acls");
  }
}

/** An error is thrown once no visit runs any more. */
export async function sideBySide<T>(all: readonly T[], visit: (each: T) => Promise<void>): Promise<void> {
  for (const result of await Promise.allSettled(all.map(visit)))
    if (result.status === "rejected") throw result.reason;
}

const MOVED = "it or its directory was moved or removed meanwhile";
const TAKEN = "a client has taken its name meanwhile";

const WHY_SKIPPED: ReadonlyMap<ErrorCode, string> = new Map([
  [ErrorCode.STALE_FILE_ID, MOVED],
  [ErrorCode.OBJECT_NAME_NOT_FOUND, MOVED],
  [ErrorCode.OBJECT_PATH_NOT_FOUND, MOVED],
  [ErrorCode.OBJECT_NAME_COLLISION, TAKEN],
  [ErrorCode.FILE_IS_A_DIRECTORY, TAKEN],
  [ErrorCode.NOT_A_DIRECTORY, TAKEN],
  [ErrorCode.DIRECTORY_NOT_EMPTY, TAKEN],
  [ErrorCode.CANNOT_DELETE, "it is read-only"],
  [ErrorCode.LIMIT_EXCEEDED, "it exceeds a limit, such as the size of an ACL"],
  [ErrorCode.SHARING_VIOLATION, "it is in use"],
  [ErrorCode.DELETE_PENDING, "it is being deleted"],
  [ErrorCode.ACCESS_DENIED, "the nodes may not use it"],
  [ErrorCode.OBJECT_NAME_INVALID, "its path is too long"],
]);

/** Rethrows an error that concerns more than this entry. What a user does to one file must not end a walk. */
export function skippedFor(file: string, error: unknown): Skipped {
  const why = WHY_SKIPPED.get(HoldfastError.from(error).code);
  if (why === undefined) throw error;
  return { file, why };
}
