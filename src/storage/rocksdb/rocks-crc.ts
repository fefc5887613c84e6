/** Eight tables, so that eight bytes are taken at a time: the checksum of each byte with up to seven zeros behind it. */
const tables = new Int32Array(8 * 256);
const sumOf = (zeros: number, byte: number) => tables[zeros * 256 + byte] as number;
for (let byte = 0; byte < 256; byte++)
  for (let zeros = 0, sum = byte; zeros < 8; zeros++) {
    for (let bit = 0; bit < 8; bit++) sum = sum & 1 ? (sum >>> 1) ^ 0x82f63b78 : sum >>> 1;
    tables[zeros * 256 + byte] = sum;
  }

/** CRC-32C of `bytes[from..to)`, as RocksDB uses it in all its files; `node:zlib` has only the other polynomial. */
export function crc32c(bytes: Uint8Array, from: number, to: number): number {
  let sum = -1;
  let at = from;
  for (; at + 8 <= to; at += 8) {
    const four =
      sum ^
      ((bytes[at] as number) |
        ((bytes[at + 1] as number) << 8) |
        ((bytes[at + 2] as number) << 16) |
        ((bytes[at + 3] as number) << 24));
    sum =
      sumOf(7, four & 255) ^
      sumOf(6, (four >>> 8) & 255) ^
      sumOf(5, (four >>> 16) & 255) ^
      sumOf(4, four >>> 24) ^
      sumOf(3, bytes[at + 4] as number) ^
      sumOf(2, bytes[at + 5] as number) ^
      sumOf(1, bytes[at + 6] as number) ^
      sumOf(0, bytes[at + 7] as number);
  }
  for (; at < to; at++) sum = (sum >>> 8) ^ sumOf(0, (sum ^ (bytes[at] as number)) & 255);
  return ~sum >>> 0;
}

/** The checksum in the form in which it stands in files: turned and moved, so that a sum over sums is no special case. */
export function storedCrc(bytes: Uint8Array, from: number, to: number): number {
  const sum = crc32c(bytes, from, to);
  return (((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0;
}
