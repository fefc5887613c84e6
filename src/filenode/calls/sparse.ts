// Sparse files (semantics.md F7).

import type { ByteRange } from "../../vfs/api.js";
import { Attribute } from "../../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { descriptor, pipeOf } from "../files/handles.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, handleOf, needFeature, onHandle, position, type Reply } from "./call.js";
import { effectCall } from "./effect.js";
import { asWrite } from "./io.js";
import { locate } from "../files/locate.js";

/** Sets or clears the sparse attribute. It allocates and frees nothing. */
export async function setSparse(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  sparse: boolean,
): Promise<Reply> {
  needFile(handle);
  needFeature(core, "sparseFiles", "sparse files");
  return effectCall(core, call, async () => ({
    kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES,
    handle,
    share: handle.share,
    path: handle.path,
    fileId: handle.record.fileId ?? "",
    attributes: Attribute.SPARSE_FILE,
    description: v1.SetInfoRequest.encode({ sparse }).finish(),
  }));
}

/** Punches a hole. To locks, leases, fsync and failover it is a write of zeros that never extends the file. */
export function zeroCall(core: NodeCore, call: Call, request: v1.IZeroRequest): Promise<Reply> {
  const handle = handleOf(call.session, request.handle);
  needFile(handle);
  const wanted = rangeOf(request);
  return onHandle(core, call, handle, "zero", async () => {
    // Locks beyond the end of the file do not count.
    const range = upTo((await (await descriptor(core, handle)).stat()).size, wanted);
    if (range.length > 0)
      await asWrite(core, call, handle, range, () => pipeOf(core, handle).punchHole(range));
    return { done: {} };
  });
}

/** Which parts of a range may hold data other than zeros. Locks do not apply. */
export function rangesCall(core: NodeCore, call: Call, request: v1.IRangesRequest): Promise<Reply> {
  const handle = handleOf(call.session, request.handle);
  needFile(handle);
  const wanted = rangeOf(request);
  const limit = Math.min(request.limit || limits.pageMax, limits.pageMax);
  return onHandle(core, call, handle, "ranges", async () => {
    const file = await descriptor(core, handle);
    const range = upTo((await file.stat()).size, wanted);
    if (range.length === 0) return { ranges: {} };
    const isSparse = ((await locate(core, handle))?.stat.marks ?? 0) & Attribute.SPARSE_FILE;
    const found = isSparse && file.sparse ? await file.sparse.dataRanges(range, limit + 1) : [range];
    return { ranges: { ranges: found.slice(0, limit), more: found.length > limit } };
  });
}

function needFile({ record, path }: OpenHandle): void {
  if (record.directory)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      `${path} is a directory, and only files can be sparse`,
    );
}

function rangeOf(request: v1.IZeroRequest): ByteRange {
  return { offset: position(request.offset, "offset"), length: position(request.length, "length") };
}

function upTo(size: number, { offset, length }: ByteRange): ByteRange {
  return { offset, length: Math.max(0, Math.min(length, size - offset)) };
}
