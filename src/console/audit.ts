import type { Audit, AuditEntry } from "../runtime/audit.js";
import { ErrorCode, type HoldfastError } from "../wire/errors.js";

/** Other routes are noted only when they are rejected. */
const ACTIONS: Readonly<Record<string, string>> = {
  "GET /file": "open-read",
  "PUT /file": "write",
  "DELETE /file": "delete",
  "POST /folder": "mkdir",
  "POST /owned-directory": "mkdir",
  "POST /permissions": "set-attributes",
  "POST /restore": "restore",
  "POST /rename": "rename",
  "POST /change": "change",
  "POST /user": "change",
  "POST /share": "change",
  "GET /audit": "read-audit",
};

/** The page begins no download whose pass was rejected. */
const REJECTED_AS: Readonly<Record<string, string>> = { "GET /download-pass": "open-read" };

/** A request that has ended. The nodes that did the work note it too, but see only this node's address. */
export interface Served {
  readonly person: string;
  readonly address: string;
  readonly route: string;
  readonly url: URL;
  /** Of a change of the cluster. */
  details?: Readonly<Record<string, string>>;
}

export function auditRequest(
  audit: Audit,
  { person, address, route, url, details }: Served,
  error?: HoldfastError,
): void {
  const result = resultOf(error);
  const action = ACTIONS[route] ?? (result === "refused" ? (REJECTED_AS[route] ?? route) : null);
  if (action === null) return;
  const [, share, path] = /^([^:]*):\/*(.*)$/s.exec(url.searchParams.get("path") ?? "") ?? [];
  audit.note({
    protocol: "console",
    user: person,
    address,
    action,
    share,
    path: path === undefined ? undefined : `/${path}`,
    to: url.searchParams.get("to") ?? undefined,
    details,
    result,
    error: error?.message,
  });
}

function resultOf(error: HoldfastError | undefined): AuditEntry["result"] {
  if (error === undefined) return "ok";
  if (error.code === ErrorCode.ACCESS_DENIED || error.code === ErrorCode.PERMISSION_DENIED) return "refused";
  return error.code === ErrorCode.OUTCOME_UNKNOWN ? "unknown" : "failed";
}
