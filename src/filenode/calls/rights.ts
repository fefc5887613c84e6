import { FILE_REQUESTS, OPEN_FIELDS, WRITES_DATA } from "../../access/table.js";
import { access } from "../../wire/access.js";
import { copyOf } from "../../wire/copy.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import type { Use } from "../resolution.js";
import { checkShareRight } from "../resolve.js";
import type { Call } from "./call.js";
import { targetOf } from "./target.js";

/**
 * Checks a call against its row in the authorization table, with current permissions. Throws ACCESS_DENIED;
 * returns the request as it is to be served.
 */
export function authorize(core: NodeCore, call: Call, request: v1.IFileRequest): v1.IFileRequest {
  if (!core.isRestricted) return request;
  const target = targetOf(call.session, call.channel, request);
  // Without a body, a share or an open handle, it is rejected by what serves it.
  if (target?.share === undefined) return request;
  const who = FILE_REQUESTS[target.kind];
  if (who === "client") return request;
  checkIngress(core, call, target.share);
  const { open, lock, posixLock } = request;
  const locks = posixLock ? [{ ...posixLock.lock, unlock: !!posixLock.unlock }] : lock?.elements;
  const writes = who !== "reader" || (open && useOf(open) === "write") || locks?.some(isExclusive);
  const right = checkShareRight(core, core.identityOf(call.session), target.share, writes ? "write" : "read");
  return open && right === "read" ? copyOf(request, { open: forReader(open) }) : request;
}

/** Throws ACCESS_DENIED unless the share's `networks` and `encrypt` allow the way by which this call has come. */
export function checkIngress(core: NodeCore, { ingress }: Pick<Call, "ingress">, share: string): void {
  const rejection = ingress === undefined ? "" : core.exposureOf(share).rejection(ingress);
  if (rejection === "") return;
  throw new HoldfastError(ErrorCode.ACCESS_DENIED, rejection, {
    next: "an operator can change that: networks and encrypt of the share",
  });
}

const isExclusive = ({ exclusive, unlock }: v1.ILockElement): boolean => !!exclusive && !unlock;

const ROWS = Object.values(OPEN_FIELDS).filter((row) => row !== "reader");

/** What an open is to the share, if a file is there. */
export function useOf(open: v1.IOpenRequest): Use {
  return ROWS.some((row) => "forWriters" in row && row.forWriters(open)) ? "write" : "read";
}

/** An open of an existing file, as far as its ACL lets the user hold others off. It gives a reader no more than a share does. */
export function withinAcl(open: v1.IOpenRequest, rights: number): v1.IOpenRequest {
  if (rights & WRITES_DATA) return open;
  // MAXIMUM_ALLOWED is cut to the ACL's rights later.
  const narrowed = copyOf(forReader(open), { desiredAccess: open.desiredAccess ?? 0 });
  if ((rights & (access.readData | access.execute)) === 0) narrowed.lease = null;
  return narrowed;
}

function forReader(open: v1.IOpenRequest): v1.IOpenRequest {
  const narrowed = copyOf(open);
  for (const row of ROWS) if ("forReaders" in row) Object.assign(narrowed, row.forReaders(open));
  return narrowed;
}
