// Sparse files and reserved space (semantics.md F7, F8).

import { WRITES_DATA } from "../../access/table.js";
import type { ByteRange, VfsStat } from "../../vfs/api.js";
import { Attribute } from "../../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { descriptor, pipeOf } from "../files/handles.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, handleOf, needPosix, onHandle, position, type Reply } from "./call.js";
import { effectCall, throughHandle } from "./effect.js";
import { asWrite } from "./io.js";
import { locate } from "../files/locate.js";
import type { Resolved } from "../resolution.js";
import { replacesContent } from "./open-request.js";
import { unchangedLabels } from "./posix-change.js";

/** Sets or clears the sparse attribute. It allocates and frees nothing. */
export async function setSparse(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  sparse: boolean,
): Promise<Reply> {
  needFile(handle);
  return effectCall(core, call, async () => ({
    kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES,
    ...throughHandle(handle),
    attributes: Attribute.SPARSE_FILE,
    labels: unchangedLabels(core, handle.share),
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
      await asWrite(core, call, handle, range, () => pipeOf(core, handle).change("punchHole", range));
    return { done: {} };
  });
}

/** Reserves space for a range. To locks, leases, fsync and failover it is a write of that range, which may extend the file. */
export function allocateCall(core: NodeCore, call: Call, request: v1.IAllocateRequest): Promise<Reply> {
  needPosix(call.session, "allocate");
  const handle = handleOf(call.session, request.handle);
  needFile(handle);
  const range = rangeOf(request);
  position(range.offset + range.length, "end of the range");
  return onHandle(core, call, handle, "allocate", async () => {
    await asWrite(core, call, handle, range, () => pipeOf(core, handle).change("allocate", range));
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
    const found =
      (call.session.record.posix || (await isSparse(core, handle))) && file.sparse
        ? await file.sparse.dataRanges(range, limit + 1)
        : [range];
    return { ranges: { ranges: found.slice(0, limit), more: found.length > limit } };
  });
}

/** Reserves space for the first bytes of a file. A sparse file gets its space by writes. To leases it is a write. */
export async function allocate(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  length: number,
): Promise<Reply> {
  needFile(handle);
  const reserves = length > 0 && !(await isSparse(core, handle));
  await asWrite(core, call, handle, { offset: 0, length: 0 }, async () => {
    if (reserves) await reserve(core, handle, length);
  });
  return { done: {} };
}

async function reserve(core: NodeCore, handle: OpenHandle, length: number): Promise<void> {
  const file = await descriptor(core, handle);
  await core.writeGateOf(handle.share).run(
    () => core.assertOwner(handle.session),
    async () => {
      await file.sparse?.reserve?.(length);
      if (handle.writeThrough) await file.sync();
    },
  );
}

/** Throws DISK_FULL before an open creates or overwrites a file whose allocation does not fit. */
export async function needSpace({ vfs, path, stat }: Resolved, request: v1.IOpenRequest): Promise<void> {
  const isNew = stat === null ? request.disposition !== v1.Disposition.OPEN : replacesContent(request);
  if (!isNew || request.wantDirectory) return;
  const wanted = position(request.allocation, "allocation");
  const { totalBytes, availableBytes } = await vfs.space();
  const available = availableBytes + (stat?.size ?? 0);
  // Storage that reports no size is not full.
  if (totalBytes > 0 && wanted > available)
    throw new HoldfastError(
      ErrorCode.DISK_FULL,
      `${path}: ${wanted} bytes do not fit; ${available} are free`,
    );
}

/** The same as `allocate` for the file of a new handle. Returns its stat, which shows what was reserved: the open stands anyway. */
export async function allocateNew(
  core: NodeCore,
  handle: OpenHandle,
  stat: VfsStat,
  length: number,
): Promise<VfsStat> {
  if (stat.directory || !(handle.access & WRITES_DATA)) return stat;
  handle.running.begin();
  try {
    await reserve(core, handle, position(length, "allocation"));
    const { reservedBytes = 0, modifiedMs, modifiedTicks } = await (await descriptor(core, handle)).stat();
    return { ...stat, reservedBytes, modifiedMs, modifiedTicks };
  } catch (error) {
    core.options.runtime.log.debug({ path: handle.path, error: String(error) }, "no space reserved");
    return stat;
  } finally {
    handle.running.end();
  }
}

async function isSparse(core: NodeCore, handle: OpenHandle): Promise<boolean> {
  return (((await locate(core, handle))?.stat.marks ?? 0) & Attribute.SPARSE_FILE) !== 0;
}

function needFile({ record, path }: OpenHandle): void {
  if (record.directory)
    throw new HoldfastError(ErrorCode.INVALID_PARAMETER, `${path} is a directory, which has no data`);
}

function rangeOf(request: v1.IZeroRequest): ByteRange {
  return { offset: position(request.offset, "offset"), length: position(request.length, "length") };
}

function upTo(size: number, { offset, length }: ByteRange): ByteRange {
  return { offset, length: Math.max(0, Math.min(length, size - offset)) };
}
