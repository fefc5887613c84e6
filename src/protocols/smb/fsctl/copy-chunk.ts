import { fromBigInt } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import type { Open } from "../model.js";
import type { Request } from "../request.js";
import { aclModeOf } from "../security.js";
import { FILE_READ_DATA } from "../wire/create.js";
import { SmbError, statusOf } from "../wire/errors.js";
import {
  SRV_COPYCHUNK,
  SRV_COPYCHUNK_COPY,
  SRV_COPYCHUNK_RESPONSE,
  SRV_REQUEST_RESUME_KEY,
} from "../wire/fsctl.js";
import type { ValuesOf } from "../wire/layout.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_PARAMETER,
  STATUS_INVALID_VIEW_SIZE,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../wire/status.js";

/** ServerSideCopyMaxNumberofChunks */
const CHUNKS_MAX = 256;
/** ServerSideCopyMaxDataSize. More would delay other requests for the same file. */
const BYTES_MAX = 16 * 1024 * 1024;

/** MS-SMB2 3.3.5.15.5 */
export function requestResumeKey(request: Request, fileId: Buffer): Buffer {
  return SRV_REQUEST_RESUME_KEY.write({ ResumeKey: request.file(fileId).id });
}

/** Server-side copy (MS-SMB2 3.3.5.15.6). */
export function copyChunk(targetAccess: number) {
  return async (request: Request, fileId: Buffer, input: Buffer, maxOutput: number): Promise<Buffer> => {
    const target = request.file(fileId);
    const { SourceKey, ChunkCount } = SRV_COPYCHUNK_COPY.read(input);
    if (maxOutput < SRV_COPYCHUNK_RESPONSE.length) throw new SmbError(STATUS_INVALID_PARAMETER);
    const source = request.session.opens.get(SourceKey);
    if (source === undefined || source.pipe !== null) throw new SmbError(STATUS_OBJECT_NAME_NOT_FOUND);
    if (source.directory || target.directory) throw new SmbError(STATUS_INVALID_DEVICE_REQUEST);
    if (
      (source.grantedAccess & FILE_READ_DATA) === 0 ||
      (target.grantedAccess & targetAccess) !== targetAccess
    )
      throw new SmbError(STATUS_ACCESS_DENIED);
    const chunks =
      ChunkCount <= CHUNKS_MAX ? SRV_COPYCHUNK.readArray(input, SRV_COPYCHUNK_COPY.length, ChunkCount) : [];
    const total = chunks.reduce((sum, { Length }) => sum + Length, 0);
    const fits = chunks.every(({ Length }) => Length > 0 && Length <= limits.pieceBytesMax);
    if (ChunkCount > CHUNKS_MAX || !fits || total > BYTES_MAX) {
      // With this status the response holds the server's limits.
      request.status = STATUS_INVALID_PARAMETER;
      return SRV_COPYCHUNK_RESPONSE.write({
        ChunksWritten: CHUNKS_MAX,
        ChunkBytesWritten: limits.pieceBytesMax,
        TotalBytesWritten: BYTES_MAX,
      });
    }
    if (aclModeOf(request) === "modes")
      await request.call({ setInfo: { handle: target.handle, copyOf: source.handle } }, { once: true });
    const progress = { ChunksWritten: 0, TotalBytesWritten: 0 };
    try {
      await request.changeData(target, async () => {
        for (const chunk of chunks) {
          await copyOne(request, source, target, chunk);
          progress.ChunksWritten += 1;
          progress.TotalBytesWritten += chunk.Length;
        }
      });
    } catch (thrown) {
      request.status = statusOf(thrown);
    }
    return SRV_COPYCHUNK_RESPONSE.write(progress);
  };
}

async function copyOne(
  request: Request,
  source: Open,
  target: Open,
  { SourceOffset, TargetOffset, Length }: ValuesOf<typeof SRV_COPYCHUNK>,
): Promise<void> {
  await request.connection.backpressure.reserve(Length, async () => {
    const { read } = await request.call({
      read: { handle: source.handle, offset: fromBigInt(SourceOffset), length: Length },
    });
    const data = read?.data ?? new Uint8Array(0);
    if (data.length < Length) throw new SmbError(STATUS_INVALID_VIEW_SIZE);
    await request.call(
      { write: { handle: target.handle, offset: fromBigInt(TargetOffset), data } },
      { waits: true },
    );
  });
}
