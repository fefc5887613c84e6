/** What the audit log is told of the calls of a file node. */
import { type Audit, type AuditEntry, noteBelow, type Trail } from "../../runtime/audit.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { octalMode } from "../../modes/mode-text.js";
import { labelsIn } from "./posix-change.js";
import { useOf } from "./rights.js";
import type { Target } from "./target.js";
import type { OpenHandle } from "../sessions/sessions.js";

type Client = Pick<AuditEntry, "protocol" | "user" | "userName" | "uid" | "asOperator" | "address">;

const REJECTIONS = new Set([ErrorCode.ACCESS_DENIED, ErrorCode.PERMISSION_DENIED]);

/** Handles whose first write is in the log. */
const written = new WeakSet<OpenHandle>();

/** A call that has ended. */
interface Ended {
  /** From before the call, which may have renamed or closed it. */
  readonly target: Target;
  readonly request: v1.IFileRequest;
  readonly response: v1.IFileResponse;
  readonly trail: Trail;
}

/** Notes opens, changes and rejections: one line for each file. */
export function auditCall(audit: Audit, client: Client, ended: Ended): void {
  const { target, request, response, trail } = ended;
  const result = resultOf(response.error);
  if (result === "failed") return;
  if (response.fetched?.files?.length) return auditFetched(audit, client, ended);
  const { share, path = "", handle } = target;
  const isNoted = result === "refused" || (client.asOperator && request.list && !request.list.streams);
  const action = actionOf(request, response) ?? (isNoted ? target.kind : null);
  if (action === null) return;
  if ((request.write || request.zero || request.allocate) && result === "ok" && handle !== undefined) {
    if (written.has(handle)) return;
    written.add(handle);
  }
  const file = share === undefined ? {} : trail.fileAt(share, path, response.open?.info?.path || undefined);
  const targetPath = (request.rename ?? request.link)?.targetPath;
  const to = targetPath ? `${share}:${trail.fileAt(share ?? "", targetPath).path}` : undefined;
  const entry = {
    ...client,
    action,
    share,
    ...file,
    to,
    ...(client.asOperator && { details: labelsSetBy(request) }),
    result,
    error: response.error?.message ?? undefined,
  };
  audit.note(entry);
  if (request.open?.deleteOnClose && result === "ok") audit.note({ ...entry, action: "delete" });
  if (trail.below.length > 0 && result !== "refused")
    noteBelow(audit, request.makeDirectory ? { ...entry, action: "write" } : entry, trail.below);
}

function labelsSetBy({ setAttributes, makeDirectory }: v1.IFileRequest): AuditEntry["details"] {
  const posix = (setAttributes ?? makeDirectory)?.posix;
  if (!posix) return undefined;
  const { mode, uid, gid } = labelsIn(posix);
  return {
    ...(uid !== undefined && { uid: String(uid) }),
    ...(gid !== undefined && { gid: String(gid) }),
    ...(mode !== undefined && { mode: octalMode(mode) }),
  };
}

function auditFetched(audit: Audit, client: Client, { target, request, response, trail }: Ended): void {
  const { share = "", path } = target;
  for (const [i, name] of (request.fetch?.names ?? []).entries()) {
    const error = trail.denied?.get(name);
    if (error === undefined && !response.fetched?.files?.[i]?.whole) continue;
    const file = trail.fileAt(share, path ? `${path}/${name}` : name);
    const result = error === undefined ? "ok" : "refused";
    audit.note({ ...client, action: "open-read", share, ...file, result, error });
  }
}

function resultOf(error: v1.IErrorDetail | null | undefined): AuditEntry["result"] {
  if (!error) return "ok";
  if (REJECTIONS.has(error.code ?? 0)) return "refused";
  return error.code === ErrorCode.OUTCOME_UNKNOWN ? "unknown" : "failed";
}

/** Null: noted only when it is rejected. */
function actionOf(request: v1.IFileRequest, response: v1.IFileResponse): string | null {
  const { open, setInfo } = request;
  if (open) return openAction(open, response.open);
  if (setInfo) return infoAction(setInfo);
  if (request.write || request.zero || request.allocate || request.put) return "write";
  // Staged files are noted with their directory, once that exists.
  if (request.stage?.files?.length) return response.error ? "write" : null;
  // A client that did not get the content opens the file next.
  if (request.fetch) return response.error || response.fetched?.whole ? "open-read" : null;
  if (request.setAttributes)
    return (request.setAttributes.size ?? null) === null ? "set-attributes" : "truncate";
  if (request.symlink) return "symlink";
  if (request.mknod) return "mknod";
  if (request.remove) return "delete";
  if (request.makeDirectory) return "mkdir";
  if (request.rename) return "rename";
  return request.link ? "link" : null;
}

function openAction(open: v1.IOpenRequest, reply: v1.IOpenReply | null | undefined): string {
  if (!reply) return `open-${useOf(open)}`;
  if (reply.createAction === v1.CreateAction.CREATED) return reply.info?.directory ? "mkdir" : "create";
  if (reply.createAction !== v1.CreateAction.OPENED) return "overwrite";
  return `open-${useOf({ desiredAccess: reply.grantedAccess ?? 0, disposition: v1.Disposition.OPEN })}`;
}

function infoAction({ deleteOnClose, endOfFile, security }: v1.ISetInfoRequest): string {
  if (security) return "set-acl";
  if (typeof deleteOnClose === "boolean") return deleteOnClose ? "delete" : "undelete";
  return (endOfFile ?? null) === null ? "set-attributes" : "truncate";
}
