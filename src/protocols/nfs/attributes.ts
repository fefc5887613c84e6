/** fattr4 (RFC 8881, 5). */
import { num } from "../../wire/format.js";
import { toBigInt, type v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { filehandleOf, type NfsFile, PSEUDO_ROOT } from "./filehandles.js";
import { FileType } from "./wire/opcodes.js";
import { NFS4_OK, NfsError } from "./wire/status.js";
import { BadXdr, XdrReader, type XdrWriter } from "./wire/xdr.js";

export const Attribute = {
  supported_attrs: 0,
  type: 1,
  fh_expire_type: 2,
  change: 3,
  size: 4,
  link_support: 5,
  symlink_support: 6,
  named_attr: 7,
  fsid: 8,
  unique_handles: 9,
  lease_time: 10,
  rdattr_error: 11,
  aclsupport: 13,
  cansettime: 15,
  case_insensitive: 16,
  case_preserving: 17,
  chown_restricted: 18,
  filehandle: 19,
  fileid: 20,
  files_avail: 21,
  files_free: 22,
  files_total: 23,
  homogeneous: 26,
  maxfilesize: 27,
  maxlink: 28,
  maxname: 29,
  maxread: 30,
  maxwrite: 31,
  mode: 33,
  no_trunc: 34,
  numlinks: 35,
  owner: 36,
  owner_group: 37,
  rawdev: 41,
  space_avail: 42,
  space_free: 43,
  space_total: 44,
  space_used: 45,
  time_access: 47,
  time_access_set: 48,
  time_create: 50,
  time_delta: 51,
  time_metadata: 52,
  time_modify: 53,
  time_modify_set: 54,
  mounted_on_fileid: 55,
  suppattr_exclcreat: 75,
} as const;

type Name = keyof typeof Attribute;
type WriteOnly = "time_access_set" | "time_modify_set";

const NAMES: ReadonlyMap<number, Name> = new Map(
  (Object.keys(Attribute) as Name[]).map((name) => [Attribute[name], name]),
);

/** What a new file gets with its create. The client sets the rest afterwards. */
export const AT_CREATE: readonly number[] = [
  Attribute.mode,
  Attribute.owner,
  Attribute.owner_group,
  Attribute.time_create,
];

const BITMAP_WORDS_MAX = 8;
const FH4_PERSISTENT = 0;
const SET_TO_CLIENT_TIME4 = 1;
const MODE_BITS = 0o7777;
const NS_PER_S = 1_000_000_000n;
const NS_PER_MS = 1_000_000n;
const NS_PER_TICK = 100n;
/** The years 1601 to 9999 are what all protocols can tell. */
const SECONDS_MIN = -11_644_473_600n;
const SECONDS_MAX = 253_402_300_799n;

/** The numbers of the bits that are set, in ascending order. */
export function readBitmap(reader: XdrReader): number[] {
  const bits: number[] = [];
  const words = reader.u32();
  if (words > BITMAP_WORDS_MAX) throw new BadXdr(`a bitmap of ${words} words`);
  for (let i = 0; i < words; i++)
    for (let word = reader.u32(), bit = 32 * i; word !== 0; word >>>= 1, bit++) if (word & 1) bits.push(bit);
  return bits;
}

export function writeBitmap(writer: XdrWriter, bits: readonly number[]): XdrWriter {
  const words = (Math.max(-1, ...bits) >> 5) + 1;
  writer.u32(words);
  for (let i = 0; i < words; i++)
    writer.u32(bits.reduce((word, bit) => (bit >> 5 === i ? word | (1 << bit) : word), 0) >>> 0);
  return writer;
}

/** What attributes are made of. */
export interface Described {
  readonly file: NfsFile;
  readonly info: v1.IFileInfo;
  /** Needed only where `needsSpace`. */
  readonly space?: v1.ISpaceReply | null | undefined;
}

export function typeOf({ directory, posix }: v1.IFileInfo): number {
  if (posix?.fifo) return FileType.NF4FIFO;
  if (posix?.socket) return FileType.NF4SOCK;
  return posix?.symlink ? FileType.NF4LNK : directory ? FileType.NF4DIR : FileType.NF4REG;
}

export function changeOf({ posix }: v1.IFileInfo): bigint {
  return toBigInt(posix?.change || posix?.changedNs);
}

const constant = (value: number) => (to: XdrWriter) => to.u32(value);
const flag = (value: boolean) => constant(Number(value));

const WRITERS: Readonly<Record<Exclude<Name, WriteOnly>, (to: XdrWriter, of: Described) => unknown>> = {
  supported_attrs: (to) => writeBitmap(to, [...NAMES.keys()]),
  type: (to, { info }) => to.u32(typeOf(info)),
  fh_expire_type: constant(FH4_PERSISTENT),
  change: (to, { info }) => to.u64(changeOf(info)),
  size: (to, { info }) => to.u64(info.size ?? 0),
  link_support: flag(true),
  symlink_support: flag(true),
  named_attr: flag(false),
  fsid: (to, { file }) => to.u64(file === PSEUDO_ROOT ? 0 : file.export.id).u64(0),
  unique_handles: flag(true),
  lease_time: constant(limits.nfsLeaseMs / 1000),
  rdattr_error: constant(NFS4_OK),
  aclsupport: constant(0),
  cansettime: flag(true),
  case_insensitive: flag(false),
  case_preserving: flag(true),
  chown_restricted: flag(false),
  filehandle: (to, { file }) => to.opaque(filehandleOf(file)),
  fileid: (to, { info }) => to.u64(info.posix?.inode ?? 0),
  files_avail: (to, { space }) => to.u64(space?.freeInodes ?? 0),
  files_free: (to, { space }) => to.u64(space?.freeInodes ?? 0),
  files_total: (to, { space }) => to.u64(space?.totalInodes ?? 0),
  homogeneous: flag(true),
  maxfilesize: (to) => to.u64(Number.MAX_SAFE_INTEGER),
  // The storage has its own limit.
  maxlink: constant(2 ** 31 - 1),
  maxname: constant(limits.nameBytesMax),
  maxread: (to) => to.u64(limits.pieceBytesMax),
  maxwrite: (to) => to.u64(limits.pieceBytesMax),
  mode: (to, { info }) => to.u32(info.posix?.mode ?? 0),
  no_trunc: flag(true),
  numlinks: (to, { info }) => to.u32(info.linkCount ?? 0),
  owner: (to, { info }) => to.string(String(info.posix?.uid ?? 0)),
  owner_group: (to, { info }) => to.string(String(info.posix?.gid ?? 0)),
  rawdev: (to) => to.u64(0),
  space_avail: (to, { space }) => to.u64(space?.availableBytes ?? 0),
  space_free: (to, { space }) => to.u64(space?.freeBytes ?? 0),
  space_total: (to, { space }) => to.u64(space?.totalBytes ?? 0),
  space_used: (to, { info }) => to.u64(info.posix?.usedBytes ?? 0),
  time_access: (to, { info }) => {
    const { ms, beforeEpochMs, ticks } = info.posix?.accessed ?? {};
    writeTime(to, ms, beforeEpochMs, ticks);
  },
  time_create: (to, { info }) => writeTime(to, info.createdMs, info.createdBeforeEpochMs, info.createdTicks),
  time_delta: (to) => writeTime(to, 0, 0, 1),
  time_metadata: (to, { info }) => {
    const ns = toBigInt(info.posix?.changedNs);
    to.u64(Number(ns / NS_PER_S)).u32(Number(ns % NS_PER_S));
  },
  time_modify: (to, { info }) => writeTime(to, info.modifiedMs, info.beforeEpochMs, info.modifiedTicks),
  mounted_on_fileid: (to, { file, info }) =>
    to.u64(file !== PSEUDO_ROOT && file.fileId === "" ? file.export.id : (info.posix?.inode ?? 0)),
  suppattr_exclcreat: (to) => writeBitmap(to, AT_CREATE),
};

const WRITER_OF_BIT = new Map(
  Object.entries(WRITERS).map(([name, write]) => [Attribute[name as Name] as number, write]),
);

const isKnown = (bit: number) => NAMES.has(bit);

/** Of the attributes that a client asks for, those that it gets. */
export function readable(asked: readonly number[]): readonly number[] {
  if (asked.includes(Attribute.time_access_set) || asked.includes(Attribute.time_modify_set))
    throw new NfsError("INVAL");
  return asked.every(isKnown) ? asked : asked.filter(isKnown);
}

const SIZE_AND_TIMES: ReadonlySet<number> = new Set([
  Attribute.change,
  Attribute.size,
  Attribute.space_used,
  Attribute.time_access,
  Attribute.time_metadata,
  Attribute.time_modify,
]);

/** True for what Linux asks with each WRITE and CLOSE. */
export function isSizeAndTimes(bits: readonly number[]): boolean {
  return bits.every((bit) => SIZE_AND_TIMES.has(bit));
}

export function needsSpace(bits: readonly number[]): boolean {
  return bits.some(
    (bit) =>
      (bit >= Attribute.space_avail && bit <= Attribute.space_total) ||
      (bit >= Attribute.files_avail && bit <= Attribute.files_total),
  );
}

/** `bits`: from `readable`. */
export function writeAttributes(writer: XdrWriter, bits: readonly number[], of: Described): void {
  const lengthAt = writeBitmap(writer, bits).position;
  writer.u32(0);
  writeValues(writer, bits, of);
  writer.patch(lengthAt, writer.position - lengthAt - 4);
}

export function writeValues(writer: XdrWriter, bits: readonly number[], of: Described): void {
  for (const bit of bits) WRITER_OF_BIT.get(bit)?.(writer, of);
}

type Maybe = number | null | undefined;

/** The nanoseconds count forward, also before 1970. A tick is 100 ns. */
function writeTime(writer: XdrWriter, afterEpochMs: Maybe, beforeEpochMs: Maybe, ticks: Maybe): void {
  const ms = num(afterEpochMs) - num(beforeEpochMs);
  const seconds = Math.floor(ms / 1000);
  writer.u64(seconds).u32((ms - seconds * 1000) * 1_000_000 + num(ticks) * 100);
}

/** What a client sets. */
export interface Settings {
  readonly bits: readonly number[];
  readonly posix: v1.IPosixAttributes;
  size?: number;
  accessed?: v1.IFileTime;
  modified?: v1.IFileTime;
  /** One of the two is the client's, and not the server's. */
  hasClientTime?: boolean;
}

export function readSettings(reader: XdrReader, nowMs: number): Settings {
  const settings: Settings = { bits: readBitmap(reader), posix: {} };
  const values = new XdrReader(reader.opaque());
  /** settime4. */
  const readSetTime = (): v1.IFileTime => {
    if (values.u32() !== SET_TO_CLIENT_TIME4) return { ms: Math.floor(nowMs) };
    settings.hasClientTime = true;
    return readTime(values);
  };
  for (const name of settings.bits.map((bit) => NAMES.get(bit)))
    if (name === "size") settings.size = readOffset(values);
    else if (name === "mode") settings.posix.mode = values.u32() & MODE_BITS;
    else if (name === "owner") settings.posix.uid = readOwner(values);
    else if (name === "owner_group") settings.posix.gid = readOwner(values);
    else if (name === "time_access_set") settings.accessed = readSetTime();
    else if (name === "time_create") settings.posix.created = readTime(values);
    else if (name === "time_modify_set") settings.modified = readSetTime();
    else throw new NfsError(name === undefined ? "ATTRNOTSUPP" : "INVAL");
  if (!values.isAtEnd) throw new BadXdr("more values than attributes");
  return settings;
}

/** An offset or a size of a file. */
export function readOffset(reader: XdrReader): number {
  const offset = Number(reader.u64());
  if (offset > Number.MAX_SAFE_INTEGER) throw new NfsError("FBIG");
  return offset;
}

/**
 * Numbers, as clients send them with AUTH_SYS. A server that accepts an owner has to return the same string (RFC 8881, 5.9), which
 * rules out `1000@domain` and leading zeros.
 */
function readOwner(reader: XdrReader): number {
  const text = reader.utf8() ?? "";
  if (!/^(0|[1-9]\d{0,9})$/.test(text) || Number(text) >= 2 ** 32) throw new NfsError("BADOWNER");
  return Number(text);
}

/** nfstime4. */
function readTime(reader: XdrReader): v1.IFileTime {
  const [seconds, ns] = [reader.i64(), BigInt(reader.u32())];
  if (ns >= NS_PER_S || seconds < SECONDS_MIN || seconds > SECONDS_MAX) throw new NfsError("INVAL");
  const ms = Number(seconds * 1000n + ns / NS_PER_MS);
  const ticks = Number((ns % NS_PER_MS) / NS_PER_TICK);
  return ms < 0 ? { beforeEpochMs: -ms, ticks } : { ms, ticks };
}
