import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import type { v1 } from "../../../wire/index.js";
import { fileInformation } from "../file-information.js";
import type { Open } from "../model.js";
import type { Body, Request } from "../request.js";
import { CloseRequest, CloseResponse, SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB } from "../wire/messages.js";
import { admitFlags, FLAGS } from "../support.js";

/** SMB2_CLOSE (MS-SMB2 3.3.5.10). */
export async function close(request: Request): Promise<Body> {
  const { Flags, FileId } = CloseRequest.read(request.body);
  const open = request.open(FileId);
  if (open.listed !== null) await open.listed;
  const wantsAttributes = (admitFlags(FLAGS.close, Flags) & SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB) !== 0;
  const info = await closeOpen(request, open, !wantsAttributes);
  return CloseResponse.write(wantsAttributes && info !== null ? { Flags, ...fileInformation(info) } : {});
}

/** Some of them may be closed already. */
export async function closeAll(request: Request, opens: readonly Open[]): Promise<void> {
  await Promise.allSettled(opens.map((open) => closeOpen(request, open)));
}

/** Returns the file's metadata at the close, if it is known. */
async function closeOpen({ session }: Request, open: Open, briefly = false): Promise<v1.IFileInfo | null> {
  session.opens.remove(open);
  if (open.pipe !== null || open.gone !== null) return null;
  // LastWriteTime is restored through the handle.
  if (open.stickyWriteTime !== null) await open.stickyWriteTime.settled();
  try {
    const response = await session.caller.call({ close: { handle: open.handle, briefly } }, { once: true });
    return response.close?.info ?? null;
  } catch (error) {
    // The handle is closed, and the directory stays (MS-FSA 2.1.5.5). An rmdir that lost a race with a create must fail, though.
    const stays = error instanceof HoldfastError && error.code === ErrorCode.DIRECTORY_NOT_EMPTY;
    if (stays && !open.hasDisposition) return null;
    throw error;
  }
}
