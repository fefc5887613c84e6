import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { enterSession } from "../steps/fence.js";
import { rejectOnce } from "../steps/reply-cache.js";
import { SessionRow } from "../tables/sessions.js";
import { fail, failed, type Tx } from "../tx.js";

/** Stores the error with which a session's owner has rejected a call (semantics.md B8). */
export function rejectCall(tx: Tx, command: Decoded<v1.IRejectCall>): v1.ICommandResult {
  if (!tx.has("storedRejections"))
    return fail(ErrorCode.UNSUPPORTED_VERSION, "the log stores rejections from cluster version 14 on");
  const session = enterSession(tx, command.fence, { whileFrozen: true, whileTakenOver: true });
  return session instanceof SessionRow ? rejectOnce(tx, session, command) : failed(session);
}
