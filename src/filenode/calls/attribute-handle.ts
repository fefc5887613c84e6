/**
 * A user who may list a directory may read the attributes of its entries, whatever their ACLs say (MS-FSA 2.1.5.1.2.1), and SMB
 * needs a handle for that. The state never hears of such a handle, so it cannot keep a file from being renamed, replaced or deleted.
 */
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import type { VfsStat } from "../../vfs/api.js";
import type { NodeCore } from "../core.js";
import { fileInfo } from "../files/handles.js";
import { idKey } from "../ids.js";
import type { Resolved } from "../resolution.js";
import type { Call, Reply } from "./call.js";
import { targetOf } from "./target.js";

const ATTRIBUTES = access.readAttributes | access.synchronize;

/** True if the ACLs leave the user nothing else of a file that the open has found. */
export function isForAttributes(
  file: Resolved,
  { disposition }: v1.IOpenRequest,
): file is Resolved & { stat: VfsStat } {
  return file.stat !== null && (file.rights & ~ATTRIBUTES) === 0 && disposition !== v1.Disposition.CREATE;
}

export function openForAttributes(
  core: NodeCore,
  { session }: Call,
  { share, path, stat, rights }: Resolved & { stat: VfsStat },
  { wantDirectory, wantFile, deleteOnClose }: v1.IOpenRequest,
  handleId: Uint8Array,
): Reply {
  if (stat.directory && wantFile)
    throw new HoldfastError(ErrorCode.FILE_IS_A_DIRECTORY, `${path} is a directory`);
  if (!stat.directory && wantDirectory)
    throw new HoldfastError(ErrorCode.NOT_A_DIRECTORY, `${path} is not a directory`);
  if (deleteOnClose) throw denied(path);
  if (session.handles.has(idKey(handleId)))
    throw new HoldfastError(ErrorCode.INVALID_ARGUMENT, "the handle id was used before");
  const info = fileInfo(path, stat);
  session.attributeHandles.set(idKey(handleId), { share, info });
  const handle = { persistent: new Uint8Array(handleId), volatile: 1 };
  const [createAction, kind] = [v1.CreateAction.OPENED, v1.HandleKind.PLAIN];
  return { open: { handle, createAction, kind, info, grantedAccess: ATTRIBUTES, maximalAccess: rights } };
}

/** Serves a call on such a handle, with the attributes of its open. Null: the call is about something else. */
export function callForAttributes(
  core: NodeCore,
  { session, channel }: Call,
  request: v1.IFileRequest,
): Reply | null {
  if (session.attributeHandles.size === 0) return null;
  const key = targetOf(session, channel, request)?.key ?? "";
  const info = session.attributeHandles.get(key)?.info;
  if (info === undefined) return null;
  if (request.stat && !request.stat.descriptor) return { stat: { info } };
  if (!request.close) throw denied(info.path ?? "");
  session.attributeHandles.delete(key);
  return { close: { info } };
}

function denied(path: string): HoldfastError {
  return new HoldfastError(
    ErrorCode.ACCESS_DENIED,
    `/${path}: its ACL allows no more than reading its attributes`,
  );
}
