// In a POSIX session an open owner has one handle of a file, which later opens widen and a downgrade narrows (semantics.md P2).

import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { EventKind } from "../events.js";
import { idOf } from "../ids.js";
import { accessOf } from "../rules/access.js";
import { overwrites } from "../rules/disposition.js";
import type { OpenMode } from "../rules/share-mode.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { shareBits } from "../tables/small-fields.js";
import { fail, type Tx } from "../tx.js";
import { bytesProblem, type Problem } from "../validate.js";
import { openResult } from "./new-handle.js";

/** What an open may not ask for in its kind of session. */
export function posixOpenProblem(tx: Tx, session: SessionRow, command: Decoded<v1.IOpenHandle>): Problem {
  const { posix } = session.r;
  if (posix && (command.lease?.key.length || command.appInstance?.id.length))
    return fail(ErrorCode.NOT_SUPPORTED, "a POSIX session has neither leases nor application instances");
  if (command.openOwner.length === 0 || !tx.has("posix")) return null;
  if (!posix) return fail(ErrorCode.NOT_SUPPORTED, "only a POSIX session has open owners");
  const isPlain = !overwrites(command.disposition) && !command.deleteOnClose && !command.putsOnly;
  if (command.kind !== v1.HandleKind.PERSISTENT || !isPlain)
    return fail(
      ErrorCode.INVALID_PARAMETER,
      "an open with an owner is persistent, and neither overwrites nor deletes its file",
    );
  return bytesProblem("open owner", command.openOwner, limits.ownerBytesMax);
}

/** The handle that the owner of this open has of the file already. */
export function handleOfOwner(
  tx: Tx,
  session: SessionRow,
  { openOwner, share, observed }: Decoded<v1.IOpenHandle>,
): HandleRow | undefined {
  if (!session.r.posix || openOwner.length === 0 || !observed?.exists) return undefined;
  const owner = idOf(openOwner);
  return tx.store.handles
    .ofFile(share, observed.fileId)
    .find((handle) => handle.session === session && handle.isOpen && handle.extras?.openOwner === owner);
}

/** The access and the denials of both. */
export function unitedMode(handle: HandleRow, command: Decoded<v1.IOpenHandle>): OpenMode {
  return {
    access: handle.grantedAccess | accessOf(command),
    share: handle.shareBits & shareBits(command.shareMode),
  };
}

/** Gives an open handle another mode, under its next open sequence. */
export function changeMode(tx: Tx, handle: HandleRow, { access, share }: OpenMode): v1.ICommandResult {
  const extras = handle.more();
  // Zero stands for any.
  extras.openSequence = (extras.openSequence % 0xffff_ffff) + 1;
  handle.grantedAccess = access;
  handle.shareBits = share;
  handle.createAction = v1.CreateAction.OPENED;
  tx.touchHandle(handle);
  // The result may never reach its own node, and the others may read the file from their page cache.
  tx.emitHandle(EventKind.handleChanged, "", handle, `${handle.share}:${handle.path} changed its mode`);
  return posixResult(tx, handle);
}

/** A handle as it stands. Its locks are left out: the result may be stored. */
export function posixResult(tx: Tx, handle: HandleRow): v1.ICommandResult {
  const open = openResult(tx, handle, false);
  return { open: { ...open, handle: { ...open.handle, locks: [] }, reconnected: true } };
}

/** A close or a downgrade must not undo an open of the same owner that has overtaken it. */
export function openSequenceProblem(handle: HandleRow, expected: number): Problem {
  const present = handle.extras?.openSequence ?? 0;
  if (!handle.isPosix || expected === 0 || expected === present) return null;
  return fail(
    ErrorCode.PRECONDITION_FAILED,
    `${handle.path}: its open sequence is ${present}, not ${expected}`,
  );
}
