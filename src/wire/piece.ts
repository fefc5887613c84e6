import { limits } from "./limits.js";

/** What stands before the data of a frame: ids, paths, tokens. Longer ones are rare. */
const HEAD_BYTES = 1_024;

const FULL_FRAME_BYTES = HEAD_BYTES + limits.pieceBytesMax;
/** As many as one SMB connection has in flight, and a few more. New memory for each piece makes V8 collect all the time. */
const SPARE_MAX = 24;

const spare: ArrayBufferLike[] = [];
const lent = new WeakSet<ArrayBufferLike>();
const withSpace = new WeakSet<ArrayBufferLike>();

/** Less than this is copied as quickly. */
const LARGE = 16 * 1024;

/** Memory for a piece of a file that leaves in a frame: what comes before it there is written before it here, without a copy. */
export function pieceOf(length: number): Buffer {
  if (length < LARGE) return Buffer.allocUnsafe(length);
  const memory =
    length === limits.pieceBytesMax ? lend() : Buffer.allocUnsafeSlow(HEAD_BYTES + length).buffer;
  withSpace.add(memory);
  return Buffer.from(memory, HEAD_BYTES, length);
}

/** All parts in a row. The result of one piece holds until the next one for the same piece. */
export function withHead(heads: readonly Uint8Array[], data: Uint8Array): Buffer {
  const length = heads.reduce((sum, head) => sum + head.length, 0);
  if (!withSpace.has(data.buffer) || data.byteOffset !== HEAD_BYTES || length > HEAD_BYTES)
    return Buffer.concat([...heads, data]);
  const whole = Buffer.from(data.buffer, HEAD_BYTES - length, length + data.length);
  let at = 0;
  for (const head of heads) {
    whole.set(head, at);
    at += head.length;
  }
  return whole;
}

/** Memory for a frame that comes in. */
export function frameMemory(length: number): Buffer {
  if (length < limits.pieceBytesMax || length > FULL_FRAME_BYTES) return Buffer.allocUnsafe(length);
  return Buffer.from(lend(), 0, length);
}

function lend(): ArrayBufferLike {
  const memory = spare.pop() ?? Buffer.allocUnsafeSlow(FULL_FRAME_BYTES).buffer;
  lent.add(memory);
  return memory;
}

/**
 * Nothing reads this piece or the frame around it any more: no write, no retry, no socket. Its memory may be handed out at once.
 * Only its one owner says so, and only on success; other memory is left to the GC. It does nothing for less than a whole piece.
 */
export function doneWith(piece: Uint8Array): void {
  if (piece.length < limits.pieceBytesMax || !lent.delete(piece.buffer)) return;
  withSpace.delete(piece.buffer);
  if (spare.length < SPARE_MAX) spare.push(piece.buffer);
}

/** It is not known who still reads this piece: its memory is never reused. */
export function neverReuse(piece: Uint8Array): void {
  lent.delete(piece.buffer);
}
