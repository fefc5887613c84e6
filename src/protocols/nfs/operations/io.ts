import { ErrorCode } from "../../../wire/errors.js";
import { v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { readOffset } from "../attributes.js";
import type { Compound, Operation } from "../compound.js";
import type { ShareFile } from "../filehandles.js";
import { atPath } from "../files.js";
import type { Stateid } from "../ids.js";
import { hasCode, NfsError } from "../wire/status.js";
import { OPEN4_SHARE_READ, OPEN4_SHARE_WRITE, sharingOf } from "./opens.js";
import { checkOpenMode } from "./stateids.js";

const FILE_SYNC4 = 2;
/** Every write is on stable storage before its response, so no client ever has to send one again. */
const WRITE_VERIFIER = 1;
const FILE_WRITE_THROUGH = 2;

type Io = (handle: v1.IHandleId) => Promise<v1.IFileResponse>;

/** Through the open that the stateid names, or else through one for this I/O alone. */
export async function through(
  compound: Compound,
  file: ShareFile,
  stateid: Stateid | null,
  use: number,
  io: Io,
) {
  if (stateid === null) return withoutOpen(compound, file, use, io);
  const handle = compound.handleOf(file, stateid.open);
  try {
    const response = await io(handle);
    file.handle = handle;
    compound.server.paths.used(file, handle);
    return response;
  } catch (thrown) {
    if (use === OPEN4_SHARE_WRITE) await checkOpenMode(compound, file, handle, thrown);
    // A client reads through an open for writing to fill the rest of a page (RFC 8881, 9.1.2).
    if (use !== OPEN4_SHARE_READ || !hasCode(thrown, ErrorCode.ACCESS_DENIED)) throw thrown;
    return withoutOpen(compound, file, use, io);
  }
}

async function withoutOpen(
  compound: Compound,
  file: ShareFile,
  use: number,
  io: Io,
  ifRemoved?: Io,
): Promise<v1.IFileResponse> {
  const request = {
    ...sharingOf(use, 0),
    share: file.export.share,
    disposition: v1.Disposition.OPEN,
    wantFile: true,
    ...(use === OPEN4_SHARE_READ ? { inPassing: true } : { mode: FILE_WRITE_THROUGH }),
  };
  const opening = (path: string) =>
    compound.call(file, { open: { ...request, path }, expected: { fileId: file.fileId } });
  const response = await atPath(compound, file, opening, ifRemoved);
  if (!response.open) return response;
  const handle = response.open.handle ?? {};
  try {
    return await io(handle);
  } finally {
    await compound.call(file, { close: { handle, briefly: true } });
  }
}

export const read: Operation = async (compound, args, result) => {
  const file = compound.shareFile("ISDIR");
  const [stateid, sent] = [compound.readStateid(args), args.u64()];
  const offset = Math.min(Number(sent), Number.MAX_SAFE_INTEGER);
  const wanted = Math.min(args.u32(), limits.pieceBytesMax, Number.MAX_SAFE_INTEGER - offset);
  const length = compound.roomFor(result, wanted);
  const reserving = compound.reserve(length);
  if (reserving) await reserving;
  const { read } = await through(compound, file, stateid, OPEN4_SHARE_READ, (handle) =>
    compound.call(file, { read: { handle, offset, length } }),
  );
  result
    .bool(!!read?.endOfFile || offset === Number.MAX_SAFE_INTEGER)
    .opaque(read?.data ?? new Uint8Array(0));
};

export const write: Operation = async (compound, args, result) => {
  const file = compound.shareFile("ROFS");
  // Then how stable the client wants it.
  const [stateid, offset] = [compound.readStateid(args), readOffset(args), args.u32()];
  const data = args.opaque().subarray(0, limits.pieceBytesMax);
  if (offset + data.length > Number.MAX_SAFE_INTEGER) throw new NfsError("FBIG");
  file.info = undefined;
  await through(compound, file, stateid, OPEN4_SHARE_WRITE, (handle) =>
    compound.call(file, { write: { handle, offset, data } }),
  );
  result.u32(data.length).u32(FILE_SYNC4).u64(WRITE_VERIFIER);
};

/** NFS's own writes are stable. This syncs the whole file, for what other protocols have written at this node. */
export const commit: Operation = async (compound, args, result) => {
  const file = compound.shareFile("ISDIR");
  args.u64();
  args.u32();
  const flush: Io = (handle) => compound.call(file, { flush: { handle } });
  // An open without access to the data meets no share mode and breaks no lease.
  await withoutOpen(compound, file, 0, flush, flush);
  result.u64(WRITE_VERIFIER);
};
