/**
 * Reads a directory. Where a file system gives no type with a name, as NFS does for large directories, Node's `opendir` stats
 * that entry on the event loop. So on network storage the entries come from getdents64(2).
 */
import { constants } from "node:fs";
import { lstat, opendir } from "node:fs/promises";
import { endianness } from "node:os";
import { errnoOf } from "../wire/errno.js";
import { closeFd, openFd } from "./posix-calls.js";
import { checked, type SystemCall, systemCall } from "./system-call.js";

export interface Entry {
  readonly name: Buffer;
  isFile(): boolean;
  isDirectory(): boolean;
  isSymbolicLink(): boolean;
  isFIFO(): boolean;
  isSocket(): boolean;
}

/** What is read in one go; the event loop is held while it takes that in. */
const ENTRIES_AT_ONCE = 128;
const BYTES_AT_ONCE = 32 * 1024;

/** Offsets in `struct linux_dirent64`. */
const [LENGTH_AT, TYPE_AT, NAME_AT] = [16, 18, 19];
const [DT_UNKNOWN, DT_FIFO, DT_DIR, DT_REG, DT_LNK, DT_SOCK] = [0, 1, 4, 8, 10, 12];
const IS_LITTLE_ENDIAN = endianness() === "LE";

let loaded: Promise<SystemCall | null> | undefined;

/** The directory stays open until the iteration ends. */
export async function openEntries(directory: string, isLocal = false): Promise<AsyncIterable<Entry>> {
  const getdents = isLocal
    ? null
    : await (loaded ??= systemCall("getdents64", "int64_t", ["int", "void *", "size_t"]).catch(() => null));
  if (getdents === null) {
    const options = { encoding: "buffer", bufferSize: ENTRIES_AT_ONCE } as object;
    return (await opendir(directory, options)) as unknown as AsyncIterable<Entry>;
  }
  const fd = await openFd(directory, constants.O_RDONLY | constants.O_DIRECTORY);
  return entriesOf(fd, async (into) => checked(await getdents(fd, into, into.length), "getdents64"));
}

/** `read` fills a buffer with records, and returns their length. Closes `fd` at the end. */
export async function* entriesOf(fd: number, read: (into: Buffer) => Promise<number>): AsyncGenerator<Entry> {
  try {
    for (;;) {
      const records = Buffer.allocUnsafe(BYTES_AT_ONCE);
      const end = await read(records).catch((error: unknown) => orIfGone(error, 0));
      if (end === 0) return;
      for (let at = 0; at < end; at += lengthOf(records, at)) {
        const name = records.subarray(at + NAME_AT, records.indexOf(0, at + NAME_AT));
        if (name.length <= 2 && name.every((byte) => byte === DOT)) continue;
        const type = records[at + TYPE_AT] || (await typeOf(fd, name));
        if (type !== DT_UNKNOWN) yield new TypedEntry(name, type);
      }
    }
  } finally {
    await closeFd(fd);
  }
}

const DOT = 0x2e;

function lengthOf(records: Buffer, at: number): number {
  return IS_LITTLE_ENDIAN ? records.readUInt16LE(at + LENGTH_AT) : records.readUInt16BE(at + LENGTH_AT);
}

/** The types are the upper bits of a mode. DT_UNKNOWN: it was removed meanwhile. */
function typeOf(fd: number, name: Buffer): Promise<number> {
  return lstat(Buffer.concat([Buffer.from(`/proc/self/fd/${fd}/`), name])).then(
    ({ mode }) => mode >> 12,
    (error: unknown) => orIfGone(error, DT_UNKNOWN),
  );
}

function orIfGone(error: unknown, result: number): number {
  if (errnoOf(error) === "ENOENT") return result;
  throw error;
}

class TypedEntry implements Entry {
  constructor(
    readonly name: Buffer,
    private readonly type: number,
  ) {}

  isFile(): boolean {
    return this.type === DT_REG;
  }

  isDirectory(): boolean {
    return this.type === DT_DIR;
  }

  isSymbolicLink(): boolean {
    return this.type === DT_LNK;
  }

  isFIFO(): boolean {
    return this.type === DT_FIFO;
  }

  isSocket(): boolean {
    return this.type === DT_SOCK;
  }
}
