/**
 * The one owner of what Holdfast keeps about a file besides its content and stat:
 *
 * - DOS attributes and the creation time, in the extended attribute `user.holdfast.marks`. They follow the inode.
 * - Mode, uid and gid of POSIX sessions (posix-labels.ts), in `user.holdfast.posix`, or in an owner record (owner-records.ts).
 * - The id of its named streams (streams.ts), in `user.holdfast.streams`.
 * - What Samba left in `user.DOSATTRIB` and `user.DosStream.*`. It is only read.
 * - The security descriptor, in Samba's attribute `user.NTACL`. It follows the inode too.
 * - WebDAV's dead properties, in a tree `.holdfast-dav` that mirrors the share. They follow the path.
 */
import { createHash } from "node:crypto";
import { stat as statOf, statfs } from "node:fs/promises";
import type { Random } from "../runtime/api.js";
import { closing } from "../runtime/closing.js";
import { Attribute, KEPT_ATTRIBUTES } from "../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { limits } from "../wire/limits.js";
import { errnoOf } from "../wire/errno.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { Vfs, VfsAttributes, VfsStat } from "./api.js";
import {
  type ExtendedAttributes,
  extendedAttributes,
  isUnsupported,
  NTACL,
  SAMBA_NTACL,
} from "./extended-attributes.js";
import { setAttribute } from "./ownership.js";
import { clientName, clientPath, parentOf } from "./paths.js";
import { isGone } from "./posix-errors.js";
import { floorOf, toVfsStat } from "./posix-stat.js";

/** DOS attributes and a creation time that was set: what Windows stores with a file and POSIX does not. */
export interface DosInfo {
  /** As in `VfsStat`. */
  readonly marks: number;
  /** In units of 100 ns since 1970; null: the file was made when the storage says. */
  readonly created: bigint | null;
  /**
   * The `versionOf` the file when its archive attribute was cleared. So every write sets that again at no
   * cost, a local program's too. Programs below cluster version 4 cannot read a value that has it.
   */
  readonly archived: bigint | null;
}

export const NO_DOS_INFO: DosInfo = { marks: 0, created: null, archived: null };

export const NAME = "user.holdfast.marks";
const BYTES = 4;
const BYTES_WITH_TIME = 12;
const BYTES_MAX = 20;
/** In the longest form, for a time of creation that was not set. */
const NO_TIME = -(2n ** 63n);
const TIME_MAX = 2n ** 63n - 1n;
const TICKS_PER_MS = 10_000n;

/** "entry": a name in a directory, where no link is followed. "pinned": that of a descriptor; a read throws if its file is gone. */
type NameKind = "entry" | "pinned";

const GET = { entry: "getOwn", pinned: "get" } as const;

/** DOS attributes in an extended attribute, which the file takes along and every node sees. */
export interface InodeMetadata {
  /** For listings, which one file must not fail: none if they cannot be read. */
  read(path: string, kind?: NameKind): DosInfo;
  /** The same; throws where the storage fails. */
  readLater(path: string, kind?: NameKind): Promise<DosInfo>;
  /** Of the file that is open under this name; what `change` does not name stays. Storage without attributes goes on without. */
  change(name: string, change: Partial<DosInfo>): Promise<void>;
  /** The same for the read-only attribute of a file whose mode lets the node write. */
  markReadOnly(name: string, readOnly: boolean): Promise<void>;
  /** Null: it has none. */
  readDescriptor(path: string, kind?: NameKind): Promise<Uint8Array | null>;
  writeDescriptor(name: string, value: Uint8Array): Promise<void>;
}

/** Null where the optional package `koffi` is not installed. */
export async function inodeMetadata(readsSamba = false): Promise<InodeMetadata | null> {
  const system = await extendedAttributes();
  return system && metadataIn(system, readsSamba);
}

/** The node may not read the file, the file has gone, or the value is in no format of ours. */
export const UNREADABLE: ReadonlySet<string> = new Set(["EACCES", "EPERM", "ENOENT", "ERANGE"]);

function orNone(error: unknown): DosInfo {
  if (UNREADABLE.has(errnoOf(error))) return NO_DOS_INFO;
  throw error;
}

function orNoneUnlessGone(error: unknown): DosInfo {
  if (isGone(error)) throw error;
  return orNone(error);
}

