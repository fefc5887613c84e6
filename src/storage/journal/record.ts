import { crc32 } from "node:zlib";
import type { WriteOp } from "../../runtime/api.js";
import { readU64, writeU64 } from "../bytes.js";
import { entryBytes, writeEntry } from "./entries.js";

/** What a disk writes whole or not at all. */
export const SECTOR = 512;
const MARK_BYTES = 2;
const CONTENT = SECTOR - MARK_BYTES;
/** Length of the body, number, checksum of the body, checksum of these three. */
const HEADER_BYTES = 20;

/** What a sector begins with: the first of a record, or a later one. No byte is zero, none is in both. */
const FIRST = [0xb1, 0xe5] as const;
const LATER = [0x4c, 0x9a] as const;

/**
 * The batches of one write as a record of the journal. It begins on a sector of its own, and every sector of it begins
 * with a mark. A segment consists of zeros before it is written to, so a write that a crash cut short has left sectors
 * without marks, and a record of which all sectors are there but whose checksum is wrong was damaged later. Without the
 * marks the two look alike, and damage to the last record would pass for a write that was never answered.
 */
export function frameRecord(number: number, ops: readonly WriteOp[]): Buffer {
  let bodyBytes = 0;
  for (const op of ops) bodyBytes += entryBytes(op);
  const total = HEADER_BYTES + bodyBytes;
  const sectors = Math.ceil(total / CONTENT);
  const bytes = Buffer.allocUnsafe(sectors * SECTOR);
  // Written in one piece behind the place of all marks first, then moved forward, sector by sector.
  const start = sectors * MARK_BYTES;
  let at = start + HEADER_BYTES;
  for (const op of ops) at = writeEntry(bytes, at, op);
  bytes.fill(0, at);
  bytes.writeUInt32BE(bodyBytes, start);
  writeU64(bytes, number, start + 4);
  bytes.writeUInt32BE(crc32(bytes.subarray(start + HEADER_BYTES, at)), start + 12);
  bytes.writeUInt32BE(crc32(bytes.subarray(start, start + 16)), start + 16);
  for (let sector = 0; sector < sectors; sector++) {
    const from = start + sector * CONTENT;
    const to = sector * SECTOR;
    bytes.copyWithin(to + MARK_BYTES, from, from + CONTENT);
    const mark = sector === 0 ? FIRST : LATER;
    bytes[to] = mark[0];
    bytes[to + 1] = mark[1];
  }
  return bytes;
}

/** A record that was read: its number, and the entries of its batches. */
export interface JournalRecord {
  readonly number: number;
  readonly body: Buffer;
  /** Where it begins in the bytes that were read. */
  readonly at: number;
}

/** The records at the beginning of some bytes, and whether what follows them was damaged. */
export interface ScannedRecords {
  readonly records: readonly JournalRecord[];
  /** Where the first byte lies that belongs to no whole record. */
  readonly end: number;
  readonly damaged: boolean;
}

/** Reads records up to the first place where there is no whole one. */
export function scanRecords(bytes: Buffer): ScannedRecords {
  const records: JournalRecord[] = [];
  let end = 0;
  for (;;) {
    const header = headerAt(bytes, end);
    if (header === null || header.end > bytes.length) break;
    const body = bodyOf(bytes, end, header);
    if (crc32(body) !== header.crc) break;
    const before = records.at(-1);
    if (before !== undefined && header.number !== before.number + 1) return { records, end, damaged: true };
    records.push({ number: header.number, body, at: end });
    end = header.end;
  }
  return { records, end, damaged: !isUnfinished(bytes, end) };
}

/** The number of the record that begins with these bytes; null when none does. */
export function recordNumber(bytes: Buffer): number | null {
  return headerAt(bytes, 0)?.number ?? null;
}

interface Header {
  readonly number: number;
  readonly crc: number;
  readonly bodyBytes: number;
  /** Where its last sector ends. */
  readonly end: number;
}

function headerAt(bytes: Buffer, at: number): Header | null {
  if (at + SECTOR > bytes.length || !hasMark(bytes, at, FIRST)) return null;
  const start = at + MARK_BYTES;
  if (crc32(bytes.subarray(start, start + 16)) !== bytes.readUInt32BE(start + 16)) return null;
  const bodyBytes = bytes.readUInt32BE(start);
  return {
    number: readU64(bytes, start + 4),
    crc: bytes.readUInt32BE(start + 12),
    bodyBytes,
    end: at + Math.ceil((HEADER_BYTES + bodyBytes) / CONTENT) * SECTOR,
  };
}

function bodyOf(bytes: Buffer, at: number, header: Header): Buffer {
  const body = Buffer.allocUnsafe(header.bodyBytes);
  let skip = MARK_BYTES + HEADER_BYTES;
  for (let done = 0, sector = at; done < body.length; sector += SECTOR) {
    done += bytes.copy(
      body,
      done,
      sector + skip,
      Math.min(sector + SECTOR, sector + skip + body.length - done),
    );
    skip = MARK_BYTES;
  }
  return body;
}

/** One of the two bytes is enough: with a flipped bit in the other the sector was written all the same. */
function hasMark(bytes: Buffer, at: number, mark: readonly [number, number]): boolean {
  return bytes[at] === mark[0] || bytes[at + 1] === mark[1];
}

/**
 * Whether nothing lies at `end` and behind it, or what a write leaves that was cut short: a sector of it is missing, and
 * no record begins later, because every record is on the disk before the next one is written.
 */
function isUnfinished(bytes: Buffer, end: number): boolean {
  if (end >= bytes.length) return true;
  for (let at = end + SECTOR; at < bytes.length; at += SECTOR) if (hasMark(bytes, at, FIRST)) return false;
  if (!hasMark(bytes, end, FIRST)) return !hasMark(bytes, end, LATER);
  const header = headerAt(bytes, end);
  // A segment has its whole length on the disk before its first record: no crash ends a file inside one.
  if (header === null || header.end > bytes.length) return false;
  for (let at = end + SECTOR; at < header.end; at += SECTOR) if (!hasMark(bytes, at, LATER)) return true;
  return false;
}
