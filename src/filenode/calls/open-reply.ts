import { access } from "../../wire/access.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { descriptor, fileInfo, openDescriptor } from "../files/handles.js";
import type { OpenHandle, Seen } from "../sessions/sessions.js";
import { statWhileLocal } from "../commit/local.js";
import { isSole } from "../commit/policy.js";
import { locate, type Located } from "../files/locate.js";

/**
 * The file of a handle that the state has just granted or resumed. No earlier stat will do: until the grant, another client may
 * flush writes that it cached, with or without a lease break, and this one caches the size that it is told (semantics.md F6).
 */
export async function statGranted(
  core: NodeCore,
  record: v1.IHandleRecord,
  vfs: Vfs,
): Promise<VfsStat | null> {
  return (await locate(core, { record, vfs }).catch(keepHandle))?.stat ?? null;
}

/**
 * The same where `seen` is from just before the grant. If the file has not been written since, its DOS attributes are not read again.
 * A handle without a lease or the file's data caches nothing, and needs no second look. Nor does one whose file is `untouched`.
 * One that is only for reading gets its descriptor here, which saves a lookup.
 */
export async function statAgain(
  core: NodeCore,
  handle: OpenHandle,
  vfs: Vfs,
  seen: VfsStat,
  untouched: boolean,
): Promise<VfsStat | null> {
  const { leaseKey, fileId } = handle.record;
  const mayCache = !!leaseKey?.length || (!seen.directory && (handle.access & CONTENT) !== 0);
  // The file of a replayed create may have been renamed since.
  if (!mayCache && seen.fileId === fileId) return seen;
  const reads =
    (handle.access & DATA) === access.readData && !seen.directory && !handle.closed && handle.file === null;
  if (untouched && !reads && seen.fileId === fileId) return seen;
  const now = await (reads ? openDescriptor(core, handle, vfs) : vfs.stat(handle.path, { bare: true })).catch(
    () => null,
  );
  const isUnchanged =
    now?.fileId === seen.fileId &&
    now.size === seen.size &&
    now.modifiedMs === seen.modifiedMs &&
    now.modifiedTicks === seen.modifiedTicks;
  return isUnchanged ? seen : statGranted(core, handle.record, vfs);
}

const CONTENT = access.readData | access.writeData | access.appendData;
const DATA = CONTENT | access.delete;

/** The stat of an open that was a moment ago, unless this node knows of a change by another handle. It may be behind. */
export function recentStat(core: NodeCore, { cachedStat, record }: OpenHandle): Seen | null {
  const ageMs = core.options.runtime.clock.monotonicMs() - (cachedStat?.atMs ?? 0);
  if (cachedStat === null || ageMs > core.limits.openStatKeptMs) return null;
  return core.options.isUntouched(record, cachedStat.revision) ? cachedStat : null;
}

/**
 * The file of an open handle. A sole one that was opened a moment ago knows all but what it has written. With any other, the
 * caller may pass `recent`, and has to check it again after a commit.
 */
export async function statOfHandle(
  core: NodeCore,
  handle: OpenHandle,
  recent = isSole(handle) ? recentStat(core, handle) : null,
): Promise<Located | null> {
  const kept = statWhileLocal(core, handle) ?? recent?.stat ?? null;
  if (kept === null) return locate(core, handle);
  const { path } = handle;
  if (handle.unmodified || kept.directory) return { path, stat: kept };
  const {
    size,
    reservedBytes = 0,
    modifiedMs,
    modifiedTicks,
  } = await (await descriptor(core, handle)).stat();
  return { path, stat: copyOf(kept, { size, reservedBytes, modifiedMs, modifiedTicks, archived: false }) };
}

/** A client that took one of these for the outcome would give up a handle that the state has connected. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([
  ErrorCode.FILE_NOT_AVAILABLE,
  ErrorCode.STORAGE_FAILED,
  ErrorCode.NOT_READY,
]);

function keepHandle(error: unknown): never {
  if (!(error instanceof HoldfastError) || !TRANSIENT.has(error.code)) throw error;
  throw new HoldfastError(ErrorCode.SHARE_UNAVAILABLE, error.message, { cause: error, retryAfterMs: 100 });
}

/** What the client gets to know of a handle: of a create its own action, of a reconnect OPENED (semantics.md A6). */
export function openReply(
  record: v1.IHandleRecord,
  open: v1.IOpenResult,
  stat: VfsStat | null,
): v1.IOpenReply {
  const lease = open.lease;
  return {
    handle: { persistent: record.id ?? null, volatile: record.volatileId ?? 0 },
    createAction: open.reconnected ? v1.CreateAction.OPENED : (record.createAction ?? null),
    kind: record.kind ?? null,
    timeoutMs: record.timeoutMs ?? 0,
    lease: lease
      ? {
          key: lease.key ?? null,
          state: lease.state ?? 0,
          epoch: lease.epoch ?? 0,
          breakInProgress: lease.breaking ?? false,
          version: lease.version ?? 0,
        }
      : null,
    info: stat === null ? null : fileInfo(record.path ?? "", stat),
    replayed: open.replayed ?? false,
    blob: record.blob ?? null,
    locks: record.locks ?? [],
    grantedAccess: record.grantedAccess ?? 0,
    mode: record.createOptions ?? 0,
    ...(open.nfsDelegation ? { nfsDelegation: open.nfsDelegation } : {}),
    ...(record.openSequence ? { openSequence: record.openSequence } : {}),
  };
}
