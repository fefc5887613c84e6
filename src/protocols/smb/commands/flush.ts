import type { Body, Request } from "../request.js";
import { FILE_APPEND_DATA, FILE_WRITE_DATA } from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import { EmptyResponse, FlushRequest } from "../wire/messages.js";
import { STATUS_ACCESS_DENIED } from "../wire/status.js";

/** SMB2_FLUSH (MS-SMB2 3.3.5.11). */
export async function flush(request: Request): Promise<Body> {
  const open = request.open(FlushRequest.read(request.body).FileId);
  if (open.pipe === null) {
    if ((open.grantedAccess & (FILE_WRITE_DATA | FILE_APPEND_DATA)) === 0)
      throw new SmbError(STATUS_ACCESS_DENIED);
    // Also through a persistent handle: other handles may have written to the file without an fsync.
    await request.call({ flush: { handle: open.handle } });
  }
  return EmptyResponse.write({});
}
