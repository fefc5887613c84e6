import type { v1 } from "../../wire/index.js";
import type { Open } from "./opens.js";
import type { Request } from "./request.js";

/** Closes what a client has open; answers what the file is then, if it is known. */
export async function closeOpen(
  { session }: Request,
  open: Open,
  briefly = false,
): Promise<v1.IFileInfo | null> {
  session.opens.remove(open);
  if (open.pipe !== null || open.gone !== null) return null;
  // A time is put back through the handle.
  if (open.keptTime !== null) await open.keptTime.settled();
  const { close } = await session.caller.call({ close: { handle: open.handle, briefly } }, { once: true });
  return close?.info ?? null;
}

/** The same for several, of which some may be closed already. */
export async function closeAll(request: Request, opens: readonly Open[]): Promise<void> {
  await Promise.allSettled(opens.map((open) => closeOpen(request, open)));
}
