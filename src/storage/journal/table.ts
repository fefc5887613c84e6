import { join } from "node:path";
import { crc32 } from "node:zlib";
import { isDeleted } from "./entries.js";
import { Damage, type Files, readAll, writeAll } from "./files.js";
import type { MergedView } from "./merged-view.js";
import { type Run, RunWriter } from "./run.js";

/** After how many written bytes others get a turn. */
const TURN_BYTES = 128 * 1024;
/** A table is fsynced in steps of this size: the log's next write waits in the disk's queue behind whatever one fsync brings. */
export const SYNC_BYTES = 1024 * 1024;
/** Length and checksum of a block, length of its first key. */
const INDEX_HEADER_BYTES = 12;

/** A table file as the catalog names it: blocks of entries, and behind them the index of the blocks. */
export interface TableInfo {
  readonly name: string;
  readonly blockBytes: number;
  readonly indexBytes: number;
  readonly indexCrc: number;
}

/**
 * Writes what `view` shows into a new file and syncs it; yields now and then. With `last` nothing older lies below, so
 * deletions are left out. Leaves no file when it fails.
 */
export function* writeTable(
  files: Files,
  directory: string,
  name: string,
  view: MergedView,
  last: boolean,
): Generator<void, TableInfo> {
  const path = join(directory, name);
  const file = files.openSync(path, "w");
  let whole = false;
  try {
    const index: Buffer[] = [];
    const writer: RunWriter = new RunWriter((block) => {
      writeAll(files, file, block);
      const key = writer.firstKeys.at(-1) as Buffer;
      const entry = Buffer.alloc(INDEX_HEADER_BYTES + key.length);
      entry.writeUInt32BE(block.length, 0);
      entry.writeUInt32BE(crc32(block), 4);
      entry.writeUInt32BE(key.length, 8);
      key.copy(entry, INDEX_HEADER_BYTES);
      index.push(entry);
    });
    let synced = 0;
    for (let turn = TURN_BYTES; view.next(); ) {
      if (last && isDeleted(view.bytes, view.at)) continue;
      writer.add(view.bytes, view.at, view.end);
      if (writer.bytes < turn) continue;
      turn = writer.bytes + TURN_BYTES;
      if (writer.bytes - synced >= SYNC_BYTES) {
        files.fsyncSync(file);
        synced = writer.bytes;
      }
      yield;
    }
    writer.finish();
    const indexed = Buffer.concat(index);
    writeAll(files, file, indexed);
    files.fsyncSync(file);
    whole = true;
    return { name, blockBytes: writer.bytes, indexBytes: indexed.length, indexCrc: crc32(indexed) };
  } finally {
    files.closeSync(file);
    if (!whole) files.rmSync(path, { force: true });
  }
}

/** Where a block lies in its file. */
interface Block {
  readonly at: number;
  readonly length: number;
  readonly crc: number;
}

/** An opened table. It stays readable while it is in use, also when its file was removed. */
export class Table implements Run {
  readonly firstKeys: Buffer[] = [];
  readonly #blocks: Block[] = [];
  readonly #files: Files;
  readonly #directory: string;
  readonly #file: number;
  #holders = 1;

  constructor(
    files: Files,
    directory: string,
    readonly info: TableInfo,
  ) {
    this.#files = files;
    this.#directory = directory;
    try {
      this.#file = files.openSync(join(directory, info.name), "r");
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") throw this.#damaged("it is missing");
      throw error;
    }
    try {
      this.#readIndex();
    } catch (error) {
      files.closeSync(this.#file);
      throw error;
    }
  }

  get bytes(): number {
    return this.info.blockBytes;
  }

  block(index: number): Buffer {
    const { at, length, crc } = this.#blocks[index] as Block;
    return this.#read(at, length, crc);
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    if (--this.#holders === 0) this.#files.closeSync(this.#file);
  }

  #readIndex(): void {
    const { blockBytes, indexBytes, indexCrc } = this.info;
    const index = this.#read(blockBytes, indexBytes, indexCrc);
    for (let at = 0, start = 0; at < index.length; ) {
      const length = index.readUInt32BE(at);
      this.#blocks.push({ at: start, length, crc: index.readUInt32BE(at + 4) });
      const keyAt = at + INDEX_HEADER_BYTES;
      at = keyAt + index.readUInt32BE(at + 8);
      this.firstKeys.push(index.subarray(keyAt, at));
      start += length;
    }
  }

  #read(at: number, length: number, crc: number): Buffer {
    const bytes = readAll(this.#files, this.#file, at, length);
    if (bytes.length < length) throw this.#damaged("it is truncated");
    if (crc32(bytes) !== crc) throw this.#damaged(`a checksum does not match at ${at}`);
    return bytes;
  }

  #damaged(why: string): Error {
    return new Damage(this.#directory, `table ${this.info.name}: ${why}`);
  }
}
