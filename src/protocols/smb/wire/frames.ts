import { limits } from "../../../wire/limits.js";
import { LengthFramer } from "../../framer.js";
import { MalformedMessage } from "./errors.js";
import { lengthOf } from "./layout.js";

/** The Direct TCP transport header (MS-SMB2 2.1): a zero, and the length in three bytes. */
const HEAD = 4;
/** The largest payload, with its headers. */
const MESSAGE_MAX = limits.pieceBytesMax + 1024;

/** Splits the bytes of a socket into messages. Throws MalformedMessage for an excessive length. */
export class Framer extends LengthFramer {
  constructor(onMessage: (message: Buffer) => void) {
    super(checkedLength, onMessage);
  }
}

function checkedLength(length: number): number {
  if (length > MESSAGE_MAX) throw new MalformedMessage(`a message of ${length} bytes`);
  return length;
}

/** The transport header for a message. */
export function frameOf(message: readonly Uint8Array[]): Buffer {
  const head = Buffer.allocUnsafe(HEAD);
  head.writeUInt32BE(lengthOf(message));
  return head;
}

/** The message behind its transport header, in one buffer. */
export function framed(message: readonly Uint8Array[]): Buffer {
  const frame = Buffer.allocUnsafe(HEAD + lengthOf(message));
  let at = frame.writeUInt32BE(frame.length - HEAD);
  for (const piece of message) {
    frame.set(piece, at);
    at += piece.length;
  }
  return frame;
}
