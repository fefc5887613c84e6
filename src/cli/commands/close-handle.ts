import { setTimeout as sleep } from "node:timers/promises";
import { askAny, askInTurn } from "../../admin/ask.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { duration, hex, printable } from "../../wire/format.js";
import type { CliContext } from "../context.js";
import { EXIT } from "../exit-codes.js";
import { fullHandle } from "../handle-id.js";
import { nowOf, type NowOptions } from "../now.js";
import { printResponse } from "../output.js";
import { requestedBy } from "./schedule.js";

const POLL_MS = 200;

/**
 * `holdfast handles close`: for a handle that stands in the way and whose client will not let go (semantics.md H 23). What
 * runs on it ends first; afterwards nothing lands through it, its locks are free, and its client gets FILE_CLOSED. The holder
 * of a named lock is revoked, and the command waits for its release or its timeout.
 */
export async function closeHandle(context: CliContext, prefix: string, options: NowOptions): Promise<number> {
  const how = { ...nowOf(options), requestedBy: requestedBy() };
  const handleId = await fullHandle(context, prefix, "the handle", true);
  const handle = hex(handleId);
  const find = async () => (await askAny(context, "ListHandles", { id: handle })).handles[0];
  const before = await find();
  const result = await askInTurn(context, "CloseHandle", { handleId, ...how });
  if (result.error) throw HoldfastError.fromDetail(result.error);
  if (result.namedLock) await untilGone(context, result.namedLock.timeoutMs, find);
  const closed = result.handle ?? before;
  const file = closed ? `${closed.share}:/${closed.path}` : "";
  printResponse(
    context,
    { kind: "HandleClose", handle, file },
    file === "" ? `${handle} closed` : `${handle} closed, of ${printable(file)}`,
  );
  return EXIT.ok;
}

async function untilGone(
  context: CliContext,
  timeoutMs: number,
  find: () => Promise<unknown>,
): Promise<void> {
  context.say(`the holder's renewals have ended: waiting up to ${duration(timeoutMs)} for it to let go`);
  // A new leader begins the holder's timeout again.
  const untilMs = performance.now() + 2 * timeoutMs + context.timeoutMs;
  while (await find()) {
    if (performance.now() > untilMs)
      throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "the holder is revoked, and still has the lock", {
        next: "holdfast status",
      });
    await sleep(POLL_MS);
  }
}
