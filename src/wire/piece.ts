import { limits } from "./limits.js";

/** What stands before the data of a frame: ids, paths, tokens. Longer ones are rare. */
const HEAD_BYTES = 1_024;

const withRoom = new WeakSet<ArrayBufferLike>();

/** Less than this is copied as quickly. */
const LARGE = 16 * 1024;

/** Memory for a piece of a file that leaves in a frame: what comes before it there is written before it here, without a copy. */
export function pieceOf(length: number): Buffer {
  if (length < LARGE) return Buffer.allocUnsafe(length);
  const memory = Buffer.allocUnsafeSlow(HEAD_BYTES + length);
  withRoom.add(memory.buffer);
  return memory.subarray(HEAD_BYTES);
}

/** All parts in a row. The result of one piece holds until the next one for the same piece. */
export function withHead(heads: readonly Uint8Array[], data: Uint8Array): Buffer {
  const length = heads.reduce((sum, head) => sum + head.length, 0);
  if (!withRoom.has(data.buffer) || data.byteOffset !== HEAD_BYTES || length > HEAD_BYTES)
    return Buffer.concat([...heads, data]);
  const whole = Buffer.from(data.buffer, HEAD_BYTES - length, length + data.length);
  let at = 0;
  for (const head of heads) {
    whole.set(head, at);
    at += head.length;
  }
  return whole;
}

const FULL_FRAME_BYTES = HEAD_BYTES + limits.pieceBytesMax;
const SPARE_MAX = 8;
const spare: ArrayBufferLike[] = [];
const lent = new WeakSet<ArrayBufferLike>();

/** Memory for a frame that comes in. */
export function frameMemory(length: number): Buffer {
  if (length < limits.pieceBytesMax || length > FULL_FRAME_BYTES) return Buffer.allocUnsafe(length);
  const memory = spare.pop() ?? Buffer.allocUnsafeSlow(FULL_FRAME_BYTES).buffer;
  lent.add(memory);
  return Buffer.from(memory, 0, length);
}

/** Nothing looks at this piece any more: the next frame may have its memory. New memory for each makes the engine collect all the time. */
export function doneWith(piece: Uint8Array): void {
  if (piece.length === limits.pieceBytesMax && lent.delete(piece.buffer) && spare.length < SPARE_MAX)
    spare.push(piece.buffer);
}
