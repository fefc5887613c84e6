import { createHash } from "node:crypto";
import { stat as statOf } from "node:fs/promises";
import { errnoOf } from "../wire/errno.js";
import { withoutBirth } from "../wire/file-ids.js";
import type { VfsAttributes, VfsStat } from "./api.js";
import { type ExtendedAttributes, extendedAttributes, isUnsupported } from "./extended-attributes.js";
import { setAttribute } from "./ownership.js";
import { floorOf, toVfsStat } from "./posix-stat.js";

/** What Windows keeps with a file and the storage does not, as hidden and a time of creation that was set. */
export interface Marks {
  /** As in `VfsStat`. */
  readonly marks: number;
  /** In units of 100 ns since 1970; null: the file was made when the storage says. */
  readonly created: bigint | null;
  /**
   * The `versionOf` the file when its archive attribute was cleared. So every write sets that again at no cost, a local
   * program's too. Programs below cluster level 4 cannot read marks that have it.
   */
  readonly archived: bigint | null;
}

const NO_MARKS: Marks = { marks: 0, created: null, archived: null };

const NAME = "user.holdfast.marks";
const BYTES = 4;
const BYTES_WITH_TIME = 12;
const BYTES_MAX = 20;
/** In the longest form, for a time of creation that was not set. */
const NO_TIME = -(2n ** 63n);
const TIME_MAX = 2n ** 63n - 1n;
const TICKS_PER_MS = 10_000n;

/** Marks in an extended attribute, which the file takes along and every node sees. They are never cached: any node may set them. */
export interface FileMarks {
  /** Of what stands there itself, no link followed. For listings, which one file must not spoil: none where they cannot be read. */
  read(path: string): Marks;
  /** The same; throws where the storage fails. */
  readLater(path: string): Promise<Marks>;
  /** Of the file that is open under this name; what `change` does not name stays. Storage without attributes goes on without. */
  change(name: string, change: Partial<Marks>): Promise<void>;
}

/** Null where the optional package `koffi` is not installed. */
export async function fileMarks(): Promise<FileMarks | null> {
  const system = await extendedAttributes();
  return system && marksIn(system);
}

/** The node may not read the file, the file has gone, or the value is in no format of ours. */
const UNREADABLE: ReadonlySet<string> = new Set(["EACCES", "EPERM", "ENOENT", "ERANGE"]);

function orNone(error: unknown): Marks {
  if (UNREADABLE.has(errnoOf(error))) return NO_MARKS;
  throw error;
}

function marksIn(system: ExtendedAttributes): FileMarks {
  return {
    read(path) {
      try {
        return decoded(system.getOwnSync(path, NAME, BYTES_MAX));
      } catch {
        return NO_MARKS;
      }
    },
    readLater: (path) => system.getOwn(path, NAME, BYTES_MAX).then(decoded, orNone),
    async change(name, change) {
      const before = await system.get(name, NAME, BYTES_MAX).then(decoded, orNone);
      const wanted = { ...before, ...change };
      if (encoded(wanted).equals(encoded(before))) return;
      await setAttribute(system, name, NAME, encoded(wanted)).catch((error: unknown) => {
        if (!isUnsupported(error)) throw error;
      });
    },
  };
}

function decoded(value: Buffer | null): Marks {
  if (value === null || ![BYTES, BYTES_WITH_TIME, BYTES_MAX].includes(value.length)) return NO_MARKS;
  const created = value.length === BYTES ? NO_TIME : value.readBigInt64LE(BYTES);
  return {
    marks: value.readUInt32LE(),
    created: created === NO_TIME ? null : created,
    archived: value.length === BYTES_MAX ? value.readBigInt64LE(BYTES_WITH_TIME) : null,
  };
}

function encoded({ marks: value, created, archived }: Marks): Buffer {
  const bytes = Buffer.alloc(BYTES_MAX);
  bytes.writeUInt32LE(value);
  bytes.writeBigInt64LE(created ?? NO_TIME, BYTES);
  bytes.writeBigInt64LE(archived ?? 0n, BYTES_WITH_TIME);
  return bytes.subarray(0, archived !== null ? BYTES_MAX : created !== null ? BYTES_WITH_TIME : BYTES);
}

/** The marks that go with these attributes, but for clearing the archive attribute: that takes `versionAt`. */
export function changeOf(attributes: VfsAttributes): Partial<Marks> {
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
  const facts = [withoutBirth(fileId), size, modifiedMs, modifiedTicks];
  return createHash("sha256").update(facts.join()).digest().readBigInt64LE();
}

/** What the storage says of a file, and its marks. */
export function marked(stat: VfsStat, { marks: value, created, archived }: Marks): VfsStat {
  let told = value === 0 ? stat : { ...stat, marks: value };
  if (archived !== null && archived === versionOf(stat)) told = { ...told, archived: true };
  if (created === null) return told;
  const ms = floorOf(created, TICKS_PER_MS);
  return { ...told, createdMs: Number(ms), createdTicks: Number(created - ms * TICKS_PER_MS) };
}

/** A time of creation as marks have it. One that does not fit becomes the nearest that does, as with the storage's own times. */
function createdAt(ms: number, ticks = 0): bigint {
  const time = BigInt(ms) * TICKS_PER_MS + BigInt(ticks);
  return time > TIME_MAX ? TIME_MAX : time < -TIME_MAX ? -TIME_MAX : time;
}
