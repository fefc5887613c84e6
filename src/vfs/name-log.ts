/**
 * The names under which clients that know files by id were shown them, so that another node finds a closed file. Each node appends
 * to segments of its own in `.holdfast/names`. A record is a line of JSON: file id, id of the directory, name. It is only a hint.
 */
import type { Runtime, Timer } from "../runtime/api.js";
import { SharedRuns } from "../runtime/shared-runs.js";
import { ErrorCode } from "../wire/errors.js";
import type { Vfs, VfsFile } from "./api.js";
import { ensureEffectsDirectory, removeIfThere, unless } from "./names.js";
import { EFFECTS_DIRECTORY } from "./paths.js";

/** A name in a directory. In a snapshot, it is a path from the share's root. */
export interface Entry {
  readonly directoryId: string;
  readonly name: string;
}

const DIRECTORY = `${EFFECTS_DIRECTORY}/names`;
export const SEGMENT_BYTES = 1024 * 1024;
/** Of one node: at least 200,000 names of 20 bytes, with the longest file ids. */
export const KEPT_BYTES = 18 * SEGMENT_BYTES;
/** Each start of the node begins one. */
export const KEPT_SEGMENTS = 32;
/** Of one file, in one search. A client adds one with each rename. */
export const RECORDS_SEARCHED_MAX = 256;
/** An open file would keep the share from being unmounted. */
const IDLE_MS = 2_000;
const NEWLINE = 0x0a;
const COMMA = 0x2c;

/** The segment that this process appends to. */
interface Segment {
  readonly path: string;
  bytes: number;
  file: VfsFile | null;
}

export class NameLog {
  private readonly runs = new SharedRuns();
  private unwritten: string[] = [];
  private segment: Segment | null = null;
  private idle: Timer | null = null;
  /** By name, the newest first. They are read at the first search, and from then on only where they grow. */
  private read = new Map<string, Records>();

  constructor(
    private readonly vfs: () => Vfs,
    private readonly node: string,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "log">,
  ) {}

  /** Resolves when the record is on stable storage, or cannot be: a share that is full or read-only is still served. */
  append(fileId: string, { directoryId, name }: Entry): Promise<void> {
    this.unwritten.push(`${JSON.stringify([fileId, directoryId, name])}\n`);
    return this.runs.run("write", () => this.write());
  }

  /** The names of a file that any node has recorded, the newest first. */
  async *entriesOf(fileId: string): AsyncGenerator<Entry> {
    await this.runs.run("read", () => this.catchUp());
    const start = Buffer.from(`[${JSON.stringify(fileId)},`);
    let left = RECORDS_SEARCHED_MAX;
    for (const records of this.read.values())
      for (const line of records.mayBeginWith(start)) {
        if (left-- === 0) return;
        const entry = entryOf(line, fileId);
        if (entry !== null) yield entry;
      }
  }

  private async write(): Promise<void> {
    // The entries of a listing come one by one.
    await Promise.resolve();
    const data = Buffer.from(this.unwritten.splice(0).join(""));
    if (data.length === 0) return;
    this.idle?.cancel();
    try {
      if (this.segment === null || this.segment.bytes >= SEGMENT_BYTES) await this.beginSegment();
      const segment = this.segment as Segment;
      const file = (segment.file ??= await this.vfs().open(segment.path, { write: true }));
      await file.write(segment.bytes, data);
      segment.bytes += data.length;
      await file.sync();
    } catch (error) {
      this.runtime.log.debug({ error: (error as Error).message }, "names of files were not recorded");
      this.close();
      this.segment = null;
    }
    this.idle = this.runtime.scheduler.after(IDLE_MS, () => this.close());
  }

  private close(): void {
    if (this.segment === null) return;
    this.segment.file?.close().catch(() => {});
    this.segment.file = null;
  }

