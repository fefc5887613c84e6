import { chmod, stat as statOf } from "node:fs/promises";
import type { VfsStat } from "../api.js";
import { floorOf } from "./posix-stat.js";
import { callLater } from "./system-call.js";

/** What Windows keeps with a file and the storage does not, as hidden and a time of creation that was set. */
export interface Marks {
  /** As in `VfsStat`. */
  readonly marks: number;
  /** In units of 100 ns since 1970; null: the file was made when the storage says. */
  readonly created: bigint | null;
}

const NO_MARKS: Marks = { marks: 0, created: null };

const NAME = "user.holdfast.marks";
const BYTES = 4;
const BYTES_WITH_TIME = 12;
const TICKS_PER_MS = 10_000n;
const OWNER_WRITES = 0o200;
const ACL = "system.posix_acl_access";
/** The most that Linux keeps in one attribute. */
const ATTRIBUTE_BYTES_MAX = 65_536;

/**
 * Marks in an extended attribute, which the file takes along and every node sees. Node knows no such attributes, so the system is called
 * directly. Nothing of them is remembered: any node may set them at any time.
 */
export interface FileMarks {
  /** Of what stands there itself, no link followed. None where the storage keeps no such attributes. */
  read(path: string): Marks;
  readLater(path: string): Promise<Marks>;
  /** Follows a link, as those are by which a descriptor is named. */
  readPinned(path: string): Promise<Marks>;
  /** Follows a link, too. Storage that keeps no such attributes goes on without. */
  write(path: string, value: Marks): Promise<void>;
  /** Gives a file the ACL of another, or none where that has none; follows links. False: the storage refuses it. */
  copyAcl(from: string, to: string): Promise<boolean>;
}

let marks: Promise<FileMarks | null> | undefined;

/** Null where the optional package `koffi` is not installed. */
export function fileMarks(): Promise<FileMarks | null> {
  marks ??= systemCalls().catch(() => null);
  return marks;
}

async function systemCalls(): Promise<FileMarks> {
  const { default: koffi } = await import("koffi");
  const system = koffi.load(null);
  const types = ["const char *", "const char *", "void *", "size_t"];
  const get = system.func("lgetxattr", "int64_t", types);
  const follow = system.func("getxattr", "int64_t", types);
  const set = system.func("setxattr", "int", ["const char *", "const char *", "void *", "size_t", "int"]);
  const remove = system.func("removexattr", "int", ["const char *", "const char *"]);
  const readBy = (call: typeof get) => async (path: string) => {
    const value = Buffer.alloc(BYTES_WITH_TIME);
    return decoded(await callLater(call, path, NAME, value, value.length), value);
  };
  return {
    read(path) {
      const value = Buffer.alloc(BYTES_WITH_TIME);
      return decoded(Number(get(path, NAME, value, value.length)), value);
    },
    readLater: readBy(get),
    readPinned: readBy(follow),
    async write(path, marked) {
      const value = encoded(marked);
      await callLater(set, path, NAME, value, value.length, 0);
    },
    async copyAcl(from, to) {
      const acl = Buffer.allocUnsafe(ATTRIBUTE_BYTES_MAX);
      const length = await callLater(follow, from, ACL, acl, acl.length);
      if (length > 0) return (await callLater(set, to, ACL, acl, length, 0)) === 0;
      // It may have got one from its folder.
      await callLater(remove, to, ACL);
      return true;
    },
  };
}

/** Of the file that is open under this name; what `change` does not name stays. */
export async function changeMarks(system: FileMarks, name: string, change: Partial<Marks>): Promise<void> {
  const before = await system.readPinned(name);
  const wanted = { ...before, ...change };
  if (wanted.marks === before.marks && wanted.created === before.created) return;
  const mode = (await statOf(name)).mode & 0o7777;
  if ((mode & OWNER_WRITES) !== 0) return system.write(name, wanted);
  // Linux lets only those set an attribute who may write to the file.
  await chmod(name, mode | OWNER_WRITES);
  try {
    await system.write(name, wanted);
  } finally {
    await chmod(name, mode);
  }
}

function decoded(length: number, value: Buffer): Marks {
  if (length !== BYTES && length !== BYTES_WITH_TIME) return NO_MARKS;
  return { marks: value.readUInt32LE(), created: length === BYTES ? null : value.readBigInt64LE(BYTES) };
}

function encoded({ marks: value, created }: Marks): Buffer {
  const bytes = Buffer.alloc(created === null ? BYTES : BYTES_WITH_TIME);
  bytes.writeUInt32LE(value);
  if (created !== null) bytes.writeBigInt64LE(created, BYTES);
  return bytes;
}

/** What the storage says of a file, and its marks. */
export function marked(stat: VfsStat, { marks: value, created }: Marks): VfsStat {
  const told = value === 0 ? stat : { ...stat, marks: value };
  if (created === null) return told;
  const ms = floorOf(created, TICKS_PER_MS);
  return { ...told, createdMs: Number(ms), createdTicks: Number(created - ms * TICKS_PER_MS) };
}

/** A time of creation as marks have it. */
export function createdAt(ms: number, ticks = 0): bigint {
  return BigInt(ms) * TICKS_PER_MS + BigInt(ticks);
}
