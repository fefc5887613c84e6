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

/** A name in a directory. */
export interface Entry {
  readonly directoryId: string;
  readonly name: string;
}

const DIRECTORY = `${EFFECTS_DIRECTORY}/names`;
export const SEGMENT_BYTES = 1024 * 1024;
/** Of one node: some 200,000 names, or those of as many starts. */
export const KEPT_BYTES = 8 * SEGMENT_BYTES;
export const KEPT_SEGMENTS = 32;
/** An open file would keep the share from being unmounted. */
const IDLE_MS = 2_000;
const NEWLINE = 0x0a;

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
  private read = new Map<string, Buffer>();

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
    const start = `[${JSON.stringify(fileId)},`;
    for (const bytes of this.read.values())
      for (
        let at = bytes.lastIndexOf(start);
        at >= 0;
        at = at === 0 ? -1 : bytes.lastIndexOf(start, at - 1)
      ) {
        const entry = entryAt(bytes, at);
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
    const read = new Map<string, Buffer>();
    for (const { name, size } of await this.segments().catch(() => [])) {
      const known = this.read.get(name) ?? Buffer.alloc(0);
      const length = Math.min(size, 2 * SEGMENT_BYTES) - known.length;
      const more = length > 0 ? await this.readAt(name, known.length, length).catch(() => null) : null;
      // A record that is being written is read again.
      const whole = more?.subarray(0, more.lastIndexOf(NEWLINE) + 1);
      read.set(name, whole?.length ? Buffer.concat([known, whole]) : known);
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

/** Null: it is no record. */
function entryAt(bytes: Buffer, at: number): Entry | null {
  try {
    const [, directoryId, name] = JSON.parse(
      bytes.toString("utf8", at, bytes.indexOf(NEWLINE, at)),
    ) as unknown[];
    return typeof directoryId === "string" && typeof name === "string" ? { directoryId, name } : null;
  } catch {
    return null;
  }
}
