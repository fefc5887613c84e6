import { fromBigInt, v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { closeOpen } from "./close.js";
import { factsOf } from "./facts.js";
import { HEADER } from "./header.js";
import { changeData } from "./kept-time.js";
import { body, bytes, part, u16, u32, u64, u8 } from "./layout.js";
import type { Body, Request } from "./request.js";
import { SmbError, Status } from "./errors.js";
import { emptyBody } from "./trees.js";

const closeRequest = body(24, { flags: u16(2), file: bytes(8, 16) });
const closeAnswer = body(60, {
  flags: u16(2),
  created: u64(8),
  accessed: u64(16),
  written: u64(24),
  changed: u64(32),
  allocated: u64(40),
  size: u64(48),
  attributes: u32(56),
});
const flushRequest = body(24, { file: bytes(8, 16) });
const readRequest = body(49, { length: u32(4), offset: u64(8), file: bytes(16, 16), least: u32(32) });
const readAnswer = body(17, { dataOffset: u8(2), length: u32(4) });
const writeRequest = body(49, { dataOffset: u16(2), length: u32(4), offset: u64(8), file: bytes(16, 16) });
const writeAnswer = body(17, { written: u32(4) });

const WANTS_FACTS = 1;
const MAY_WRITE = 0x6;
/** Offsets are signed numbers in Windows. */
const OFFSET_END = 2n ** 63n - 1n;

export async function close(request: Request): Promise<Body> {
  const { flags, file } = closeRequest.read(request.body);
  const open = request.open(file);
  await open.listed;
  const info = await closeOpen(request, open, (flags & WANTS_FACTS) === 0);
  if ((flags & WANTS_FACTS) === 0 || info === null) return closeAnswer.write({});
  const { created, written, allocated, size, attributes } = factsOf(info);
  const times = { created, accessed: written, written, changed: written };
  return closeAnswer.write({ flags, ...times, allocated, size, attributes });
}

export async function flush(request: Request): Promise<Body> {
  const open = request.open(flushRequest.read(request.body).file);
  if (open.pipe === null) {
    if ((open.access & MAY_WRITE) === 0) throw new SmbError(Status.ACCESS_DENIED);
    // What was written through a persistent handle was on the disk when it was answered.
    if (open.kind !== v1.HandleKind.PERSISTENT) await request.ask({ flush: { handle: open.handle } });
  }
  return emptyBody.write({});
}

export async function read(request: Request): Promise<Body> {
  const { length, offset, file, least } = readRequest.read(request.body);
  request.pays(length);
  const open = request.open(file);
  if (open.pipe !== null) return readAnswerOf(open.pipe.read(request, length));
  if (open.directory) throw new SmbError(Status.INVALID_DEVICE_REQUEST);
  if (length > limits.pieceBytesMax || offset + BigInt(length) > OFFSET_END)
    throw new SmbError(Status.INVALID_PARAMETER);
  // No file reaches so far.
  if (offset > BigInt(Number.MAX_SAFE_INTEGER)) {
    if (length > 0) throw new SmbError(Status.END_OF_FILE);
    return readAnswerOf(new Uint8Array(0));
  }
  const answer = await request.connection.room.for(length, () =>
    request.ask({ read: { handle: open.handle, offset: Number(offset), length } }),
  );
  const data = answer.read?.data ?? new Uint8Array(0);
  if (data.length < least || (data.length === 0 && length > 0)) throw new SmbError(Status.END_OF_FILE);
  open.position = offset + BigInt(data.length);
  return readAnswerOf(data);
}

function readAnswerOf(data: Uint8Array): Body {
  // Where nothing was asked for, clients still want a byte behind the fixed part.
  const head = readAnswer.write({ dataOffset: HEADER + 16, length: data.length });
  return data.length === 0 ? [head, new Uint8Array(1)] : [head, data];
}

export async function write(request: Request): Promise<Body> {
  const { dataOffset, length, offset, file } = writeRequest.read(request.body);
  request.pays(length);
  const data = part(request.message, dataOffset, length);
  const open = request.open(file);
  if (open.pipe !== null) open.pipe.write(data);
  else {
    if (length > limits.pieceBytesMax || offset + BigInt(length) > OFFSET_END)
      throw new SmbError(Status.INVALID_PARAMETER);
    // It may have to wait until others have given up what they cache. No file reaches beyond, where nothing may be written.
    if (length > 0 || offset <= BigInt(Number.MAX_SAFE_INTEGER))
      await changeData(request, open, () =>
        request.ask({ write: { handle: open.handle, offset: fromBigInt(offset), data } }, { waits: true }),
      );
  }
  return writeAnswer.write({ written: length });
}
