import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { specificAccess } from "../rules/access.js";
import { noteChanged } from "../steps/changes.js";
import { unknownHandle } from "../steps/fence.js";
import { onHandleOnce } from "../steps/on-handle.js";
import { changeMode, openSequenceProblem } from "../steps/posix-opens.js";
import { mayAppend, noteWriterGone } from "../steps/write-barriers.js";
import type { HandleRow } from "../tables/handle-row.js";
import { shareBits } from "../tables/small-fields.js";
import { fail, failed, type Tx } from "../tx.js";

/** A handle of a POSIX session gives up access or denials. Its locks stay (semantics.md P2). */
export function downgradeHandle(tx: Tx, command: Decoded<v1.IDowngradeHandle>): v1.ICommandResult {
  if (!tx.has("posix")) return fail(ErrorCode.UNSUPPORTED_VERSION, "the cluster has no POSIX sessions yet");
  return onHandleOnce(
    tx,
    command,
    () => v1.DowngradeHandle.encode({ ...command, fence: null }).finish(),
    (_session, handle) => downgrade(tx, handle, command),
  );
}

function downgrade(tx: Tx, handle: HandleRow, command: Decoded<v1.IDowngradeHandle>): v1.ICommandResult {
  if (!handle.isOpen || !handle.isConnected) return failed(unknownHandle(handle.session, handle.id));
  if (!handle.isPosix) return fail(ErrorCode.NOT_SUPPORTED, "only a POSIX session has downgrades");
  const overtaken = openSequenceProblem(handle, command.ifOpenSequence);
  if (overtaken !== null) return overtaken;
  const access = specificAccess(command.desiredAccess);
  const share = shareBits(command.shareMode);
  if ((access & ~handle.grantedAccess) !== 0 || (handle.shareBits & ~share) !== 0)
    return fail(ErrorCode.INVALID_PARAMETER, `${handle.path}: a downgrade adds neither access nor denials`, {
      next: "open the file again",
    });
  if (mayAppend(handle) && !mayAppend({ grantedAccess: access })) {
    // Its close will not be taken for that of a writer.
    noteWriterGone(tx, handle);
    noteChanged(tx, handle);
  }
  tx.wakeHandle(handle);
  return changeMode(tx, handle, { access, share });
}
