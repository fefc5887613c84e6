import { fromBigInt, v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { asksWriteThrough } from "../../../wire/open-mode.js";
import { doneWith } from "../../../wire/piece.js";
import type { Body, Request } from "../request.js";
import { SmbError } from "../wire/errors.js";
import { part } from "../wire/layout.js";
import {
  MAXLONGLONG,
  SMB2_WRITEFLAG_WRITE_THROUGH,
  SMB2_WRITEFLAG_WRITE_UNBUFFERED,
  WriteRequest,
  WriteResponse,
} from "../wire/messages.js";
import { STATUS_INVALID_PARAMETER } from "../wire/status.js";
import { admit, admitFlags, CODES, FLAGS } from "../support.js";

/** SMB2_WRITE (MS-SMB2 3.3.5.13). */
export async function write(request: Request): Promise<Body> {
  const { DataOffset, Length, Offset, FileId, Channel, Flags } = WriteRequest.read(request.body);
  request.verifyCreditCharge(Length);
  if (Channel !== 0 && request.isSmb3) admit<number>(CODES.channel, Channel);
  const syncs =
    admitFlags(FLAGS.write, Flags) & (SMB2_WRITEFLAG_WRITE_THROUGH | SMB2_WRITEFLAG_WRITE_UNBUFFERED);
  const data = part(request.message, DataOffset, Length);
  const open = request.open(FileId);
  if (open.pipe !== null) await open.pipe.write(data);
  else {
    if (Length > limits.pieceBytesMax || Offset + BigInt(Length) > MAXLONGLONG)
      throw new SmbError(STATUS_INVALID_PARAMETER);
    // An empty write succeeds at any offset. Another may wait for lease breaks.
    if (Length > 0 || Offset <= BigInt(Number.MAX_SAFE_INTEGER))
      await request.changeData(open, () =>
        request.call(
          { write: { handle: open.handle, offset: fromBigInt(Offset), data, appendSuffices: true } },
          { waits: true },
        ),
      );
    const isSynced = open.kind === v1.HandleKind.PERSISTENT || asksWriteThrough(open.mode);
    if (syncs && !isSynced) await request.call({ flush: { handle: open.handle } });
    // The buffer is that of the whole message, which the other requests of a compound may still need.
    if (request.header.NextCommand === 0 && request.message.byteOffset === 0) doneWith(data);
  }
  return WriteResponse.write({ Count: Length });
}