function metadataIn(system: ExtendedAttributes, readsSamba: boolean): InodeMetadata {
  const readBy = (how: "get" | "getOwn", path: string, failed: (error: unknown) => DosInfo) => {
    const orSambas = (own: Buffer | null) =>
      own === null && readsSamba
        ? system[how](path, SAMBA_NAME, SAMBA_BYTES_MAX).then(decodeSambaDosInfo, failed)
        : decoded(own);
    return system[how](path, NAME, BYTES_MAX).then(orSambas, failed);
  };
  const update = async (name: string, change: (before: DosInfo) => Partial<DosInfo>) => {
    const before = await readBy("get", name, orNone);
    const wanted = { ...before, ...change(before) };
    if (encoded(wanted).equals(encoded(before))) return;
    await storeAttribute(system, name, NAME, encoded(wanted)).catch((error: unknown) => {
      if (!isUnsupported(error)) throw error;
    });
  };
  return {
    read(path, kind = "entry") {
      const how = `${GET[kind]}Sync` as const;
      try {
        const own = system[how](path, NAME, BYTES_MAX);
        if (own !== null || !readsSamba) return decoded(own);
        return decodeSambaDosInfo(system[how](path, SAMBA_NAME, SAMBA_BYTES_MAX));
      } catch (error) {
        if (kind === "pinned" && isGone(error)) throw error;
        return NO_DOS_INFO;
      }
    },
    readLater: (path, kind = "entry") =>
      readBy(GET[kind], path, kind === "pinned" ? orNoneUnlessGone : orNone),
    readDescriptor: async (path, kind = "entry") =>
      (await readLarge(system, path, kind, NTACL)) ?? (await readLarge(system, path, kind, SAMBA_NTACL)),
    writeDescriptor: (name, value) => storeAttribute(system, name, NTACL, Buffer.from(value)),
    change: (name, change) => update(name, () => change),
    markReadOnly: (name, readOnly) =>
      update(name, ({ marks }) => ({
        marks: readOnly ? marks | Attribute.READ_ONLY : marks & ~Attribute.READ_ONLY,
      })),
  };
}

/** Below this much free space, ENOSPC means a full disk. */
const FULL_BYTES = 1024 * 1024;
/** Every storage keeps this much in the attributes of a file. */
const ATTRIBUTES_BYTES_MIN = 512;
export const EXT4_MAGIC = 0xef53;

/** Sets an attribute. Storage limits those of one file, and reports that with the errno of a full disk, among others. */
export async function storeAttribute(
  system: ExtendedAttributes,
  name: string,
  attribute: string,
  value: Buffer,
  onlyNew = false,
): Promise<void> {
  try {
    await setAttribute(system, name, attribute, value, onlyNew);
  } catch (error) {
    if (!["ENOSPC", "E2BIG", "ERANGE"].includes(errnoOf(error))) throw error;
    const { type, bsize, bavail } = await statfs(name);
    let bytes = value.length;
    for (const other of await system.list(name))
      if (other !== attribute) bytes += (await system.get(name, other))?.length ?? 0;
    if (errnoOf(error) === "ENOSPC" && (bavail * bsize < FULL_BYTES || bytes < ATTRIBUTES_BYTES_MIN))
      throw error;
    const what = attribute === NTACL ? `a security descriptor of ${value.length} bytes` : attribute;
    const limit =
      type === EXT4_MAGIC ? `ext4 has ${bsize} for them and their names` : "the storage keeps fewer";
    throw new HoldfastError(
      ErrorCode.LIMIT_EXCEEDED,
      `with ${what}, the file's extended attributes would have ${bytes} bytes; ${limit}`,
      { next: "shorten its ACL: name groups in place of single users" },
    );
  }
}

/** Most descriptors fit, and a buffer for the largest would have to be allocated at each open. */
const USUAL_DESCRIPTOR_BYTES = 1024;

function readLarge(
  system: ExtendedAttributes,
  path: string,
  kind: NameKind,
  attribute: string,
): Promise<Buffer | null> {
  return system[GET[kind]](path, attribute, USUAL_DESCRIPTOR_BYTES).catch((error: unknown) => {
    if (errnoOf(error) !== "ERANGE") throw error;
    return system[GET[kind]](path, attribute);
  });
}

