import { createHash, type Hash } from "node:crypto";
import { createReadStream } from "node:fs";
import { type FileHandle, open, rename, rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { buffer } from "node:stream/consumers";
import { createStateMachine, type StateMachine } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/**
 * The format of a snapshot file: a first line, then the pieces from the Admin service, each after its length (32 bits,
 * big-endian), then the SHA-256 of all that.
 */
const FIRST_LINE = Buffer.from("holdfast snapshot 1\n");
const DIGEST_BYTES = 32;
const LENGTH_BYTES = 4;
/** Flushed in such portions, so that the fsync of a node on the same disk never waits for the whole file. */
const FLUSHED_BYTES = 4 << 20;

/** Writes a snapshot file, under a temporary name until it is complete. */
export class SnapshotFileWriter {
  private readonly hash: Hash = createHash("sha256");
  private bytes = 0;
  private unflushed = 0;

  private constructor(
    private readonly file: string,
    private readonly handle: FileHandle,
  ) {}

  /** It holds clients' secrets, so only its owner may read it. */
  static async create(file: string): Promise<SnapshotFileWriter> {
    const handle = await open(partOf(file), "w", 0o600);
    const writer = new SnapshotFileWriter(file, handle);
    await writer.put(FIRST_LINE);
    return writer;
  }

  async write(piece: v1.ISnapshotPiece): Promise<void> {
    const body = v1.SnapshotPiece.encode(piece).finish();
    const length = Buffer.alloc(LENGTH_BYTES);
    length.writeUInt32BE(body.length);
    await this.put(Buffer.concat([length, body]));
  }

  /** Renames it into place; returns its size. */
  async finish(): Promise<number> {
    await this.put(this.hash.copy().digest());
    await this.handle.sync();
    await this.handle.close();
    await rename(partOf(this.file), this.file);
    const directory = await open(dirname(this.file), "r");
    await directory.sync();
    await directory.close();
    return this.bytes;
  }

  async abandon(): Promise<void> {
    await this.handle.close();
    await rm(partOf(this.file), { force: true });
  }

  private async put(bytes: Buffer): Promise<void> {
    this.hash.update(bytes);
    this.bytes += bytes.length;
    await this.handle.writeFile(bytes);
    this.unflushed += bytes.length;
    if (this.unflushed < FLUSHED_BYTES) return;
    this.unflushed = 0;
    await this.handle.datasync();
  }
}

const partOf = (file: string): string => `${file}.part`;

/** A snapshot whose checksum matches. */
export interface SnapshotFile {
  readonly file: string;
  readonly bytes: number;
  /** Of its content, in hexadecimal. */
  readonly digest: string;
  readonly head: v1.ISnapshotHead;
}

/** Reads the whole file once. Throws if it is not a snapshot, or is corrupt. */
export async function openSnapshot(file: string): Promise<SnapshotFile> {
  const { size, first } = await looksLike(file);
  if (!first.equals(FIRST_LINE))
    throw invalid(file, "is not a Holdfast snapshot", "holdfast snapshot save creates one");
  const end = size - DIGEST_BYTES;
  const hash = createHash("sha256");
  if (end > 0) for await (const part of createReadStream(file, { end: end - 1 })) hash.update(part as Buffer);
  const written = end > 0 ? await buffer(createReadStream(file, { start: end })) : NONE;
  const digest = hash.digest();
  if (!digest.equals(written))
    throw invalid(
      file,
      "is corrupt or truncated: its checksum does not match",
      "use another copy of it, or an older snapshot",
    );
  for await (const { head } of piecesOf(file, end)) {
    if (!head) break;
    return { file, bytes: size, digest: digest.toString("hex"), head };
  }
  throw invalid(file, "has no valid header", "use another snapshot");
}

/** The pieces that hold records. */
export async function* recordsOf({ file, bytes }: SnapshotFile): AsyncGenerator<v1.SnapshotPiece> {
  for await (const piece of piecesOf(file, bytes - DIGEST_BYTES)) if (!piece.head) yield piece;
}

/** The state in it, loaded as a node would. */
export async function loadSnapshot(snapshot: SnapshotFile): Promise<StateMachine> {
  const machine = createStateMachine();
  for await (const { records } of recordsOf(snapshot))
    machine.load(records.map(({ key, value }) => ({ key: key ?? NONE, value: value ?? NONE })));
  machine.finishLoad();
  return machine;
}

const NONE = new Uint8Array(0);

async function looksLike(file: string): Promise<{ readonly size: number; readonly first: Buffer }> {
  try {
    const { size } = await stat(file);
    return { size, first: await buffer(createReadStream(file, { end: FIRST_LINE.length - 1 })) };
  } catch (error) {
    throw invalid(file, `cannot be read: ${(error as Error).message}`, "correct the path");
  }
}

async function* piecesOf(file: string, end: number): AsyncGenerator<v1.SnapshotPiece> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const part of createReadStream(file, {
    start: FIRST_LINE.length,
    end: end - 1,
    highWaterMark: 1 << 20,
  })) {
    rest = rest.length === 0 ? (part as Buffer) : Buffer.concat([rest, part as Buffer]);
    for (;;) {
      const length = rest.length < LENGTH_BYTES ? Infinity : rest.readUInt32BE();
      if (Number.isFinite(length) && length > limits.messageBytesMax)
        throw invalid(file, "holds a chunk that is too large", "use another snapshot");
      if (rest.length < LENGTH_BYTES + length) break;
      yield v1.SnapshotPiece.decode(rest.subarray(LENGTH_BYTES, LENGTH_BYTES + length));
      rest = rest.subarray(LENGTH_BYTES + length);
    }
  }
}

function invalid(file: string, what: string, next: string): HoldfastError {
  return new HoldfastError(ErrorCode.INVALID_ARGUMENT, `${file} ${what}`, { next });
}
