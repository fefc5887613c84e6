/** What the audit log is told of the calls of a file node. */
import type { Audit, AuditEntry } from "../../runtime/audit.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { useOf } from "./rights.js";
import type { Target } from "./target.js";
import type { OpenHandle } from "../sessions/sessions.js";

type Client = Pick<AuditEntry, "protocol" | "user" | "address">;

const REJECTIONS = new Set([ErrorCode.ACCESS_DENIED, ErrorCode.PERMISSION_DENIED]);

/** Handles whose first write is in the log. */
const written = new WeakSet<OpenHandle>();

/** Notes opens, changes and rejections. `target` is from before the call, which may have renamed or closed it. */
export function auditCall(
  audit: Audit,
  client: Client,
  target: Target,
  request: v1.IFileRequest,
  response: v1.IFileResponse,
): void {
  const result = resultOf(response.error);
  if (result === "failed") return;
  const { share, handle } = target;
  const action = actionOf(request, response) ?? (result === "refused" ? target.kind : null);
  if (action === null) return;
  if ((request.write || request.zero) && result === "ok" && handle !== undefined) {
    if (written.has(handle)) return;
    written.add(handle);
  }
  const targetPath = (request.rename ?? request.link)?.targetPath;
  const to = targetPath ? `${share}:${absolute(targetPath)}` : undefined;
  const error = response.error?.message ?? undefined;
  for (const name of pathsOf(target, request, response)) {
    const path = share === undefined ? undefined : absolute(name);
    audit.note({ ...client, action, share, path, to, result, error });
    if (request.open?.deleteOnClose && result === "ok")
      audit.note({ ...client, action: "delete", share, path, result });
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
  if (request.write || request.zero || request.put || request.stage?.files?.length) return "write";
  if (request.fetch) return "open-read";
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

/** One call may bring or take many small files of a directory. */
function pathsOf({ path = "" }: Target, request: v1.IFileRequest, response: v1.IFileResponse): string[] {
  const names = request.fetch?.names ?? request.stage?.files?.map(({ name }) => name ?? "") ?? [];
  if (names.length > 0 && !response.error) return names.map((name) => `${path}/${name}`);
  // In the case that the storage has.
  return [response.open?.info?.path || path];
}

function absolute(path: string): string {
  return `/${path.replace(/^\/+/, "")}`;
}
