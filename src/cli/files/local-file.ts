import {
  chownSync,
  closeSync,
  copyFileSync,
  fchmodSync,
  ftruncateSync,
  futimesSync,
  lstatSync,
  openSync,
  readSync,
  realpathSync,
  renameSync,
  rmSync,
  type Stats,
  statSync,
  write,
  writeSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { dirname } from "node:path";
import type { HoldfastError } from "../../client/index.js";
import { isZeros } from "../../wire/same-bytes.js";
import { usageError } from "../context.js";
import { newPart } from "./part-names.js";
import { PastCache } from "./past-cache.js";

/** Where a download goes, written as `cp` would and seen only when it is whole. */
export interface LocalFile {
  /** Adds a piece behind the ones before. Its memory is not needed after that. */
  add(piece: Uint8Array): Promise<void>;
  /** True if these bytes stand at this place; a device does not know. */
  readonly holds?: (offset: number, piece: Uint8Array) => Promise<boolean>;
  /** True when it may start over, with nothing of what was added. */
  restart(): Promise<boolean>;
  /** Everything is there: it takes its place. */
  finish(attributes: { readonly mode: number; readonly modifiedMs: number }): Promise<void>;
  /** Leaves nothing behind; also at an interrupt, which waits for nothing. */
  discard(): void;
}

/** Opens the target. Through a link it is what the link names; a device or a pipe gets the bytes as they come. */
export async function openLocalFile(to: string): Promise<LocalFile> {
  let there: Stats | undefined;
  let link: Stats | undefined;
  try {
    there = statSync(to, { throwIfNoEntry: false });
    link = there ?? lstatSync(to, { throwIfNoEntry: false });
  } catch (error) {
    throw unwritable(to, error);
  }
  if (there === undefined && link !== undefined)
    throw usageError(`${to} is a dangling symbolic link`, "remove the link or choose another local path");
  return there === undefined || there.isFile() ? new PartFile(to, there) : intoDevice(to);
}

const USER_MODE = 0o777;
/** Smaller pieces are written sooner than another thread would be asked. */
const SMALL = 64 * 1024;
/** So much of a file goes into the cache, where whatever reads it next finds it. */
const CACHED = 64 * 1024 * 1024;

/**
 * A file that grows under another name. The calls that only touch names and attributes are made at once: for a directory of small
 * files that costs a fifth.
 */
class PartFile implements LocalFile {
  private readonly target: string;
  private readonly part: string;
  private readonly fd: number;
  private length = 0;
  private over = false;
  private bulk: PastCache | null = null;

  constructor(
    to: string,
    private readonly there: Stats | undefined,
  ) {
    this.target = there === undefined ? to : realpathSync(to);
    this.part = newPart(dirname(this.target));
    try {
      this.fd = openSync(this.part, "wx+", 0o600);
    } catch (error) {
      throw unwritable(to, error);
    }
  }

  async add(piece: Uint8Array): Promise<void> {
    if (this.length >= CACHED) this.bulk ??= new PastCache(this.part, (rest, at) => this.write(rest, at));
    // Places that hold nothing but zeros take no room.
    if (!isZeros(piece)) await (this.bulk?.write(piece, this.length) ?? this.write(piece, this.length));
    this.length += piece.length;
  }

  readonly holds = async (offset: number, piece: Uint8Array): Promise<boolean> => {
    await this.endBulk();
    // Zeros at the end are not written yet.
    const there = Buffer.alloc(piece.length);
    for (let done = 0, read = 1; read > 0 && done < there.length; done += read)
      read = readSync(this.fd, there, done, there.length - done, offset + done);
    return there.equals(piece);
  };

  async restart(): Promise<boolean> {
    await this.endBulk();
    ftruncateSync(this.fd, 0);
    this.length = 0;
    return true;
  }

  async finish({ mode, modifiedMs }: { readonly mode: number; readonly modifiedMs: number }): Promise<void> {
    const { there, part, target, fd } = this;
    await this.endBulk();
    ftruncateSync(fd, this.length);
    if (there !== undefined && process.getuid?.() === 0) chownSync(part, there.uid, there.gid);
    fchmodSync(
      fd,
      there === undefined ? (mode || 0o666) & USER_MODE & ~process.umask() : there.mode & 0o7777,
    );
    futimesSync(fd, new Date(), new Date(modifiedMs));
    this.over = true;
    closeSync(fd);
    // A file with several names keeps them: it gets the content.
    if (there !== undefined && there.nlink > 1) {
      copyFileSync(part, target);
      rmSync(part);
    } else renameSync(part, target);
  }

  discard(): void {
    // The descriptor stays open: another thread may be writing to it. It goes with the process, soon.
    if (!this.over) rmSync(this.part, { force: true });
    this.over = true;
    this.bulk?.close().catch(() => undefined);
  }

  private async endBulk(): Promise<void> {
    await this.bulk?.written();
    await this.bulk?.close();
    this.bulk = null;
  }

  private async write(piece: Uint8Array, offset: number): Promise<void> {
    for (let done = 0; done < piece.length; ) {
      const [left, at] = [piece.length - done, offset + done];
      done +=
        left < SMALL ? writeSync(this.fd, piece, done, left, at) : await writeAside(this.fd, piece, done, at);
    }
  }
}

function writeAside(fd: number, piece: Uint8Array, from: number, at: number): Promise<number> {
  return new Promise((resolve, reject) => {
    write(fd, piece, from, piece.length - from, at, (error, count) =>
      error === null ? resolve(count) : reject(error),
    );
  });
}

async function intoDevice(to: string): Promise<LocalFile> {
  let file: FileHandle;
  try {
    file = await open(to, "w");
  } catch (error) {
    throw unwritable(to, error);
  }
  return {
    add: async (piece) => {
      await file.writeFile(piece);
    },
    restart: () => Promise.resolve(false),
    finish: () => file.close(),
    discard: () => void file.close().catch(() => undefined),
  };
}

function unwritable(to: string, error: unknown): HoldfastError {
  const { code, message } = error as NodeJS.ErrnoException;
  const why = code === "ENOENT" ? "its directory does not exist" : message;
  return usageError(`${to} cannot be written: ${why}`, "choose another local path");
}
