/** The calls by which a client without chmod changes the mode of an open file, on a share with modes. */
import type { Descriptor } from "../../acl/descriptor.js";
import { modeOfCopy } from "../../modes/copies.js";
import type { Change } from "../../modes/rules.js";
import { v1 } from "../../wire/index.js";
import { fileOfStream } from "../../wire/paths.js";
import { modesOn } from "../authorize.js";
import type { NodeCore } from "../core.js";
import { atPath } from "../files/locate.js";
import type { ModePermissions } from "../modes.js";
import type { Entry } from "../permissions.js";
import type { OpenHandle } from "../sessions/sessions.js";
import { type Call, handleOf, type Reply } from "./call.js";
import { effectCall, throughHandle } from "./effect.js";
import { encodedChange } from "./posix-change.js";

/** `given` has only the parts that `security` changes. */
export async function setModeByDescriptor(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  security: v1.ISecurityChange,
  given: Descriptor,
): Promise<Reply> {
  const { sids } = core.identityOf(call.session);
  const change = await withModes(core, call, handle, (modes, entry) => modes.changeFor(entry, given, sids));
  return setLabels(core, call, handle, { security }, change);
}

/** Closes a file that the handle has created to those who may not read its original. An older file keeps its mode, as with cp(1). */
export async function protectCopy(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  copyOf: v1.IHandleId,
): Promise<Reply> {
  const source = handleOf(call.session, copyOf);
  const isNew = handle.record.createAction === v1.CreateAction.CREATED && fileOfStream(handle.path) === null;
  if (!isNew || [handle, source].some(({ share }) => core.aclMode(share) !== "modes")) return { done: {} };
  const inodeOf = (of: OpenHandle) => withModes(core, call, of, (modes, entry) => modes.inodeOf(entry));
  const made = await inodeOf(handle);
  const mode = modeOfCopy(made, await inodeOf(source));
  if (mode === made.mode) return { done: {} };
  await withModes(core, call, handle, (modes, entry) => modes.checkChange(entry, { mode }));
  return setLabels(core, call, handle, { copyOf }, { mode, gid: made.gid });
}

function withModes<T>(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  use: (modes: ModePermissions, entry: Entry) => Promise<T>,
): Promise<T> {
  return atPath(core, handle, (path) =>
    use(modesOn(core, call, handle.share, handle.vfs), { path, directory: !!handle.record.directory }),
  );
}

/** A retry is known by what was `asked`. It may come to another change, so that goes into `labels`, which the state does not compare. */
function setLabels(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  asked: v1.ISetInfoRequest,
  { mode, uid, gid }: Change,
): Promise<Reply> {
  return effectCall(core, call, async () => ({
    kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES,
    ...throughHandle(handle),
    description: v1.SetInfoRequest.encode(asked).finish(),
    posixAttributes: encodedChange({}),
    labels: v1.PosixAttributes.encode({ mode: mode ?? null, uid: uid ?? null, gid: gid ?? null }).finish(),
  }));
}
