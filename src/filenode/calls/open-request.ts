/** What an open request means: the access that it needs, the dispositions that a file forbids, and its command. */
import { WRITES_DATA } from "../../access/table.js";
import { mapGeneric } from "../../acl/rights.js";
import { isAdministrator } from "../../auth/identity.js";
import { writeProtected } from "../../vfs/previous-versions.js";
import { access } from "../../wire/access.js";
import { KEPT_ATTRIBUTES } from "../../wire/attributes.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isInSnapshot } from "../../wire/paths.js";
import type { Resolved, Wanted } from "../resolution.js";
import { isSpecial } from "../../vfs/special-files.js";
import type { NodeCore } from "../core.js";
import { type Call, commandOf } from "./call.js";
import { hasNoContent, labelsOfNew } from "./posix-change.js";
import { useOf } from "./rights.js";

const { CREATE, OPEN, OPEN_IF, OVERWRITE, OVERWRITE_IF, SUPERSEDE } = v1.Disposition;

function truncates({ disposition }: v1.IOpenRequest): boolean {
  return disposition === OVERWRITE || disposition === OVERWRITE_IF;
}

export function replacesContent(request: v1.IOpenRequest): boolean {
  return truncates(request) || request.disposition === SUPERSEDE;
}

export function wantedBy(request: v1.IOpenRequest): Wanted {
  const { disposition, wantDirectory } = request;
  const needs = { access: accessNeeded(request), needsAnyRight: disposition !== CREATE };
  const wanted = {
    use: useOf(request),
    opens: true,
    allowsStream: true,
    isIo: !request.openOwner?.length,
    ...needs,
  };
  if (disposition === OPEN) return { allowsRoot: true, ...wanted };
  return { creates: wantDirectory ? "directory" : "file", ...wanted };
}

/** Of a file that exists (MS-FSA 2.1.5.1.2). A CREATE fails there for another reason. */
function accessNeeded(request: v1.IOpenRequest): number {
  const { disposition } = request;
  const asked = request.desiredAccess ?? 0;
  if (disposition === CREATE) return 0;
  if (disposition === OPEN || disposition === OPEN_IF) return asked;
  return asked | access.writeData | (truncates(request) ? 0 : access.delete);
}

/** A handle for locks alone passes the handles of absent clients, so its open must leave the file as it is. */
function checkLocksOnly(request: v1.IOpenRequest): void {
  const { locksOnly, putsOnly, deleteOnClose, lease, appInstance } = request;
  if (locksOnly && (!putsOnly || replacesContent(request) || deleteOnClose || lease || appInstance))
    throw new HoldfastError(
      ErrorCode.INVALID_PARAMETER,
      "locks_only needs puts_only, and allows no overwrite, delete on close, lease or application instance",
    );
}

/** Rejects an open that would change a snapshot, delete what a symbolic link leads to, or overwrite a hidden file unawares. */
export function checkDisposition({ path, link, stat }: Resolved, request: v1.IOpenRequest): void {
  const { deleteOnClose, fileAttributes, sparesMarked } = request;
  checkLocksOnly(request);
  if (isInSnapshot(path) && (deleteOnClose || replacesContent(request))) throw writeProtected(path);
  if (isSpecial(stat) && request.disposition !== CREATE) throw hasNoContent(path);
  if (link !== undefined && deleteOnClose)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${link} is a symbolic link: delete it without access to the data`,
    );
  if (sparesMarked && truncates(request) && (stat?.marks ?? 0) & KEPT_ATTRIBUTES & ~(fileAttributes ?? 0))
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${path} is hidden or a system file: name that to overwrite it`,
    );
}

/** What a privilege adds to an open, and what the read-only attribute takes from MAXIMUM_ALLOWED (MS-FSA 2.1.5.1.2.1). */
export function accessBeyondAcl(
  core: NodeCore,
  { session }: Call,
  { stat }: Resolved,
  command: v1.IOpenHandle,
): v1.IOpenHandle {
  const asked = command.desiredAccess ?? 0;
  const fields: v1.IOpenHandle = {};
  if (asked & access.systemSecurity && isAdministrator(core.identityOf(session)))
    fields.systemSecurity = true;
  const onlyOptions = asked & access.maximumAllowed && !(mapGeneric(asked) & WRITES_DATA);
  if (stat?.readOnly && onlyOptions) {
    fields.limitsAccess = true;
    fields.maximalAccess = (command.maximalAccess ?? 0) & ~WRITES_DATA;
  }
  return fields;
}

export function openCommand(
  core: NodeCore,
  call: Call,
  request: v1.IOpenRequest,
  path: string,
  handleId: Uint8Array,
  seen: v1.IObservedFile,
): v1.IOpenHandle {
  // Only the NFS server answers recalls. A snapshot is removed without one.
  const mayDelegate = call.authSys && !isInSnapshot(path);
  return {
    ...commandOf(call),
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
    ...labelsOfNew(core, call, request),
    ...(call.authSys?.isTrusted && { uid: call.authSys.uid }),
    ...(mayDelegate && request.nfsDelegationId && { nfsDelegationId: request.nfsDelegationId }),
    ...(request.putsOnly && { putsOnly: true }),
    ...(request.locksOnly && { locksOnly: true }),
  };
}
