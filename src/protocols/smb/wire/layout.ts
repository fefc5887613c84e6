import { SmbError } from "./errors.js";
import { STATUS_INVALID_PARAMETER } from "./status.js";

/** One field of a structure: where it ends, and how it is read and written. */
export interface Field<T> {
  readonly end: number;
  read(from: Buffer): T;
  write(to: Buffer, value: T): void;
}

type Fields = Readonly<Record<string, Field<unknown>>>;
type Values<F extends Fields> = { -readonly [K in keyof F]: F[K] extends Field<infer T> ? T : never };

export const u8 = (at: number): Field<number> => ({
  end: at + 1,
  read: (from) => from.readUInt8(at),
  write: (to, value) => void to.writeUInt8(value, at),
});

export const u16 = (at: number): Field<number> => ({
  end: at + 2,
  read: (from) => from.readUInt16LE(at),
  write: (to, value) => void to.writeUInt16LE(value, at),
});

export const u32 = (at: number): Field<number> => ({
  end: at + 4,
  read: (from) => from.readUInt32LE(at),
  write: (to, value) => void to.writeUInt32LE(value, at),
});

export const u64 = (at: number): Field<bigint> => ({
  end: at + 8,
  read: (from) => from.readBigUInt64LE(at),
  write: (to, value) => void to.writeBigUInt64LE(value, at),
});

export const bytes = (at: number, length: number): Field<Buffer> => ({
  end: at + length,
  read: (from) => from.subarray(at, at + length),
  write: (to, value) => to.set(value.length > length ? value.subarray(0, length) : value, at),
});

/** A structure whose fields stand at fixed offsets. */
export class Layout<F extends Fields> {
  constructor(
    readonly length: number,
    readonly fields: F,
    /** StructureSize; zero: it has none. */
    private readonly size = 0,
  ) {}

  /** Throws STATUS_INVALID_PARAMETER for what is too short, or another structure. */
  read(from: Buffer): Values<F> {
    if (from.length < this.length || (this.size !== 0 && from.readUInt16LE(0) !== this.size))
      throw new SmbError(STATUS_INVALID_PARAMETER);
    const values: Record<string, unknown> = {};
    for (const name in this.fields) values[name] = this.fields[name]?.read(from);
    return values as Values<F>;
  }

  /** `count` structures from `offset` on. */
  readArray(from: Buffer, offset: number, count: number): Values<F>[] {
    const list = part(from, offset, count * this.length);
    return Array.from({ length: count }, (_, i) => this.read(list.subarray(i * this.length)));
  }

  /** Omitted fields are zero, and values without a field are ignored. `extra`: bytes to allocate after the fields. */
  write(values: Partial<Values<F>>, extra = 0): Buffer {
    // Out of the pool: a small buffer of its own has to be moved before a cipher or a socket can read it.
    const to = Buffer.allocUnsafe(this.length + extra).fill(0);
    if (this.size !== 0) to.writeUInt16LE(this.size, 0);
    for (const name in values) this.fields[name]?.write(to, values[name]);
    return to;
  }
}

/** What a layout reads. */
export type ValuesOf<L> = L extends Layout<infer F> ? Values<F> : never;

export function struct<F extends Fields>(length: number, fields: F): Layout<F> {
  return new Layout(length, fields);
}

/** The fixed part of a request or response. An odd StructureSize counts the first byte of what follows. */
export function body<F extends Fields>(size: number, fields: F): Layout<F> {
  return new Layout(size - (size % 2), fields, size);
}

const NOTHING = Buffer.alloc(0);

/** What offset and length in a message point to. Throws STATUS_INVALID_PARAMETER where that lies outside. */
export function part(message: Buffer, offset: number, length: number): Buffer {
  if (length === 0) return NOTHING;
  if (offset + length > message.length) throw new SmbError(STATUS_INVALID_PARAMETER);
  return length === message.length ? message : message.subarray(offset, offset + length);
}

/** The padding up to the next multiple of `unit`. */
export function gap(length: number, unit = 8): number {
  return -length & (unit - 1);
}

const addLength = (sum: number, piece: Uint8Array) => sum + piece.length;

export function lengthOf(pieces: readonly Uint8Array[]): number {
  return pieces.reduce(addLength, 0);
}

/** A list of 8-byte aligned entries that begin with NextEntryOffset, which is set here. */
export function chained(pieces: readonly Buffer[]): Buffer {
  const list = Buffer.allocUnsafe(pieces.reduce((end, { length }) => end + gap(end) + length, 0)).fill(0);
  let at = 0;
  for (const piece of pieces) {
    const step = piece.length + gap(piece.length);
    list.set(piece, at);
    list.writeUInt32LE(at + step < list.length ? step : 0, at);
    at += step;
  }
  return list;
}

export function utf16(text: string): Buffer {
  return Buffer.from(text, "utf16le");
}