function decoded(value: Buffer | null): DosInfo {
  if (value === null || ![BYTES, BYTES_WITH_TIME, BYTES_MAX].includes(value.length)) return NO_DOS_INFO;
  const created = value.length === BYTES ? NO_TIME : value.readBigInt64LE(BYTES);
  return {
    marks: value.readUInt32LE(),
    created: created === NO_TIME ? null : created,
    archived: value.length === BYTES_MAX ? value.readBigInt64LE(BYTES_WITH_TIME) : null,
  };
}

export const SAMBA_NAME = "user.DOSATTRIB";
const SAMBA_BYTES_MAX = 256;
/** From 1601 to 1970, in units of 100 ns. */
const FILETIME_EPOCH = 116_444_736_000_000_000n;
const VALID_CREATE_TIME = 0x10;
/** By version: where the time of creation stands, from the start of the structure that begins with valid_flags and attrib. */
const SAMBA_CREATE_TIME_AT: Readonly<Record<number, number>> = { 3: 28, 4: 16, 5: 8 };

/** Samba's xattr_DOSATTRIB: the attributes as hexadecimal text, which is empty from version 4 on, then an NDR union. */
export function decodeSambaDosInfo(value: Buffer | null, kept: number = KEPT_ATTRIBUTES): DosInfo {
  if (value === null) return NO_DOS_INFO;
  const textEnd = value.includes(0) ? value.indexOf(0) : value.length;
  const text = /^0x([0-9a-f]{1,8})$/i.exec(value.toString("latin1", 0, textEnd))?.[1] ?? "0";
  const versionAt = (textEnd + 2) & ~1;
  const start = (versionAt + 4 + 3) & ~3;
  const timeAt = start <= value.length ? SAMBA_CREATE_TIME_AT[value.readUInt16LE(versionAt)] : undefined;
  if (timeAt === undefined || value.length < start + timeAt + 8)
    return { ...NO_DOS_INFO, marks: Number.parseInt(text, 16) & kept };
  const time =
    (value.readUInt32LE(start) & VALID_CREATE_TIME) === 0 ? 0n : value.readBigInt64LE(start + timeAt);
  const dosAttributes = value.readUInt32LE(start + 4) & kept;
  return { marks: dosAttributes, created: time > 0n ? time - FILETIME_EPOCH : null, archived: null };
}

function encoded({ marks: value, created, archived }: DosInfo): Buffer {
  const bytes = Buffer.alloc(BYTES_MAX);
  bytes.writeUInt32LE(value);
  bytes.writeBigInt64LE(created ?? NO_TIME, BYTES);
  bytes.writeBigInt64LE(archived ?? 0n, BYTES_WITH_TIME);
  return bytes.subarray(0, archived !== null ? BYTES_MAX : created !== null ? BYTES_WITH_TIME : BYTES);
}

/** The stored fields that go with these attributes, but for clearing the archive attribute: that takes `versionAt`. */
export function changeOf(attributes: VfsAttributes): Partial<DosInfo> {
  const { marks, archived, createdMs, createdTicks, modifiedMs } = attributes;
  // A time that is put back after a write must not bring the old version back.
  const isChanged = archived === false || (archived === undefined && modifiedMs !== undefined);
  return {
    ...(marks === undefined ? {} : { marks }),
    ...(createdMs === undefined ? {} : { created: createdAt(createdMs, createdTicks) }),
    ...(isChanged ? { archived: null } : {}),
  };
}

/** The version of the file that is open under this name. */
export async function versionAt(name: string): Promise<bigint> {
  return versionOf(toVfsStat(await statOf(name, { bigint: true })));
}

/** Differs once a file has been written or replaced. */
function versionOf({ fileId, size, modifiedMs, modifiedTicks }: VfsStat): bigint {
  const fields = [withoutBirth(fileId), size, modifiedMs, modifiedTicks];
  return createHash("sha256").update(fields.join()).digest().readBigInt64LE();
}

/** What the storage says of a file, and its DOS attributes. */
export function withDosInfo(stat: VfsStat, { marks: value, created, archived }: DosInfo): VfsStat {
  let told = value === 0 ? stat : { ...stat, marks: value };
  // Samba keeps the read-only attribute of a file here too, and not in its mode.
  if (!stat.directory && (value & Attribute.READ_ONLY) !== 0)
    told = { ...told, marks: value & ~Attribute.READ_ONLY, readOnly: true };
  if (archived !== null && archived === versionOf(stat)) told = { ...told, archived: true };
  if (created === null) return told;
  const ms = floorOf(created, TICKS_PER_MS);
  return { ...told, createdMs: Number(ms), createdTicks: Number(created - ms * TICKS_PER_MS) };
}

