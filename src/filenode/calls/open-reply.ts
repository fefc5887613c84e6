import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { Vfs, VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { fileInfo } from "../files/handles.js";

/**
 * The file of a handle that the state has just granted or resumed. No earlier stat will do: until the grant, another client may
 * flush writes that it cached, with or without a lease break, and this one caches the size that it is told (semantics.md F6).
 */
export async function statGranted(
  core: NodeCore,
  record: v1.IHandleRecord,
  vfs: Vfs,
): Promise<VfsStat | null> {
  const share = record.share ?? "";
  const statOf = (path: string | null | undefined) => vfs.stat(path ?? "").catch(keepHandle);
  const stat = await statOf(record.path);
  if (stat?.fileId === record.fileId) return stat;
  // Another handle renames it just now.
  const { handles, effects } = await core.options.coordinator.query({
    file: { share, path: record.fileId ?? "" },
  });
  const paths = [...(effects ?? []).map((e) => e.targetPath), ...(handles ?? []).map((h) => h.path)];
  for (const path of new Set(paths)) {
    const moved = path ? await statOf(path) : null;
    if (moved?.fileId === record.fileId) return moved;
  }
  return stat;
}

/** A client that took one of these for the outcome would give up a handle that the state has connected. */
const TRANSIENT: ReadonlySet<ErrorCode> = new Set([ErrorCode.FILE_NOT_AVAILABLE, ErrorCode.STORAGE_FAILED]);

function keepHandle(error: unknown): null {
  if (!(error instanceof HoldfastError)) throw error;
  if (error.code === ErrorCode.OBJECT_PATH_NOT_FOUND) return null;
  if (!TRANSIENT.has(error.code)) throw error;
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
  };
}
