import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { askAny } from "../admin/ask.js";
import { type CliContext, usageError } from "./context.js";
import { hex } from "../wire/format.js";
import { ambiguous } from "../wire/ambiguous.js";

/**
 * The id of a handle by any unique prefix of it. `name`: what the word is called, for the error. `includeClosed`: one that is
 * closed and still known counts, too.
 */
export async function fullHandle(
  context: CliContext,
  prefix: string,
  name: string,
  includeClosed = false,
): Promise<Uint8Array> {
  if (!/^[0-9a-f]{1,32}$/i.test(prefix))
    throw usageError(`${name} ${prefix} is not a handle id`, "holdfast handles");
  const reply = await askAny(context, "ListHandles", { id: prefix.toLowerCase(), includeClosed });
  const ids = reply.handles.map((handle) => handle.id);
  const [first, ...more] = ids;
  if (first === undefined) {
    throw new HoldfastError(ErrorCode.UNKNOWN_HANDLE, `no handle begins with ${prefix}`, {
      next: "holdfast handles",
    });
  }
  if (more.length > 0) throw ambiguous("handles", prefix, ids.map(hex), "holdfast handles");
  return first;
}