/** A time of creation as it is stored. One that does not fit becomes the nearest that does, as with the storage's own times. */
function createdAt(ms: number, ticks = 0): bigint {
  const time = BigInt(ms) * TICKS_PER_MS + BigInt(ticks);
  return time > TIME_MAX ? TIME_MAX : time < -TIME_MAX ? -TIME_MAX : time;
}

const STREAMS_NAME = "user.holdfast.streams";
const STREAMS_BYTES = 24;
const SAMBA_STREAM = /^user\.DosStream\.(.+?)(?::\$DATA)?$/s;

/** What ties a file to its named streams: 16 bytes of id, then 8 of the inode number, little-endian. */
export interface StreamsLink {
  /** Hexadecimal. */
  readonly id: string;
  /** The inode with whose last name the streams are deleted. */
  readonly owner: bigint;
}

/** `name` is one by which system calls reach the file. */
export interface StreamsAttribute {
  read(name: string, kind?: NameKind): Promise<StreamsLink | null>;
  /** False: the file has one already. */
  create(name: string, link: StreamsLink): Promise<boolean>;
  replace(name: string, link: StreamsLink): Promise<void>;
  /** The streams of Samba's `streams_xattr`, by name. */
  leftBySamba(name: string): Promise<Map<string, Uint8Array>>;
}

/** Null where the optional package `koffi` is not installed. */
export async function streamsAttribute(): Promise<StreamsAttribute | null> {
  const system = await extendedAttributes();
  if (system === null) return null;
  const write = (name: string, { id, owner }: StreamsLink, onlyNew: boolean) => {
    const value = Buffer.alloc(STREAMS_BYTES, id, "hex");
    value.writeBigUInt64LE(BigInt.asUintN(64, owner), 16);
    return storeAttribute(system, name, STREAMS_NAME, value, onlyNew);
  };
  const unreadable = (error: unknown) =>
    errnoOf(error) !== "ENOENT" && UNREADABLE.has(errnoOf(error)) ? null : Promise.reject(error);
  return {
    async read(name, kind = "entry") {
      const value = await system[GET[kind]](name, STREAMS_NAME, STREAMS_BYTES).catch(unreadable);
      if (value?.length !== STREAMS_BYTES) return null;
      return { id: value.toString("hex", 0, 16), owner: value.readBigUInt64LE(16) };
    },
    create: (name, link) =>
      write(name, link, true).then(
        () => true,
        (error: unknown) => (errnoOf(error) === "EEXIST" ? false : Promise.reject(error)),
      ),
    replace: (name, link) => write(name, link, false),
    async leftBySamba(name) {
      const streams = new Map<string, Uint8Array>();
      for (const attribute of await system.list(name)) {
        const stream = SAMBA_STREAM.exec(attribute)?.[1];
        const value = stream === undefined ? null : await system.get(name, attribute).catch(unreadable);
        // Samba appends a zero byte, since some storage keeps no empty attribute.
        if (value !== null)
          streams.set(Buffer.from(stream ?? "", "latin1").toString(), value.subarray(0, -1));
      }
      return streams;
    },
  };
}

const PROPERTIES_ROOT = ".holdfast-dav";
/** Holds the properties of a directory itself. No client can have that name. */
const OF_DIRECTORY = ".holdfast";
const READ_BYTES = 64 * 1024;

/** One opaque value for each path of a share. A file that is replaced keeps it. Nothing of it goes through the log. */
export class PathProperties {
  constructor(
    private readonly vfs: Vfs,
    private readonly random: Random,
  ) {}

  /** Null: the path has none. */
  async read(path: string, directory: boolean): Promise<Uint8Array | null> {
    try {
      return await closing(await this.vfs.open(valueOf(path, directory), { write: false }), async (file) => {
        const { size } = await file.stat();
        if (size > limits.davPropertiesBytesMax) return null;
        const pieces: Uint8Array[] = [];
        for (let at = 0; at < size; at += READ_BYTES) pieces.push(await file.read(at, READ_BYTES));
        return Buffer.concat(pieces);
      });
    } catch (error) {
      // Left by a directory of this name that another protocol replaced with a file.
      if (hasCode(error, ABSENT) || hasCode(error, [ErrorCode.FILE_IS_A_DIRECTORY])) return null;
      throw error;
    }
  }

