import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { access } from "../../wire/access.js";
import type { VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { resolve, type Resolved, type Wanted } from "../resolve.js";
import { perform, performEarly } from "../effects/runs.js";
import type { Performed } from "../effects/table.js";
import { observed, takeHandle, takenHandle } from "../files/handles.js";
import { releaseOwn } from "../sessions/sole.js";
import { permittedOpen } from "../../vfs/permissions.js";
import { checkGuid } from "./attach.js";
import { openDelegated } from "./delegated.js";
import { overtaken } from "./effect.js";
import { type Call, needFeature, type Reply, executeToEnd } from "./call.js";
import { openReply, statAgain, statGranted } from "./open-reply.js";
import { closeOrphans, inWayOfOpen } from "./orphans.js";
import { useOf } from "./rights.js";
import { blockAllWrites, withWriteBarrier } from "./barrier.js";
import { accessAsCreator, aclFieldsOf } from "./security.js";
import { fileOfStream, isInSnapshot, parentOf, streamsDirectory } from "../../wire/paths.js";
import { writeProtected } from "../../vfs/previous-versions.js";
import { parsePath } from "../files/lookup.js";
import { removeIfThere } from "../../vfs/names.js";
import { closeCall } from "./close.js";

/**
 * Opens a file: one round through the log, two if the file has to be truncated or replaced. The state decides
 * by the open table and by what this node saw at the path; it rejects a stale observation, and the node
 * retries.
 */
export async function openCall(core: NodeCore, call: Call, asked: v1.IOpenRequest): Promise<Reply> {
  core.admit(call.session);
  const file = core.featuresOf(asked.share ?? "").streams ? fileOfStream(asked.path ?? "") : null;
  const request = file === null ? asked : await streamRequest(core, call, asked, file);
  if (request.lease?.oplock) needFeature(core, "oplocks", "oplocks");
  if (request.putsOnly) needFeature(core, "puts", "handles that only put content");
  const recordsAsked = request.ignoreCase && core.has("askedPaths");
  const early = !!request.unrecorded && core.has("earlyResponses");
  const sole = early && call.session.handles.size < core.limits.soleHandlesMax;
  const handleId = request.handleId?.length
    ? checkGuid(request.handleId, "handle id")
    : core.options.runtime.random.bytes(limits.guidBytes);
  const take = (response: v1.ICommandResult) => takeHandle(core, call.session, response);
  const holds = call.replay
    ? (path: string) => accessAsCreator(core, call, request.share ?? "", path)
    : undefined;
  for (let tries = 1; ; tries++) {
    const revision = core.revision;
    const resolved = await resolve(core, call, request, copyOf(wantedBy(request), { holds }));
    const { vfs, share, path, stat } = resolved;
    checkChangeable(resolved, request);
    if (request.sparesMarked && TRUNCATING_DISPOSITIONS.has(request.disposition ?? 0))
      checkOverwriteAttributes(path, stat, request);
    if (stat !== null && (await closeOrphans(core, call, inWayOfOpen(request, stat)))) continue;
    try {
      const permitted = stat === null ? request : await permittedOpen(vfs, path, stat, request);
      const command = openCommand(call, permitted, path, handleId, observed(stat, revision));
      if (recordsAsked && resolved.asked !== "") command.openHandle.askedPath = resolved.asked;
      if (early) Object.assign(command.openHandle, { early, sole });
      if (request.putsOnly) command.openHandle.putsOnly = true;
      if (resolved.permissions !== null || resolved.link !== undefined)
        Object.assign(command.openHandle, await aclFieldsOf(resolved, request));
      const decided = request.handleId?.length
        ? await openDelegated(core, call, command.openHandle, resolved)
        : null;
      if (decided !== null) return await opened(core, call, decided, resolved, early);
      if (stat !== null) releaseOwn(core, call.session, share, stat.fileId);
      if (stat === null || !TRUNCATING_DISPOSITIONS.has(request.disposition ?? 0))
        return await opened(core, call, await executeToEnd(core, call, command, take), resolved, early);
      return await withWriteBarrier(core, call, share, stat.fileId, async (file, hold) => {
        await blockAllWrites(file, hold);
        const result = await executeToEnd(core, call, command, take);
        // Writes that were admitted while it was parked are truncated now, and only once.
        await file.writesEnded(0);
        return opened(core, call, result, resolved, early);
      });
    } catch (error) {
      if (!overtaken(error) || tries >= core.limits.observationTriesMax) throw error;
    }
  }
}

/** Creating a stream creates its file too (MS-FSA 2.1.5.1.1). Attributes belong to the file. */
async function streamRequest(
  core: NodeCore,
  call: Call,
  request: v1.IOpenRequest,
  path: string,
): Promise<v1.IOpenRequest> {
  if (request.wantDirectory)
    throw new HoldfastError(ErrorCode.NOT_A_DIRECTORY, `${path}: a stream is no directory`);
  const { share = null, ignoreCase = null, fileAttributes = null, descriptor = null, disposition } = request;
  const ofStream = { ...request, fileAttributes: 0, sparesMarked: false };
  if (disposition === v1.Disposition.OPEN || disposition === v1.Disposition.OVERWRITE) return ofStream;
  // An invalid name must not leave a file behind.
  parsePath(request.path ?? "", core.featuresOf(share ?? ""), false);
  const file = { share, path, ignoreCase };
  if ((await resolve(core, call, file, { use: "read", access: 0 })).stat !== null) return ofStream;
  const creating = {
    ...file,
    fileAttributes,
    descriptor,
    disposition: v1.Disposition.OPEN_IF,
    kind: v1.HandleKind.PLAIN,
  };
  const own = ownCall(call);
  const { open } = await openCall(core, own, { ...creating, desiredAccess: access.readAttributes });
  await closeCall(core, own, { handle: open?.handle ?? null });
  // A non-durable handle does not fsync the name that it creates.
  const created = await resolve(core, call, file, { use: "read", access: 0 });
  await created.vfs.syncDirectory(parentOf(created.path));
  return ofStream;
}

/** A file that is overwritten or superseded loses its named streams (MS-FSA 2.1.5.1.2). The state has seen that none is open. */
async function removeReplacedStreams(
  core: NodeCore,
  record: v1.IHandleRecord,
  vfs: Resolved["vfs"],
): Promise<void> {
  const { createAction, share, path } = record;
  if (createAction !== v1.CreateAction.OVERWRITTEN && createAction !== v1.CreateAction.SUPERSEDED) return;
  if (!core.featuresOf(share ?? "").streams || fileOfStream(path ?? "") !== null) return;
  const directory = streamsDirectory(path ?? "");
  const { names } = await vfs.list(directory, "", limits.streamsPerFileMax);
  for (const name of names) await removeIfThere(vfs, `${directory}/${name}`);
  if (names.length > 0) await vfs.syncDirectory(directory);
}

/** A step of `call` that leaves no reply under its request id. */
function ownCall(call: Call): Call {
  return { ...call, request: null, replay: false };
}

/** Rejects an open that would change a snapshot, or delete what a symbolic link leads to. */
function checkChangeable({ path, link }: Resolved, { deleteOnClose, disposition }: v1.IOpenRequest): void {
  const replaces = TRUNCATING_DISPOSITIONS.has(disposition ?? 0) || disposition === v1.Disposition.SUPERSEDE;
  if (isInSnapshot(path) && (deleteOnClose || replaces)) throw writeProtected(path);
  if (link !== undefined && deleteOnClose)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${link} is a symbolic link: delete it without access to the data`,
    );
}

function wantedBy(request: v1.IOpenRequest): Wanted {
  const { disposition, wantDirectory } = request;
  const wanted = { use: useOf(request), opens: true, allowsStream: true, access: accessNeeded(request) };
  if (disposition === v1.Disposition.OPEN) return { allowsRoot: true, ...wanted };
  return { creates: wantDirectory ? "directory" : "file", ...wanted };
}

/** Of a file that exists (MS-FSA 2.1.5.1.2). A CREATE fails there for another reason. */
function accessNeeded({ disposition, desiredAccess }: v1.IOpenRequest): number {
  const asked = desiredAccess ?? 0;
  if (disposition === v1.Disposition.CREATE) return 0;
  if (disposition === v1.Disposition.OPEN || disposition === v1.Disposition.OPEN_IF) return asked;
  return asked | access.writeData | (TRUNCATING_DISPOSITIONS.has(disposition ?? 0) ? 0 : access.delete);
}

/** Dispositions that may truncate an existing file. */
const TRUNCATING_DISPOSITIONS: ReadonlySet<v1.Disposition> = new Set([
  v1.Disposition.OVERWRITE,
  v1.Disposition.OVERWRITE_IF,
]);

function checkOverwriteAttributes(
  path: string,
  stat: VfsStat | null,
  { fileAttributes }: v1.IOpenRequest,
): void {
  if (((stat?.marks ?? 0) & KEPT_ATTRIBUTES & ~(fileAttributes ?? 0)) !== 0)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${path} is hidden or a system file: name that to overwrite it`,
    );
}