  private async beginSegment(): Promise<void> {
    this.close();
    const vfs = this.vfs();
    await ensureEffectsDirectory(vfs);
    if (await unless(ErrorCode.OBJECT_NAME_COLLISION, vfs.makeDirectory(DIRECTORY, 0o700)))
      await vfs.syncDirectory(EFFECTS_DIRECTORY);
    const own = (await this.segments()).filter(({ name }) => name.endsWith(`@${this.node}`));
    let bytes = SEGMENT_BYTES;
    for (const [i, { name, size }] of own.entries())
      if ((bytes += size) > KEPT_BYTES || i + 1 >= KEPT_SEGMENTS)
        await removeIfThere(vfs, `${DIRECTORY}/${name}`);
    // The clock only orders the segments of different nodes, to try likely names first.
    const number = Math.max(Math.floor(this.runtime.clock.wallMs()), (parseInt(own[0]?.name ?? "") || 0) + 1);
    const path = `${DIRECTORY}/${String(number).padStart(15, "0")}@${this.node}`;
    this.segment = { path, bytes: 0, file: await vfs.create(path) };
    await vfs.syncDirectory(DIRECTORY);
  }

  /** The newest first. */
  private async segments(): Promise<{ readonly name: string; readonly size: number }[]> {
    const names: string[] = [];
    for await (const part of this.vfs().names(DIRECTORY)) names.push(...part);
    const stats = await this.vfs().statAll(DIRECTORY, names.sort().reverse());
    return names.map((name, i) => ({ name, size: stats[i]?.size ?? 0 }));
  }

  private async catchUp(): Promise<void> {
    const read = new Map<string, Records>();
    for (const { name, size } of await this.segments().catch(() => [])) {
      const known = this.read.get(name) ?? new Records();
      const length = Math.min(size, 2 * SEGMENT_BYTES) - known.length;
      // Each read gives the event loop a turn, so one turn indexes one segment at most.
      const more = length > 0 ? await this.readAt(name, known.length, length).catch(() => null) : null;
      if (more !== null) known.add(more);
      read.set(name, known);
    }
    this.read = read;
  }

  private async readAt(name: string, offset: number, length: number): Promise<Uint8Array> {
    const file = await this.vfs().open(`${DIRECTORY}/${name}`, { write: false });
    try {
      return await file.read(offset, length);
    } finally {
      await file.close();
    }
  }
}

/** What has been read of a segment, with an index by file id: any client can ask for ids that do not exist. */
class Records {
  private bytes = Buffer.alloc(0);
  /** By a hash of the file id: the number of its newest record. */
  private readonly newest = new Map<number, number>();
  /** By the number of a record: its offset, and the record before it with the same hash. */
  private readonly offsets: number[] = [];
  private readonly previous: number[] = [];

  get length(): number {
    return this.bytes.length;
  }

  /** A record that is being written is left out, and read again. */
  add(more: Uint8Array): void {
    const from = this.length;
    const bytes = (this.bytes = Buffer.concat([this.bytes, more.subarray(0, more.lastIndexOf(NEWLINE) + 1)]));
    for (let at = from; at < bytes.length; at = bytes.indexOf(NEWLINE, at) + 1) {
      const hash = hashOfId(bytes, at);
      this.previous.push(this.newest.get(hash) ?? -1);
      this.newest.set(hash, this.offsets.push(at) - 1);
    }
  }

  /** The newest first. */
  *mayBeginWith(start: Buffer): Generator<string> {
    for (let i = this.newest.get(hashOfId(start, 0)) ?? -1; i >= 0; i = this.previous[i] ?? -1) {
      const at = this.offsets[i];
      yield this.bytes.toString("utf8", at, this.bytes.indexOf(NEWLINE, at));
    }
  }
}

/** Of a record up to its first comma. It has 30 bits, which V8 keeps without an allocation. */
function hashOfId(bytes: Buffer, from: number): number {
  let hash = 0;
  for (let at = from; at < bytes.length && bytes[at] !== COMMA && bytes[at] !== NEWLINE; at++)
    hash = (Math.imul(hash, 131) + (bytes[at] ?? 0)) & 0x3fff_ffff;
  return hash;
}

/** Null: it is no record of this file. */
function entryOf(line: string, fileId: string): Entry | null {
  try {
    const [id, directoryId, name] = JSON.parse(line) as unknown[];
    const isRecord = id === fileId && typeof directoryId === "string" && typeof name === "string";
    return isRecord ? { directoryId, name } : null;
  } catch {
    return null;
  }
}
