import { limits } from "../../wire/limits.js";
import { type Facts, factsOf } from "./facts.js";
import { HEADER } from "./header.js";
import { body, bytes, gap, part, struct, u16, u32, u64, u8, utf16 } from "./layout.js";
import { decodeName, wireName } from "./names.js";
import type { Cursor, Open } from "./opens.js";
import { isPattern, matcher, PATTERN_LENGTH_MAX } from "./patterns.js";
import type { Body, Request } from "./request.js";
import { listedName, resolveChild, statPath } from "./resolve-path.js";
import { SmbError, Status } from "./errors.js";

const listRequest = body(33, {
  class: u8(2),
  flags: u8(3),
  file: bytes(8, 16),
  patternOffset: u16(24),
  patternLength: u16(26),
  room: u32(28),
});
export const dataAnswer = body(9, { dataOffset: u16(2), dataLength: u32(4) });
export const DATA_AT = HEADER + 8;

const Flag = { RESTART: 1, SINGLE: 2, REOPEN: 0x10 } as const;

/** Where the name begins, and where the file's number stands, by class. */
const CLASSES = new Map<number, { readonly nameAt: number; readonly numberAt: number | null }>([
  [1, { nameAt: 64, numberAt: null }],
  [2, { nameAt: 68, numberAt: null }],
  [3, { nameAt: 94, numberAt: null }],
  [37, { nameAt: 104, numberAt: 96 }],
  [38, { nameAt: 80, numberAt: 72 }],
  [60, { nameAt: 88, numberAt: 72 }],
]);
/** Names alone. */
const NAMES = 12;
const namesEntry = struct(12, { nameLength: u32(8) });
const entryLayout = struct(64, {
  created: u64(8),
  accessed: u64(16),
  written: u64(24),
  changed: u64(32),
  size: u64(40),
  allocated: u64(48),
  attributes: u32(56),
  nameLength: u32(60),
});

/** About what an entry takes, to ask for as many as may fit. */
const ENTRY_BYTES = 128;

/** Lists a directory from where the last request ended (MS-SMB2 3.3.5.18). */
export function queryDirectory(request: Request): Promise<Body> {
  const asked = listRequest.read(request.body);
  request.pays(asked.room);
  const open = request.file(asked.file);
  if (!open.directory) throw new SmbError(Status.INVALID_PARAMETER);
  if (asked.class !== NAMES && !CLASSES.has(asked.class)) throw new SmbError(Status.INVALID_INFO_CLASS);
  const pattern = part(request.message, asked.patternOffset, asked.patternLength).toString("utf16le");
  if (pattern.length > PATTERN_LENGTH_MAX) throw new SmbError(Status.OBJECT_NAME_INVALID);
  const answer = open.listed.then(() => {
    const cursor = cursorOf(open, pattern, asked.flags);
    const room = Math.min(asked.room, limits.chunkBytesMax);
    const page = new Page(asked.class, room, (asked.flags & Flag.SINGLE) !== 0);
    return request.connection.room.for(room, () => list(request, open, cursor, page));
  });
  open.listed = answer.catch(() => {});
  return answer;
}

async function list(request: Request, open: Open, cursor: Cursor, page: Page): Promise<Body> {
  await fill(request, open, cursor, page);
  if (page.isEmpty) {
    if (page.isFull) throw new SmbError(Status.INFO_LENGTH_MISMATCH);
    throw new SmbError(cursor.begun ? Status.NO_MORE_FILES : Status.NO_SUCH_FILE);
  }
  cursor.begun = true;
  const data = page.finish();
  return [dataAnswer.write({ dataOffset: DATA_AT, dataLength: data.length }), data];
}

function cursorOf(open: Open, pattern: string, flags: number): Cursor {
  const again = (flags & (Flag.RESTART | Flag.REOPEN)) !== 0;
  if (open.cursor !== null && !again) return open.cursor;
  // The position is lost with the connection, and so is the pattern: starting again would return other names, and some twice.
  if (open.isReconnected && !again && pattern === "") throw new SmbError(Status.INVALID_PARAMETER);
  // A restart alone goes on with the old pattern where it names none.
  const kept = pattern === "" && open.cursor !== null ? open.cursor.pattern : pattern || "*";
  open.cursor = { pattern: kept, after: "", dots: 0, begun: false, ended: false };
  return open.cursor;
}

