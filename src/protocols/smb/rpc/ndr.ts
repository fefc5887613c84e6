import { decodeSid } from "../../../wire/sid.js";
import { SmbError } from "../wire/errors.js";
import { gap, part, utf16 } from "../wire/layout.js";
import { STATUS_INVALID_PARAMETER } from "../wire/status.js";

/** Reads the parameters of a call in NDR (C706 chapter 14). Throws INVALID_PARAMETER where they end too early. */
export class NdrReader {
  private at = 0;

  constructor(private readonly stub: Buffer) {}

  uint32(): number {
    return this.take(4).readUInt32LE();
  }

  /** Only as the last parameter that is read: it skips the padding. */
  uint16(): number {
    return this.take(2).readUInt16LE();
  }

  skip(length: number): void {
    this.take(length);
  }

  /** RPC_SID. */
  sid(): string {
    const decoded = decodeSid(this.take(8 + 4 * this.uint32()));
    if (decoded === null) throw new SmbError(STATUS_INVALID_PARAMETER);
    return decoded.sid;
  }

  /** The fixed part of an RPC_UNICODE_STRING; true if its characters follow later. */
  countedStringHead(): boolean {
    this.take(4);
    return this.uint32() !== 0;
  }

  /** A conformant varying string, without its terminator. */
  string(): string {
    this.take(8);
    return this.take(2 * this.uint32())
      .toString("utf16le")
      .replace(/\0$/, "");
  }

  /** The same behind a unique pointer. */
  optionalString(): string | null {
    return this.uint32() === 0 ? null : this.string();
  }

  private take(length: number): Buffer {
    const taken = part(this.stub, this.at, length);
    this.at += length + gap(length, 4);
    return taken;
  }
}

/** A member of a structure: a DWORD, or a pointer to a string. A null pointer is the DWORD zero. */
export type Member = number | string;

/** A referent id: any value but zero says that the pointer is not null. */
export const POINTER = 0x20000;

export function uint32s(...values: readonly number[]): Buffer {
  const buffer = Buffer.alloc(4 * values.length);
  values.forEach((value, i) => buffer.writeUInt32LE(value, 4 * i));
  return buffer;
}

/** Structures one after the other, then the strings that they point to. */
export function structures(list: readonly (readonly Member[])[]): Buffer {
  const members = list.flat();
  return Buffer.concat([
    ...members.map((member, i) => uint32s(typeof member === "string" ? POINTER + 8 + 4 * i : member)),
    ...members.filter((member) => typeof member === "string").map(stringOf),
  ]);
}

/** An RPC_UNICODE_STRING (MS-DTYP 2.3.10), and the characters that it points to. */
export function countedString(value: string): [head: Buffer, characters: Buffer] {
  return [uint32s(2 * value.length * 0x10001, POINTER), charactersOf(value)];
}

function stringOf(value: string): Buffer {
  return charactersOf(`${value}\0`);
}

function charactersOf(value: string): Buffer {
  const characters = utf16(value);
  const count = characters.length / 2;
  return Buffer.concat([uint32s(count, 0, count), characters, Buffer.alloc(gap(characters.length, 4))]);
}
