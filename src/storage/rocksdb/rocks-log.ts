import { storedCrc } from "./rocks-crc.js";

/*
 * RocksDB's log files, the write-ahead log and the manifest alike: blocks of 32 KB with pieces in them, each a checksum
 * (4 bytes), a length (2), a type (1) and its part of a record. No piece crosses a block; less than a header is left empty.
 */
const BLOCK_BYTES = 32 * 1024;
const HEADER_BYTES = 7;
const WHOLE = 1;
const FIRST = 2;
const LAST = 4;
/** The least that a disk writes at once. */
const SECTOR_BYTES = 512;

interface Piece {
  readonly type: number;
  readonly end: number;
}

/** A record of a log, put together from its pieces. */
export interface LogRecord {
  readonly start: number;
  readonly end: number;
  readonly payload: Buffer;
}

/** The piece at `at` when its checksum is right. */
function pieceAt(log: Buffer, at: number): Piece | null {
  if (at + HEADER_BYTES > log.length) return null;
  const type = log[at + 6] as number;
  if (type < WHOLE || type > LAST) return null;
  const end = at + HEADER_BYTES + log.readUInt16LE(at + 4);
  if (end > log.length || end > blockAfter(at)) return null;
  return storedCrc(log, at + 6, end) === log.readUInt32LE(at) ? { type, end } : null;
}

function blockAfter(at: number): number {
  return at - (at % BLOCK_BYTES) + BLOCK_BYTES;
}

/** Where the next piece begins when the one before ended at `at`. */
function nextPiece(at: number): number {
  return blockAfter(at) - at < HEADER_BYTES ? blockAfter(at) : at;
}

/** The record that begins at `at`, or the place of its first piece that is not there or not what was written. */
export function recordAt(log: Buffer, at: number): LogRecord | number {
  const parts: Buffer[] = [];
  for (let from = nextPiece(at); ; ) {
    const piece = pieceAt(log, from);
    const begins = piece?.type === WHOLE || piece?.type === FIRST;
    if (piece === null || begins !== (parts.length === 0)) return from;
    parts.push(log.subarray(from + HEADER_BYTES, piece.end));
    if (piece.type === WHOLE || piece.type === LAST) {
      const payload = parts.length === 1 ? (parts[0] as Buffer) : Buffer.concat(parts);
      return { start: at, end: piece.end, payload };
    }
    from = nextPiece(piece.end);
  }
}

/** The first whole record from `at` on, wherever it begins: what is broken before it may tell a wrong length. */
export function findRecord(log: Buffer, at: number): LogRecord | null {
  while (at + HEADER_BYTES <= log.length) {
    const piece = pieceAt(log, at);
    if (piece?.type === WHOLE || piece?.type === FIRST) {
      const record = recordAt(log, at);
      if (typeof record !== "number") return record;
    }
    at = piece?.end ?? at + 1;
  }
  return null;
}

/** Where the zeros begin that earlier programs put behind the log; the last record may end in zeros of its own, and behind this. */
export function contentEnd(log: Buffer): number {
  let end = log.length;
  while (end > 0 && log[end - 1] === 0) end--;
  return end;
}

/**
 * Whether a crash or a full disk may have left the broken piece at `at` of the record at `start`, with nothing good before `next`, or
 * at all when that is null. What a crash keeps from the disk reads as zeros, or the file ends there; a piece without such a gap was
 * written whole and changed later.
 */
export function isTorn(log: Buffer, start: number, at: number, next: number | null): boolean {
  const to = next ?? contentEnd(log);
  const header = log.subarray(at, at + HEADER_BYTES);
  if (next === null && (at + HEADER_BYTES > to || at + HEADER_BYTES + header.readUInt16LE(4) > to))
    return true;
  if (log.includes(header, at + 1) || wasBegunAgain(log, start, at)) return true;
  for (let from = at; from < to; ) {
    const sectorEnd = Math.min(to, from - (from % SECTOR_BYTES) + SECTOR_BYTES);
    if (log.subarray(from, sectorEnd).every((byte) => byte === 0)) return true;
    from = sectorEnd;
  }
  return false;
}

/**
 * After a write has failed for want of space, RocksDB appends its whole buffer again behind the part that was written, and cuts the
 * file to the length that it should have. The buffer begins with the record, or in a long one behind the header of a piece.
 */
function wasBegunAgain(log: Buffer, start: number, broken: number): boolean {
  const buffers = [start];
  for (let piece = nextPiece(start); piece <= broken; piece = blockAfter(piece))
    buffers.push(piece + HEADER_BYTES);
  const end = contentEnd(log);
  const repeatsAt = (cut: number, buffer: number) => {
    const again = log.subarray(cut, Math.min(end, 2 * cut - buffer));
    return again.length > 0 && again.equals(log.subarray(buffer, buffer + again.length));
  };
  for (
    let cut = Math.ceil(broken / SECTOR_BYTES) * SECTOR_BYTES;
    cut < blockAfter(broken);
    cut += SECTOR_BYTES
  )
    if (buffers.some((buffer) => repeatsAt(cut, buffer))) return true;
  return false;
}
