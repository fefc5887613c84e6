/** What a node does under a directory delegation, without waiting for the log (semantics.md C9). */
import type { Vfs, VfsFile, VfsStat } from "../../vfs/api.js";
import { checkSyncable } from "../../vfs/permissions.js";
import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isInSnapshot } from "../../wire/paths.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { NodeCore } from "../core.js";
import { fateOf, outcomeOpen } from "../effects/outcome.js";
import { dropHandle, keepDescriptor, takeHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { Resolved } from "../resolve.js";
import type { Delegation, OpenHandle, OwnedSession } from "../sessions/sessions.js";
import { mayDefer, releaseOwn, unsentUse } from "../sessions/sole.js";
import type { Call } from "./call.js";

/**
 * Decides an open by the local state, as the log would; throws where that would refuse it. Null: it has to go through the log.
 * The client must have chosen the handle id: a repeat of its call is known by that.
 */
export async function openDelegated(
  core: NodeCore,
  { session, replay }: Call,
  open: v1.IOpenHandle,
  { share, path, stat, vfs }: Resolved,
): Promise<v1.ICommandResult | null> {
  if (replay) {
    const first = session.handles.get(idKey(open.handleId))?.delegated;
    return first ? { open: first.result, repeated: true } : null;
  }
  // Another name of the file may be in a directory that is not delegated.
  const hasOneName = stat === null || stat.directory || stat.linkCount === 1;
  if (!open.sole || !hasOneName || PROTECTED.has(open.kind ?? 0) || open.blob?.length) return null;
  if (path === "" || Buffer.byteLength(path) > PATH_BYTES_MAX || isInSnapshot(path)) return null;
  if (core.options.delegateAfter === undefined || !core.has("delegations")) return null;
  const isFile =
    stat === null ? open.disposition !== v1.Disposition.OPEN && !open.wantDirectory : !stat.directory;
  const isReopened = stat !== null && core.files.find(share, stat.fileId) !== undefined;
  const under = core.delegations.forOpen(session, { share, path }, isFile || isReopened);
  open.fence = session.fence();
  if (under === undefined) return null;
  if (
    stat === null &&
    open.disposition !== v1.Disposition.OPEN &&
    !(await isSimpleCreate(core, under, open, vfs))
  )
    return null;
  const { preview, revision } = await core.options.coordinator.query({ stale: true, preview: open });
  // From here on nothing is awaited until the name is taken.
  core.admit(session);
  if (
    !preview ||
    (revision ?? 0) < core.revision ||
    !core.delegations.isFree(session, under, { share, path })
  )
    return null;
  if (meetsUnrecorded(core, session, open)) return null;
  if (stat !== null && !makeWay(core, session, share, stat.fileId, preview)) return null;
  if (preview.error) throw HoldfastError.fromDetail(preview.error);
  const granted = preview.open ?? {};
  if (stat !== null) return grant(core, session, under, open, granted, stat.fileId, null);
  return core.delegations.alone(session, under, { share, path }, async () => {
    try {
      const created = await create(core, session, vfs, share, path);
      core.caseIndex.changed({ share, path });
      return grant(core, session, under, open, granted, created.stat.fileId, created);
    } catch (error) {
      if (fateOf(error) !== "recorded") record(core, session, under, { path, created: true });
      // The name was taken after it was looked at. The state knows whether by this session.
      if (HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_COLLISION) return null;
      throw error;
    }
  });
}

/** If the file is open here, only a further handle can be granted. No handle of the file is sole from then on. */
function makeWay(
  core: NodeCore,
  session: OwnedSession,
  share: string,
  fileId: string,
  { open }: v1.ICommandResult,
): boolean {
  const file = core.files.find(share, fileId);
  if (file === undefined) return true;
  if (!open?.handle || open.handle.sole) return false;
  releaseOwn(core, session, share, fileId);
  return !file.sole?.sole;
}

/** One system call makes the file: it gets no attributes, and is not fsynced. */
async function isSimpleCreate(
  core: NodeCore,
  under: Delegation,
  open: v1.IOpenHandle,
  vfs: Vfs,
): Promise<boolean> {
  const { share, path = null, kind, fileAttributes } = open;
  if (((fileAttributes ?? 0) & KEPT_ATTRIBUTES) !== 0) return false;
  if (kind === v1.HandleKind.DURABLE && core.isContinuouslyAvailable(share ?? "")) return false;
  // A flush has to fsync the name.
  under.isSyncable ||= await checkSyncable(vfs, { kind: v1.EffectKind.EFFECT_CREATE, path }).then(
    () => true,
    () => false,
  );
  return under.isSyncable;
}

interface Created {
  readonly file: VfsFile;
  readonly stat: VfsStat;
}

async function create(
  core: NodeCore,
  session: OwnedSession,
  vfs: Vfs,
  share: string,
  path: string,
): Promise<Created> {
  const file = await core.writeGateOf(share).run(
    () => core.admit(session),
    () => vfs.create(path),
  );
  try {
    return { file, stat: await file.stat() };
  } catch (error) {
    await file.close();
    throw outcomeOpen(path, error);
  }
}

/** A full batch of deferred commands has to fit in one entry. */
const PATH_BYTES_MAX = 1024;
const PROTECTED: ReadonlySet<v1.HandleKind> = new Set([v1.HandleKind.PERSISTENT, v1.HandleKind.RESILIENT]);

/** The local state does not know yet that a handle has this name, lease key or create guid. */
function meetsUnrecorded(core: NodeCore, session: OwnedSession, open: v1.IOpenHandle): boolean {
  const isSame = (a?: Uint8Array | null, b?: Uint8Array | null) => !!a?.length && sameBytes(a, b);
  return core.deferred.commandsOf(session.id).some(({ useDelegation }) => {
    const other = useDelegation?.open;
    if (!other) return false;
    return (
      (other.share === open.share && other.path === open.path) ||
      isSame(other.handleId, open.handleId) ||
      isSame(other.lease?.key, open.lease?.key) ||
      isSame(other.createGuid, open.createGuid)
    );
  });
}

function grant(
  core: NodeCore,
  session: OwnedSession,
  under: Delegation,
  open: v1.IOpenHandle,
  granted: v1.IOpenResult,
  fileId: string,
  created: Created | null,
): v1.ICommandResult {
  const { kind = null, timeoutMs = 0, sole = false } = granted.handle ?? {};
  const result = { ...granted, handle: { ...granted.handle, fileId, volatileId: under.nextNumber } };
  takeHandle(core, session, { open: result, revision: core.revision });
  const handle = session.handles.get(idKey(open.handleId));
  // The request's memory may be reused before this is sent.
  const copy = (id: Uint8Array | null | undefined) => new Uint8Array(id ?? []);
  const [createGuid, key, parentKey] = [
    copy(open.createGuid),
    copy(open.lease?.key),
    copy(open.lease?.parentKey),
  ];
  const lease = open.lease ? copyOf(open.lease, { key, parentKey, state: granted.lease?.state ?? 0 }) : null;
  const use = {
    path: open.path ?? "",
    fileId,
    parentKey,
    created: created !== null,
    open: handle ? { ...open, request: null, askedPath: "", createGuid, kind, timeoutMs, lease, sole } : null,
  };
  const command = record(core, session, under, use, handle);
  if (handle) handle.delegated = { under, command, result, hasEffects: false, stat: created?.stat ?? null };
  if (handle && created) keepDescriptor(core, handle, created.file);
  // The session has left meanwhile.
  else void created?.file.close().catch(() => {});
  return { open: result };
}

/** If the state refuses it, `handle` is closed. */
function record(
  core: NodeCore,
  session: OwnedSession,
  under: Delegation,
  use: v1.IUseDelegation,
  handle?: OpenHandle,
) {
  const command = {
    useDelegation: copyOf(use, { fence: session.fence(), id: under.id, number: under.nextNumber++ }),
  };
  void core.deferred.linger(session.id, command).then(({ error }) => {
    if (!error || !handle || handle.closed) return;
    dropHandle(core, handle);
    session.notify({ handleClosed: handle.record.id ?? null });
  });
  return command;
}

/**
 * Truncates a file, or sets its attributes or times, if nobody else can have it. Both may be done twice, and the handle ends with
 * its node, so they need no intent. False: it has to go through the log.
 */
export async function changeDelegated(
  core: NodeCore,
  handle: OpenHandle,
  change: () => Promise<unknown>,
): Promise<boolean> {
  const { session, delegated, share, path, openFile } = handle;
  if (delegated === null || delegated.hasEffects || !mayDefer(core, handle, 1)) return false;
  const { under } = delegated;
  if (
    openFile.leasesPossible(handle.record.leaseKey) ||
    !core.delegations.isFree(session, under, { share, path })
  )
    return false;
  const { fileId, parentKey } = delegated.command.useDelegation;
  delegated.stat = null;
  await core.delegations.alone(session, under, { share, path }, async () => {
    try {
      await change();
    } finally {
      const use = unsentUse(core, handle);
      if (use) use.modified = true;
      else
        record(core, session, under, {
          path,
          fileId: fileId ?? "",
          parentKey: parentKey ?? null,
          modified: true,
        });
    }
  });
  return true;
}

/** Tells watchers that a file was written. They must not hear of that before its creation. */
export function noteWritten(core: NodeCore, handle: OpenHandle): void {
  const use = unsentUse(core, handle);
  if (use) use.modified = true;
  else core.changes.written(handle.record);
}

/** Closes a handle that the log has not heard of, so that it never does. False: it is too late for that. */
export function closeUnrecorded(core: NodeCore, handle: OpenHandle): boolean {
  const use = unsentUse(core, handle);
  if (!use || !handle.delegated) return false;
  use.open = null;
  if (!use.created && !use.modified) core.deferred.withdraw(handle.delegated.command);
  return true;
}
