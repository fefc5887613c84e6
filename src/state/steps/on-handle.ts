import type { Decoded } from "../../wire/decoded.js";
import type { v1 } from "../../wire/index.js";
import { type Id, idOf } from "../ids.js";
import type { HandleRow } from "../tables/handle-row.js";
import type { SessionRow } from "../tables/sessions.js";
import { failed, type Tx } from "../tx.js";
import { enterHandle } from "./fence.js";
import { onceOnly } from "./reply-cache.js";

/** What every command of a client on one handle carries. */
interface OnHandle {
  readonly fence: Decoded<v1.IFence> | null;
  readonly request: Decoded<v1.IRequestId> | null;
  readonly handleId: Uint8Array;
}

/** Lets the owner's command at its handle, and runs it at most once. */
export function onHandleOnce(
  tx: Tx,
  command: OnHandle,
  identity: () => Uint8Array,
  run: (session: SessionRow, handle: HandleRow, digest: Id) => v1.ICommandResult,
): v1.ICommandResult {
  const id = idOf(command.handleId);
  // The command may have been acknowledged before the session was frozen.
  const found = enterHandle(tx, command.fence, id, {
    whileFrozen: tx.store.handles.byId.get(id)?.sole ?? false,
  });
  if (!("handle" in found)) return failed(found);
  const { session, handle } = found;
  return onceOnly(tx, session, command, identity, (digest) => run(session, handle, digest));
}