function openCommand(
  call: Call,
  request: v1.IOpenRequest,
  path: string,
  handleId: Uint8Array,
  seen: v1.IObservedFile,
): { readonly openHandle: v1.IOpenHandle } {
  return {
    openHandle: {
      fence: call.session.fence(),
      request: call.request,
      createGuid: request.createGuid ?? null,
      replay: call.replay,
      kind: request.kind ?? null,
      timeoutMs: request.timeoutMs ?? 0,
      share: request.share ?? "",
      path,
      desiredAccess: request.desiredAccess ?? 0,
      shareMode: request.shareMode ?? null,
      disposition: request.disposition ?? null,
      deleteOnClose: request.deleteOnClose ?? false,
      fileAttributes: request.fileAttributes ?? 0,
      wantDirectory: request.wantDirectory ?? false,
      wantFile: request.wantFile ?? false,
      lease: request.lease ?? null,
      appInstance: request.appInstance ?? null,
      channelSequence: call.channelSequence,
      observed: seen,
      blob: request.blob ?? null,
      maximalAccess: access.all,
      closeMyOrphans: request.closeMyOrphans ?? false,
      handleId,
    },
  };
}

async function opened(
  core: NodeCore,
  call: Call,
  result: v1.ICommandResult,
  { share, vfs, stat, permissions, rights }: Resolved,
  early: boolean,
): Promise<Reply> {
  const { session } = call;
  const writeThrough = await isWriteThrough(core, result.open?.handle ?? {});
  let open = result.open ?? {};
  // Until the outcome of an early create is committed, no other client can get at the file.
  let created: VfsStat | undefined;
  if (open.status === v1.OpenResult.Status.PERFORM && open.effect) {
    const { effect, promised } = open;
    const take = (response: v1.ICommandResult) => takeHandle(core, session, response);
    const acknowledge = ({ finish: { fileId }, stat: made }: Performed) => {
      created = made;
      open = { ...promised, handle: { ...promised?.handle, fileId: fileId ?? "" } };
      take({ open, revision: core.revision });
    };
    const how = writeThrough ? "first" : "unsynced";
    const finished = await (promised
      ? performEarly(core, effect, session, { take, how, vfs, acknowledge })
      : perform(core, effect, session, { take, how, vfs }));
    open = finished?.open ?? open;
  }
  const record = open.handle;
  if (!record) throw new HoldfastError(ErrorCode.INTERNAL, "the state granted an open without a handle");
  if (record.share !== share)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      `the create that is replayed was not in share ${share}`,
    );
  // A replay gets the original response; whether the handle is still open shows at its next use.
  const handle = result.repeated ? null : takenHandle(core, session, record);
  if (handle !== null) {
    handle.writeThrough &&= writeThrough;
    handle.respondsEarly = early;
    handle.createdBy = result.open?.effect?.id ?? 0;
  }
  if (!result.repeated && !open.replayed) await removeReplacedStreams(core, record, vfs);
  const isJustSeen = stat !== null && !call.wasApart && record.createAction === v1.CreateAction.OPENED;
  const now =
    created ??
    handle?.delegated?.stat ??
    (await (handle && isJustSeen ? statAgain(core, handle, vfs, stat) : statGranted(core, record, vfs)));
  if (handle?.delegated) handle.delegated.stat = now;
  core.admitReply(call.session);
  const reply = openReply(record, open, now);
  if (permissions !== null) reply.maximalAccess = rights;
  return { open: reply };
}

/** Without continuous availability a durable handle is fsynced like a non-durable one: by a flush. */
function isWriteThrough(core: NodeCore, { kind, share }: v1.IHandleRecord): boolean | Promise<boolean> {
  return kind === v1.HandleKind.DURABLE
    ? core.isContinuouslyAvailable(share ?? "")
    : kind !== v1.HandleKind.PLAIN;
}
