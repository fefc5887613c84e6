/** What a node does under a directory delegation, without waiting for the log (deferred-commits.md C9). */
import type { Vfs, VfsStat } from "../../vfs/api.js";
import { checkSyncable } from "../../vfs/permissions.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { isSamePath } from "../../wire/folded.js";
import { v1 } from "../../wire/index.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { NodeCore } from "../core.js";
import { outcomeClassOf, outcomeOpen } from "../effects/outcome.js";
import { CreatedFile } from "../files/handle-file.js";
import { dropHandle, keepDescriptor, takeHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { Resolved } from "../resolution.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";
import type { DelegatedOpen, Delegation } from "./handle-state.js";
import { unsentUse } from "./policy.js";
import { awaitsReclaim } from "./reclaims.js";

/** The first result of an open that was decided here, for a repeat of its call. */
export function repeatedOpen(
  session: OwnedSession,
  { replay, handleId }: v1.IOpenHandle,
): v1.ICommandResult | null {
  const first = replay ? session.handles.get(idKey(handleId))?.commitState.delegated : null;
  return first ? { open: first.result, repeated: true } : null;
}

/** Decides an open by the local state, as the log would; throws where that would reject it. Null: it has to go through the log. */
export async function openLocally(
  core: NodeCore,
  session: OwnedSession,
  open: v1.IOpenHandle,
  { share, path, stat, vfs }: Resolved,
): Promise<v1.ICommandResult | null> {
  const creates = stat === null && open.disposition !== v1.Disposition.OPEN;
  const isFile = stat === null ? creates && !open.wantDirectory : !stat.directory;
  const under = core.delegations.forOpen(session, { share, path }, isFile);
  open.fence = session.fence();
  if (under === undefined || (creates && !under.isSyncable && !(await probeSync(under, vfs, path))))
    return null;
  const { preview, revision } = await core.options.coordinator.query({ stale: true, preview: open });
  // From here on nothing is awaited until the name is taken.
  core.assertOwner(session);
  if (
    !preview ||
    (revision ?? 0) < core.revision ||
    !core.delegations.isFree(session, under, { share, path })
  )
    return null;
  if ((stat !== null && core.files.find(share, stat.fileId)) || meetsUnrecorded(core, session, open))
    return null;
  if (preview.error) throw HoldfastError.fromDetail(preview.error);
  const granted = preview.open ?? {};
  if (stat !== null) return grant(core, session, under, open, granted, stat.fileId, null);
  return core.delegations.alone(session, under, { share, path }, async () => {
    try {
      const created = new CreatedFile();
      const { fileId } = await create(core, session, vfs, { share, path }, created);
      core.caseIndex.changed({ share, path });
      return grant(core, session, under, open, granted, fileId, created);
    } catch (error) {
      if (outcomeClassOf(error) !== "recorded") record(core, session, under, { path, created: true });
      // The name was taken after it was looked at. The state knows whether by this session.
      if (HoldfastError.from(error).code === ErrorCode.OBJECT_NAME_COLLISION) return null;
      throw error;
    }
  });
}

/** A flush of a new file has to fsync its name. */
async function probeSync(under: Delegation, vfs: Vfs, path: string): Promise<boolean> {
  under.isSyncable = await checkSyncable(vfs, { kind: v1.EffectKind.EFFECT_CREATE, path }).then(
    () => true,
    () => false,
  );
  return under.isSyncable;
}

async function create(
  core: NodeCore,
  session: OwnedSession,
  vfs: Vfs,
  { share, path }: Pick<Resolved, "share" | "path">,
  created: CreatedFile,
): Promise<VfsStat> {
  const file = await core.writeGateOf(share).run(
    () => core.assertOwner(session),
    () => vfs.create(path, created),
  );
  try {
    created.opened = { file, stat: await file.stat() };
    return created.opened.stat;
  } catch (error) {
    await file.close();
    throw outcomeOpen(path, error);
  }
}

/** The local state does not know yet that a handle has this name, lease key or create guid, or that a case variant was created. */
function meetsUnrecorded(core: NodeCore, session: OwnedSession, open: v1.IOpenHandle): boolean {
  const isSame = (a?: Uint8Array | null, b?: Uint8Array | null) => !!a?.length && sameBytes(a, b);
  return core.deferred.commandsOf(session.id).some(({ useDelegation }) => {
    const { created, path, open: other } = useDelegation ?? {};
    if (created && !open.observed?.exists && isSamePath(path ?? "", open.path ?? "")) return true;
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
  created: CreatedFile | null,
): v1.ICommandResult {
  const { kind = null, timeoutMs = 0 } = granted.handle ?? {};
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
    open: handle ? { ...open, request: null, askedPath: "", createGuid, kind, timeoutMs, lease } : null,
  };
  const command = record(core, session, under, use, handle);
  if (handle)
    handle.commitState.delegated = {
      under,
      command,
      result,
      hasEffects: false,
      stat: created?.opened?.stat ?? null,
    };
  if (created) keepDescriptor(core, handle, created);
  return { open: result };
}

/** If the state rejects it, `handle` is closed. */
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

/** Makes a change of a handle's file that is "local", and records it for watchers. */
export async function changeLocally<T>(
  core: NodeCore,
  handle: OpenHandle,
  change: () => Promise<T>,
): Promise<T> {
  const { session, share, path } = handle;
  const delegated = handle.commitState.delegated as DelegatedOpen;
  const { under } = delegated;
  const { fileId, parentKey } = delegated.command.useDelegation;
  delegated.stat = null;
  return core.delegations.alone(session, under, { share, path }, async () => {
    try {
      return await change();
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
}

/** Tells watchers that a file was written. They must not hear of that before its creation. */
export function noteWritten(core: NodeCore, handle: OpenHandle): void {
  const use = unsentUse(core, handle);
  if (use) use.modified = true;
  else core.changes.written(handle.record);
}

/** A first use that is "local". */
export function useLocally(core: NodeCore, handle: OpenHandle): void {
  (unsentUse(core, handle) as v1.IUseDelegation).used = true;
}

/** A close that is "local": the log never hears of the handle. */
export function closeLocally(core: NodeCore, { commitState }: OpenHandle): void {
  const { command } = commitState.delegated as DelegatedOpen;
  const { created, modified } = command.useDelegation;
  command.useDelegation.open = null;
  if (!created && !modified) core.deferred.withdraw(command);
}

/** True while the state may lack a handle that was opened or reclaimed here. */
export function isUnrecorded(core: NodeCore, handle: OpenHandle): boolean {
  const { delegated } = handle.commitState;
  return awaitsReclaim(handle) || (delegated !== null && core.deferred.isWaiting(delegated.command));
}

/** The stat for the response to an open. That of a handle which was opened here is kept, and a create has it already. */
export function keptStat(
  { commitState: { delegated } }: OpenHandle,
  read: () => Promise<VfsStat | null>,
): Promise<VfsStat | null> | VfsStat {
  if (delegated === null) return read();
  return delegated.stat ?? read().then((stat) => (delegated.stat = stat));
}

/** That stat, while only the handle's own writes can have changed the file. */
export function statWhileLocal(core: NodeCore, handle: OpenHandle): VfsStat | null {
  const { sole, delegated } = handle.commitState;
  return sole && unsentUse(core, handle) ? (delegated?.stat ?? null) : null;
}
