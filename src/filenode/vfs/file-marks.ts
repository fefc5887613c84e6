import { errnoOf } from "../../wire/errno.js";
import type { VfsStat } from "../api.js";
import { type ExtendedAttributes, extendedAttributes, isUnsupported } from "./extended-attributes.js";
import { setAttribute } from "./ownership.js";
import { floorOf } from "./posix-stat.js";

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
        return decoded(system.getOwnSync(path, NAME, BYTES_WITH_TIME));
      } catch {
        return NO_MARKS;
      }
    },
    readLater: (path) => system.getOwn(path, NAME, BYTES_WITH_TIME).then(decoded, orNone),
    async change(name, change) {
      const before = await system.get(name, NAME, BYTES_WITH_TIME).then(decoded, orNone);
      const wanted = { ...before, ...change };
      if (wanted.marks === before.marks && wanted.created === before.created) return;
      await setAttribute(system, name, NAME, encoded(wanted)).catch((error: unknown) => {
        if (!isUnsupported(error)) throw error;
      });
    },
  };
}

function decoded(value: Buffer | null): Marks {
  if (value?.length !== BYTES && value?.length !== BYTES_WITH_TIME) return NO_MARKS;
  return {
    marks: value.readUInt32LE(),
    created: value.length === BYTES ? null : value.readBigInt64LE(BYTES),
  };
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
