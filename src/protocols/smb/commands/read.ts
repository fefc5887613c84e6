import { limits } from "../../../wire/limits.js";
import type { Body, Request } from "../request.js";
import type { Pipe } from "../rpc/pipe.js";
import { SmbError } from "../wire/errors.js";
import { HEADER } from "../wire/header.js";
import { MAXLONGLONG, ReadRequest, ReadResponse } from "../wire/messages.js";
import {
  STATUS_BUFFER_OVERFLOW,
  STATUS_END_OF_FILE,
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_PARAMETER,
} from "../wire/status.js";
import { admit, admitFlags, CODES, FLAGS } from "../support.js";

/** SMB2_READ (MS-SMB2 3.3.5.12). */
export async function read(request: Request): Promise<Body> {
  const { Length, Offset, FileId, MinimumCount, Channel, Flags } = ReadRequest.read(request.body);
  admitFlags(FLAGS.read, Flags);
  request.verifyCreditCharge(Length);
  if (Channel !== 0 && request.isSmb3) admit<number>(CODES.channel, Channel);
  const open = request.open(FileId);
  if (open.pipe !== null) return response(readPipe(request, open.pipe, Length));
  if (open.directory) throw new SmbError(STATUS_INVALID_DEVICE_REQUEST);
  if (Length > limits.pieceBytesMax || Offset + BigInt(Length) > MAXLONGLONG)
    throw new SmbError(STATUS_INVALID_PARAMETER);
  // No file is that large.
  if (Offset > BigInt(Number.MAX_SAFE_INTEGER)) {
    if (Length > 0) throw new SmbError(STATUS_END_OF_FILE);
    return response(new Uint8Array(0));
  }
  const reply = await request.connection.backpressure.reserve(Length, () =>
    request.call({ read: { handle: open.handle, offset: Number(Offset), length: Length } }),
  );
  const data = reply.read?.data ?? new Uint8Array(0);
  if (data.length < MinimumCount || (data.length === 0 && Length > 0)) throw new SmbError(STATUS_END_OF_FILE);
  open.position = Offset + BigInt(data.length);
  return response(data);
}

/** STATUS_BUFFER_OVERFLOW tells the client that there is more. */
export function readPipe(request: Request, pipe: Pipe, maxBytes: number): Buffer {
  const data = pipe.read(maxBytes);
  if (!pipe.isEmpty) request.status = STATUS_BUFFER_OVERFLOW;
  return data;
}

function response(data: Uint8Array): Body {
  const head = ReadResponse.write({ DataOffset: HEADER + ReadResponse.length, DataLength: data.length });
  // Clients expect a byte after the fixed part even without data.
  return [head, data.length === 0 ? new Uint8Array(1) : data];
}
