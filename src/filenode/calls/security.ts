/** Calls that read and change security descriptors, and what repeated calls need on a share with ACLs. */
import {
  decodeDescriptor,
  encodeDescriptor,
  Part,
  ACCESS_PARTS,
  ALL_PARTS,
  selectParts,
} from "../../acl/descriptor.js";
import { partsGiven } from "../../acl/inheritance.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { aclsIn, aclsOn, modesIn, permissionsOn } from "../authorize.js";
import type { Resolved } from "../resolution.js";
import type { OpenHandle } from "../sessions/sessions.js";
import type { Call, Reply } from "./call.js";
import { effectCall, throughHandle } from "./effect.js";
import { hasFirstAttempt } from "./outcome.js";
import { fileOfStream } from "../../wire/paths.js";
import { atPath } from "../files/locate.js";
import { needAccess } from "./handle-access.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { setModeByDescriptor } from "./set-mode.js";

/** The descriptor in force, as clients get it. */
export async function descriptorFor(
  core: NodeCore,
  call: Call,
  file: Pick<Resolved, "share" | "vfs" | "path">,
  directory: boolean,
  parts = ACCESS_PARTS,
): Promise<Uint8Array> {
  const permissions = await permissionsOn(core, call, file);
  return encodeDescriptor(selectParts(await permissions.descriptorOf({ path: file.path, directory }), parts));
}

/** What a share's ACLs, or a symbolic link, add to the command of an open. */
export async function aclFieldsOf(
  { permissions, path, stat, rights, link }: Resolved,
  request: v1.IOpenRequest,
): Promise<v1.IOpenHandle> {
  if (permissions === null) return link === undefined ? {} : { limitsAccess: true, maximalAccess: rights };
  // With zero the state would take what was asked for. A CREATE of a file that exists needs no right.
  if (stat !== null || fileOfStream(path) !== null)
    return { limitsAccess: true, maximalAccess: rights || access.synchronize };
  const acls = aclsIn(permissions);
  if (
    acls === null ||
    request.disposition === v1.Disposition.OPEN ||
    request.disposition === v1.Disposition.OVERWRITE
  )
    return {};
  const given = request.descriptor?.length ? decodeDescriptor(request.descriptor) : null;
  return {
    descriptor: await acls.attributeOfNew({ path, directory: request.wantDirectory ?? false }, given),
  };
}

/** Changes parts of an open file's descriptor. Each takes its own right (MS-SMB2 3.3.5.21.3). */
export async function setSecurity(
  core: NodeCore,
  call: Call,
  handle: OpenHandle,
  change: v1.ISecurityChange,
): Promise<Reply> {
  const hasModes = modesIn(await permissionsOn(core, call, handle)) !== null;
  if (fileOfStream(handle.path) !== null)
    throw new HoldfastError(ErrorCode.NOT_SUPPORTED, `${handle.path}: a stream has the ACL of its file`, {
      next: "change that",
    });
  if ((change.parts ?? 0) & ~ALL_PARTS)
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      `a security descriptor has no parts beyond ${ALL_PARTS}`,
    );
  const given = decodeDescriptor(change.descriptor ?? new Uint8Array(0));
  const parts = partsGiven(given, change.parts ?? 0);
  if (parts & (Part.DACL | Part.ATTRIBUTE)) needAccess(handle, "setDacl");
  if (parts & (Part.OWNER | Part.GROUP | Part.LABEL)) needAccess(handle, "setOwner");
  if (parts & (Part.SACL | Part.SCOPE)) needAccess(handle, "setAuditList");
  if (parts === 0) return { done: {} };
  if (hasModes) {
    if ((parts & ACCESS_PARTS) === 0)
      throw new HoldfastError(
        ErrorCode.NOT_SUPPORTED,
        `share ${handle.share} has modes, and keeps no audit lists or labels`,
      );
    return setModeByDescriptor(
      core,
      call,
      handle,
      change,
      selectParts({ ...given, dacl: given.dacl ?? null }, parts),
    );
  }
  const check = async (path: string) => {
    const entry = { path, directory: handle.record.directory ?? false };
    const permissions = aclsOn(core, call, handle);
    if (parts & Part.OWNER && given.owner !== (await permissions.descriptorOf(entry)).owner)
      permissions.checkNewOwner(path, given.owner);
    return permissions.attributeIfInherited(entry);
  };
  return effectCall(core, call, async (seenRevision) => {
    return {
      kind: v1.EffectKind.EFFECT_SET_ATTRIBUTES,
      ...throughHandle(handle),
      seenRevision,
      description: v1.SetInfoRequest.encode({ security: change }).finish(),
      descriptor: await atPath(core, handle, check),
    };
  });
}

/** Translates names and SIDs. */
export async function lookupCall(core: NodeCore, { accounts }: v1.ILookupRequest): Promise<Reply> {
  const names = accounts ?? [];
  if (names.length > limits.pageMax || names.some((name) => name.length > limits.labelBytesMax))
    throw new HoldfastError(
      ErrorCode.LIMIT_EXCEEDED,
      `a lookup takes at most ${limits.pageMax} names of ${limits.labelBytesMax} characters`,
    );
  const found: v1.IAccount[] = [];
  for (const name of names) found.push((await core.accounts.lookupName(name)) ?? {});
  return { lookup: { accounts: found } };
}

/**
 * The access of the caller's handles that created the file. A creator gets all that it asks for, whatever the new file inherits,
 * and so must the repeat of a create whose response was lost. The users of an NFS client share a principal, so there only the very
 * handle of the request counts.
 */
export async function accessAsCreator(
  core: NodeCore,
  call: Call,
  request: v1.IOpenRequest,
  path: string,
): Promise<number> {
  const { share = null, handleId } = request;
  const { handles } = await core.options.coordinator.query({ file: { share, path } });
  const granted = (handles ?? [])
    .filter(
      ({ principal, state }) =>
        principal === call.session.record.principal && state !== v1.HandleState.HANDLE_CLOSED,
    )
    .filter((handle) => handle.path === path && handle.createAction === v1.CreateAction.CREATED)
    .filter(({ id }) => !call.authSys?.isTrusted || sameBytes(id, handleId))
    .reduce((mask, { grantedAccess }) => mask | (grantedAccess ?? 0), 0);
  return granted !== 0 && (await hasFirstAttempt(core, call, request, path)) ? granted : 0;
}
