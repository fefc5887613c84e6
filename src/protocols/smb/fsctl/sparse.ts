import { limits } from "../../../wire/limits.js";
import { CLUSTER_BYTES } from "../file-information.js";
import type { Request } from "../request.js";
import { SmbError } from "../wire/errors.js";
import {
  FILE_ALLOCATED_RANGE_BUFFER,
  FILE_LEVEL_TRIM,
  FILE_LEVEL_TRIM_OUTPUT,
  FILE_LEVEL_TRIM_RANGE,
  FILE_SET_SPARSE_BUFFER,
  FILE_ZERO_DATA_INFORMATION,
} from "../wire/fsctl.js";
import { MAXLONGLONG } from "../wire/messages.js";
import { STATUS_BUFFER_OVERFLOW, STATUS_BUFFER_TOO_SMALL, STATUS_INVALID_PARAMETER } from "../wire/status.js";

const NO_OUTPUT = Buffer.alloc(0);

/** No file reaches beyond this, so larger offsets mean the same. */
function clamped(value: bigint): number {
  return Math.min(Number(value), Number.MAX_SAFE_INTEGER);
}

/** FSCTL_SET_SPARSE (MS-FSA 2.1.5.10). Without input it sets the attribute. */
export async function setSparse(request: Request, fileId: Buffer, input: Buffer): Promise<Buffer> {
  const { handle } = request.file(fileId);
  const sparse = input.length === 0 || FILE_SET_SPARSE_BUFFER.read(input).SetSparse !== 0;
  await request.call({ setInfo: { handle, sparse } }, { once: true });
  return NO_OUTPUT;
}

/** FSCTL_SET_ZERO_DATA (MS-FSA 2.1.5.10). */
export async function setZeroData(request: Request, fileId: Buffer, input: Buffer): Promise<Buffer> {
  const open = request.file(fileId);
  const { FileOffset, BeyondFinalZero } = FILE_ZERO_DATA_INFORMATION.read(input);
  if (FileOffset > BeyondFinalZero || BeyondFinalZero > MAXLONGLONG)
    throw new SmbError(STATUS_INVALID_PARAMETER);
  const zero = {
    handle: open.handle,
    offset: clamped(FileOffset),
    length: clamped(BeyondFinalZero - FileOffset),
  };
  await request.changeData(open, () => request.call({ zero }, { waits: true }));
  return NO_OUTPUT;
}

/** So many ranges share an fsync. */
const TRIMS_AT_ONCE = 32;

/** FSCTL_FILE_LEVEL_TRIM (MS-FSA 2.1.5.10). Frees the whole clusters inside each range. */
export async function fileLevelTrim(
  request: Request,
  fileId: Buffer,
  input: Buffer,
  maxOutput: number,
): Promise<Buffer> {
  const open = request.file(fileId);
  const { Key, NumRanges } = FILE_LEVEL_TRIM.read(input);
  if (
    Key !== 0 ||
    NumRanges === 0 ||
    NumRanges > limits.smbTrimRangesMax ||
    (maxOutput > 0 && maxOutput < FILE_LEVEL_TRIM_OUTPUT.length)
  )
    throw new SmbError(STATUS_INVALID_PARAMETER);
  const ranges = FILE_LEVEL_TRIM_RANGE.readArray(input, FILE_LEVEL_TRIM.length, NumRanges);
  const trim = ({ Offset, Length }: (typeof ranges)[number]) => {
    const offset = clamped(BigInt(Math.ceil(clamped(Offset) / CLUSTER_BYTES) * CLUSTER_BYTES));
    const end = Math.floor(clamped(Offset + Length) / CLUSTER_BYTES) * CLUSTER_BYTES;
    return request.call(
      { zero: { handle: open.handle, offset, length: Math.max(0, end - offset) } },
      { waits: true },
    );
  };
  await request.changeData(open, async () => {
    for (let i = 0; i < ranges.length; i += TRIMS_AT_ONCE) {
      // None may still run after the response: the client may write there next.
      const results = await Promise.allSettled(ranges.slice(i, i + TRIMS_AT_ONCE).map(trim));
      for (const result of results) if (result.status === "rejected") throw result.reason;
    }
  });
  return maxOutput === 0 ? NO_OUTPUT : FILE_LEVEL_TRIM_OUTPUT.write({ NumRangesProcessed: NumRanges });
}

/** FSCTL_QUERY_ALLOCATED_RANGES (MS-FSA 2.1.5.10). After STATUS_BUFFER_OVERFLOW the client asks again from the last range on. */
export async function queryAllocatedRanges(
  request: Request,
  fileId: Buffer,
  input: Buffer,
  maxOutput: number,
): Promise<Buffer> {
  const { handle } = request.file(fileId);
  const { FileOffset, Length } = FILE_ALLOCATED_RANGE_BUFFER.read(input);
  if (FileOffset + Length > MAXLONGLONG) throw new SmbError(STATUS_INVALID_PARAMETER);
  const capacity = Math.floor(maxOutput / FILE_ALLOCATED_RANGE_BUFFER.length);
  const output: Buffer[] = [];
  const end = clamped(FileOffset + Length);
  for (let offset = clamped(FileOffset), more = true; more; ) {
    const limit = Math.min(Math.max(1, capacity - output.length), limits.pageMax);
    const { ranges: page } = await request.call({ ranges: { handle, offset, length: end - offset, limit } });
    for (const range of page?.ranges ?? []) {
      if (capacity === 0) throw new SmbError(STATUS_BUFFER_TOO_SMALL);
      const [start, length] = [range.offset ?? 0, range.length ?? 0];
      output.push(FILE_ALLOCATED_RANGE_BUFFER.write({ FileOffset: BigInt(start), Length: BigInt(length) }));
      offset = start + length;
    }
    more = page?.more ?? false;
    if (more && output.length === capacity) {
      request.status = STATUS_BUFFER_OVERFLOW;
      break;
    }
  }
  return Buffer.concat(output);
}