  /** Atomic, and durable when it resolves. Null removes the value. */
  async write(path: string, directory: boolean, value: Uint8Array | null): Promise<void> {
    const { vfs } = this;
    const target = valueOf(path, directory);
    if (value === null) return this.remove(target);
    await this.makeDirectories(parentOf(target));
    const fresh = `${PROPERTIES_ROOT}/${OF_DIRECTORY}-new-${Buffer.from(this.random.bytes(8)).toString("hex")}`;
    await closing(await vfs.create(fresh), async (file) => {
      await file.write(0, value);
      await file.sync();
    });
    await vfs.rename(fresh, target);
    await vfs.syncDirectory(parentOf(target));
  }

  /** The entries of a directory that may have a value: none, for most directories. */
  async namesIn(path: string): Promise<ReadonlySet<string>> {
    const names = new Set<string>();
    try {
      for await (const part of this.vfs.names(mirrorOf(path))) for (const name of part) names.add(name);
    } catch (error) {
      if (!hasCode(error, ABSENT)) throw error;
    }
    return names;
  }

  /** Removes the values at and below a path. */
  async forget(path: string): Promise<void> {
    if (path !== "") await this.removeTree(mirrorOf(path));
  }

  /** Moves the values at and below a path. */
  async move(from: string, to: string): Promise<void> {
    clientName(to);
    await this.removeTree(mirrorOf(to));
    if ((await this.stat(mirrorOf(from))) === null) return;
    await this.makeDirectories(mirrorOf(parentOf(to)));
    await this.vfs.rename(mirrorOf(from), mirrorOf(to));
  }

  private stat(path: string): Promise<VfsStat | null> {
    return this.vfs.stat(path).catch(unlessTransient);
  }

  private async makeDirectories(path: string): Promise<void> {
    if ((await this.stat(path))?.directory) return;
    if (path.includes("/")) await this.makeDirectories(parentOf(path));
    try {
      // Left by a file of this name that another protocol replaced with a directory.
      if ((await this.vfs.stat(path)) !== null) await this.vfs.unlink(path);
      await this.vfs.makeDirectory(path);
    } catch (error) {
      if (!hasCode(error, [ErrorCode.OBJECT_NAME_COLLISION])) throw error;
    }
  }

  private async remove(path: string): Promise<void> {
    await this.vfs.unlink(path).catch((error: unknown) => {
      if (!hasCode(error, ABSENT)) throw error;
    });
  }

  private async removeTree(path: string): Promise<void> {
    const stat = await this.stat(path);
    if (stat === null) return;
    if (!stat.directory) return this.remove(path);
    for await (const names of this.vfs.names(path))
      for (const name of names) await this.removeTree(`${path}/${name}`);
    await this.remove(`${path}/${OF_DIRECTORY}`);
    await this.vfs.removeDirectory(path).catch(unlessTransient);
  }
}

function mirrorOf(path: string): string {
  return [PROPERTIES_ROOT, ...clientPath(path)].join("/");
}

function valueOf(path: string, directory: boolean): string {
  return directory ? `${mirrorOf(path)}/${OF_DIRECTORY}` : mirrorOf(path);
}

const ABSENT = [ErrorCode.OBJECT_NAME_NOT_FOUND, ErrorCode.OBJECT_PATH_NOT_FOUND, ErrorCode.NOT_A_DIRECTORY];
const TRANSIENT = [
  ErrorCode.LEASE_LOST,
  ErrorCode.SHARE_UNAVAILABLE,
  ErrorCode.FILE_NOT_AVAILABLE,
  ErrorCode.NOT_READY,
  ErrorCode.OVERLOADED,
];

function hasCode(error: unknown, codes: readonly ErrorCode[]): boolean {
  return error instanceof HoldfastError && codes.includes(error.code);
}

/** Storage that is away for a moment does not say that a path has no value. */
function unlessTransient(error: unknown): null {
  if (hasCode(error, TRANSIENT)) throw error;
  return null;
}
