/** XDR (RFC 4506): big-endian, each item padded to four bytes. */
import { isUtf8 } from "node:buffer";

/** The bytes are not what their type says. */
export class BadXdr extends Error {}

const padded = (length: number): number => (length + 3) & ~3;

export class XdrReader {
  private at = 0;

  constructor(private readonly bytes: Buffer) {}

  get isAtEnd(): boolean {
    return this.at === this.bytes.length;
  }

  /** The next word, without moving on. Undefined: there is none. */
  peek(): number | undefined {
    return this.at + 4 <= this.bytes.length ? this.bytes.readUInt32BE(this.at) : undefined;
  }

  /** Reads what follows, without moving this reader. */
  ahead(): XdrReader {
    return new XdrReader(this.bytes.subarray(this.at));
  }

  u32(): number {
    return this.bytes.readUInt32BE(this.advance(4));
  }

  u64(): bigint {
    return this.bytes.readBigUInt64BE(this.advance(8));
  }

  i64(): bigint {
    return this.bytes.readBigInt64BE(this.advance(8));
  }

  bool(): boolean {
    const value = this.u32();
    if (value > 1) throw new BadXdr(`${value} is no boolean`);
    return value === 1;
  }

  /** A view of the message, whose memory is used again after the response. */
  fixed(length: number): Buffer {
    const from = this.advance(padded(length));
    return this.bytes.subarray(from, from + length);
  }

  opaque(lengthMax = this.bytes.length): Buffer {
    return this.fixed(this.count(lengthMax));
  }

  skipOpaque(lengthMax = this.bytes.length): void {
    this.advance(padded(this.count(lengthMax)));
  }

  /** Null: it is not UTF-8. */
  utf8(): string | null {
    const bytes = this.opaque();
    return isUtf8(bytes) ? bytes.toString() : null;
  }

  array<T>(lengthMax: number, element: () => T): T[] {
    const elements: T[] = [];
    for (let left = this.count(lengthMax); left > 0; left--) elements.push(element());
    return elements;
  }

  private count(max: number): number {
    const count = this.u32();
    if (count > max) throw new BadXdr(`a length of ${count}, where at most ${max} is allowed`);
    return count;
  }

  private advance(length: number): number {
    const { at } = this;
    if (length > this.bytes.length - at) throw new BadXdr("the message ends too early");
    this.at += length;
    return at;
  }
}

/** Less than this is copied as quickly as it is sent apart. */
const COPIED_MAX = 16 * 1024;

export class XdrWriter {
  private bytes = Buffer.allocUnsafe(512);
  private at = 0;
  /** File data, which is sent from where it is. */
  private large: { readonly at: number; readonly data: Uint8Array }[] = [];
  private largeBytes = 0;

  /** For `patch`, `cut` and `since`. */
  get position(): number {
    return this.at;
  }

  get length(): number {
    return this.at + this.largeBytes;
  }

  u32(value: number): this {
    const at = this.advance(4);
    this.bytes.writeUInt32BE(value, at);
    return this;
  }

  /** A negative one is written as a signed integer. */
  u64(value: bigint | number): this {
    if (typeof value === "number") return this.u32(Math.floor(value / 2 ** 32) >>> 0).u32(value >>> 0);
    const at = this.advance(8);
    this.bytes.writeBigUInt64BE(BigInt.asUintN(64, value), at);
    return this;
  }

  bool(value: boolean): this {
    return this.u32(value ? 1 : 0);
  }

  fixed(data: Uint8Array): this {
    const isLarge = data.length > COPIED_MAX;
    if (isLarge) this.large.push({ at: this.at, data });
    const copied = isLarge ? 0 : data.length;
    this.largeBytes += data.length - copied;
    const at = this.advance(copied + padded(data.length) - data.length);
    if (!isLarge) this.bytes.set(data, at);
    return this.padFrom(at + copied);
  }

  opaque(data: Uint8Array): this {
    return this.u32(data.length).fixed(data);
  }

  string(text: string): this {
    const length = Buffer.byteLength(text);
    const at = this.u32(length).advance(padded(length));
    return this.padFrom(at + this.bytes.write(text, at));
  }

  patch(position: number, value: number): void {
    this.bytes.writeUInt32BE(value, position);
  }

  /** Drops what was written after `position`. */
  cut(position: number): void {
    this.at = position;
    this.large = this.large.filter(({ at }) => at <= position);
    this.largeBytes = this.large.reduce((sum, { data }) => sum + data.length, 0);
  }

  /** A copy of what was written after `position`. It must have no file data. */
  since(position: number): Buffer {
    const copy = Buffer.allocUnsafeSlow(this.at - position);
    this.bytes.copy(copy, 0, position, this.at);
    return copy;
  }

  /** The same as a string. */
  latin1Since(position: number): string {
    return this.bytes.toString("latin1", position, this.at);
  }

  pieces(): Uint8Array[] {
    if (this.large.length === 0) return [this.bytes.subarray(0, this.at)];
    const pieces: Uint8Array[] = [];
    let from = 0;
    for (const { at, data } of this.large) {
      pieces.push(this.bytes.subarray(from, at), data);
      from = at;
    }
    if (from < this.at) pieces.push(this.bytes.subarray(from, this.at));
    return pieces;
  }

  private padFrom(position: number): this {
    for (let at = position; at < this.at; at++) this.bytes[at] = 0;
    return this;
  }

  private advance(length: number): number {
    const { at, bytes } = this;
    this.at += length;
    if (this.at > bytes.length) bytes.copy((this.bytes = Buffer.allocUnsafe(2 * this.at)), 0, 0, at);
    return at;
  }
}