/** Puts entries on the page until it is full or the folder ends. */
async function fill(request: Request, open: Open, cursor: Cursor, page: Page): Promise<void> {
  const { pattern } = cursor;
  if (cursor.ended) return;
  if (!isPattern(pattern)) {
    cursor.ended = true;
    return addNamed(request, open, pattern, page);
  }
  const matches = matcher(pattern);
  if (cursor.dots < DOTS.length) {
    const { stat } = await request.ask({ stat: { handle: open.handle } });
    for (; cursor.dots < DOTS.length; cursor.dots++) {
      const name = DOTS[cursor.dots] ?? "";
      if (matches(name) && !page.add(name, factsOf(stat?.info))) return;
    }
  }
  let directory: string | undefined;
  while (!page.isFull) {
    const limit = Math.min(limits.pageMax, Math.ceil(page.left / ENTRY_BYTES));
    const { list } = await request.ask({ list: { handle: open.handle, after: cursor.after, limit } });
    for (const entry of list?.entries ?? []) {
      const name = entry.name ?? "";
      let listed = wireName(name);
      if (decodeName(listed) !== name) {
        directory ??= (await request.ask({ stat: { handle: open.handle } })).stat?.info?.path ?? "";
        listed = await listedName(request, directory, name);
      }
      if (matches(listed) && !page.add(listed, factsOf(entry))) return;
      cursor.after = name;
    }
    // Names of files that went meanwhile have no entry.
    cursor.after = list?.after || cursor.after;
    if (!list?.more) {
      cursor.ended = true;
      return;
    }
  }
}

const DOTS = [".", ".."];

/** A pattern without special characters is a name: the folder need not be read for it. */
async function addNamed(request: Request, open: Open, name: string, page: Page): Promise<void> {
  const { stat } = await request.ask({ stat: { handle: open.handle } });
  if (DOTS.includes(name)) return void page.add(name, factsOf(stat?.info));
  if (/[\\/]/.test(name)) return;
  const directory = stat?.info?.path ?? "";
  const info = await statPath(request, await resolveChild(request, directory, name));
  if (info !== null) page.add(await listedName(request, directory, info.name ?? name), factsOf(info));
}

/** Entries of a folder, as many as the client has room for. */
class Page {
  private readonly entries: Buffer[] = [];
  private used = 0;
  /** Another entry did not fit, or is not wanted. */
  isFull = false;

  constructor(
    private readonly infoClass: number,
    private readonly room: number,
    private readonly single: boolean,
  ) {}

  get isEmpty(): boolean {
    return this.entries.length === 0;
  }

  get left(): number {
    return this.single ? 1 : Math.max(1, this.room - this.used);
  }

  /** False when it has no place any more. */
  add(name: string, facts: Facts): boolean {
    const entry = entryOf(this.infoClass, name, facts);
    if (this.isFull || this.used + entry.length > this.room) {
      this.isFull = true;
      return false;
    }
    this.entries.push(entry);
    this.used += entry.length + gap(entry.length);
    this.isFull = this.single;
    return true;
  }

  /** The entries in a chain, each at a multiple of eight. */
  finish(): Buffer {
    const last = this.entries.length - 1;
    const pieces = this.entries.flatMap((entry, i) => {
      if (i === last) return [entry];
      const fill = gap(entry.length);
      entry.writeUInt32LE(entry.length + fill, 0);
      return fill === 0 ? [entry] : [entry, Buffer.alloc(fill)];
    });
    return Buffer.concat(pieces);
  }
}

function entryOf(infoClass: number, text: string, facts: Facts): Buffer {
  const name = utf16(text);
  const place = CLASSES.get(infoClass);
  if (place === undefined) return Buffer.concat([namesEntry.write({ nameLength: name.length }), name]);
  const { created, written, size, allocated, attributes, number } = facts;
  const entry = entryLayout.write(
    {
      created,
      accessed: written,
      written,
      changed: written,
      size,
      allocated,
      attributes,
      nameLength: name.length,
    },
    place.nameAt - 64 + name.length,
  );
  if (place.numberAt !== null) entry.writeBigUInt64LE(number, place.numberAt);
  name.copy(entry, place.nameAt);
  return entry;
}
