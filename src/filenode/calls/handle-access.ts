/** The rows of HANDLE_CALLS: what a call may do with a handle goes by the access that its open was granted. */
import { HANDLE_CALLS, type HandleCall, type HandleRow, WRITES_DATA } from "../../access/table.js";
import { access } from "../../wire/access.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { NodeCore } from "../core.js";
import { atPath } from "../files/locate.js";
import { permissionsOn } from "../authorize.js";
import type { Caller } from "../resolution.js";
import type { OpenHandle } from "../sessions/sessions.js";

export function needAccess({ record, path, access: has }: OpenHandle, name: HandleCall): void {
  const { is, granted, verb }: HandleRow = HANDLE_CALLS[name];
  if (record.locksOnly && is !== "lock" && name !== "stat")
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${verb} ${path}: the handle is for locks alone`);
  if (granted === undefined) return;
  if (record.putsOnly && is === "change" && granted & WRITES_DATA && name !== "put")
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `${verb} ${path}: the handle is for whole content`, {
      next: "put the content",
    });
  if ((has & granted) === 0)
    throw new HoldfastError(
      ErrorCode.ACCESS_DENIED,
      `${verb} ${path}: the handle was opened without this right (granted 0x${has.toString(16)})`,
    );
}

/** The share's `writers` have been checked by the row of the request. */
export async function needWriter(core: NodeCore, caller: Caller, handle: OpenHandle): Promise<void> {
  if (handle.access & WRITES_DATA || core.aclMode(handle.share) === "off") return;
  await atPath(core, handle, async (path) => {
    const permissions = await permissionsOn(core, caller, handle);
    await permissions.check({ path, directory: !!handle.record.directory }, access.writeData);
  });
}
