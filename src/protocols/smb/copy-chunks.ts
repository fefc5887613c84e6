import { access } from "../../wire/access.js";
import { fromBigInt } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { changeData } from "./kept-time.js";
import { bytes, part, struct, u32, u64 } from "./layout.js";
import type { Open } from "./opens.js";
import type { Request } from "./request.js";
import { SmbError, Status, statusOf } from "./errors.js";

const FILE_ID = 16;
const keyAnswer = struct(32, { file: bytes(0, FILE_ID) });
const copyRequest = struct(32, { source: bytes(0, FILE_ID), count: u32(24) });
const CHUNK = 24;
const chunkLayout = struct(CHUNK, { from: u64(0), to: u64(8), length: u32(16) });
const copyAnswer = struct(12, { chunks: u32(0), partBytes: u32(4), bytes: u32(8) });

type Chunk = ReturnType<typeof chunkLayout.read>;

const CHUNKS_MAX = 256;
/** Of one request: more would hold up other calls for the same file. */
const BYTES_MAX = 16 * 1024 * 1024;

/** Names an open file as the source of copies. */
export function sourceKey(request: Request, file: Buffer): Buffer {
  return keyAnswer.write({ file: request.file(file).id });
}

/** Copies pieces of one file into another, or within it, without sending them to the client and back. */
export function copyInto(needed: number) {
  return async (request: Request, file: Buffer, input: Buffer, room: number): Promise<Buffer> => {
    const target = request.file(file);
    const { source: key, count } = copyRequest.read(input);
    if (room < 12) throw new SmbError(Status.INVALID_PARAMETER);
    const source = request.session.opens.get(key);
    if (source === undefined || source.pipe !== null) throw new SmbError(Status.OBJECT_NAME_NOT_FOUND);
    if (source.directory || target.directory) throw new SmbError(Status.INVALID_DEVICE_REQUEST);
    if ((source.access & access.readData) === 0 || (target.access & needed) !== needed)
      throw new SmbError(Status.ACCESS_DENIED);
    const list = count <= CHUNKS_MAX ? part(input, 32, count * CHUNK) : Buffer.alloc(0);
    const chunks = Array.from({ length: list.length / CHUNK }, (_, i) =>
      chunkLayout.read(list.subarray(i * CHUNK)),
    );
    const total = chunks.reduce((sum, { length }) => sum + length, 0);
    const fits = chunks.every(({ length }) => length > 0 && length <= limits.pieceBytesMax);
    if (count > CHUNKS_MAX || !fits || total > BYTES_MAX) {
      // Says what would do.
      request.status = Status.INVALID_PARAMETER;
      return copyAnswer.write({ chunks: CHUNKS_MAX, partBytes: limits.pieceBytesMax, bytes: BYTES_MAX });
    }
    const done = { chunks: 0, bytes: 0 };
    try {
      await changeData(request, target, async () => {
        for (const chunk of chunks) {
          await copyOne(request, source, target, chunk);
          done.chunks += 1;
          done.bytes += chunk.length;
        }
      });
    } catch (thrown) {
      // With how far it came.
      request.status = statusOf(thrown);
    }
    return copyAnswer.write(done);
  };
}

async function copyOne(
  request: Request,
  source: Open,
  target: Open,
  { from, to, length }: Chunk,
): Promise<void> {
  await request.connection.room.for(length, async () => {
    const { read } = await request.ask({ read: { handle: source.handle, offset: fromBigInt(from), length } });
    const data = read?.data ?? new Uint8Array(0);
    if (data.length < length) throw new SmbError(Status.INVALID_VIEW_SIZE);
    await request.ask({ write: { handle: target.handle, offset: fromBigInt(to), data } }, { waits: true });
  });
}
