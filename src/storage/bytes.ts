/** Small helpers for bytes that several files of the storage share. */

/** Writes a safe integer as 8 bytes, big-endian, so that keys order like numbers. */
export function writeU64(target: Buffer, value: number, offset: number): void {
  target.writeUInt32BE(Math.floor(value / 2 ** 32), offset);
  target.writeUInt32BE(value >>> 0, offset + 4);
}

/** Reads what `writeU64` wrote. Values above 2^53-1 come back unsafe; the caller checks. */
export function readU64(source: Buffer, offset: number): number {
  return source.readUInt32BE(offset) * 2 ** 32 + source.readUInt32BE(offset + 4);
}
