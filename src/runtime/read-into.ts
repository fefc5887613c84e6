import type { Socket } from "node:net";

/** Takes the bytes of a socket. */
export interface Reader {
  /** Where the rest of a message belongs that has begun; undefined between messages. */
  rest(): Buffer | undefined;
  /** Bytes that have arrived, in `rest` or elsewhere. They are overwritten after the call, so it copies what it keeps. */
  take(bytes: Buffer): void;
}

/** All sockets read into it between messages. */
const scratch = Buffer.allocUnsafeSlow(64 * 1024);

/**
 * Reads an accepted socket straight into the messages of `reader`. "data" events allocate 64 KiB each, and at the rate of a file
 * upload that makes V8 collect its whole heap many times a second.
 *
 * This is the `onread` option of `net.connect`. Node has no such option for accepted sockets, so the fields that it sets are set
 * here. Where they are not as expected, and for TLS, the bytes come by "data" events. Returns whether they come directly.
 */
export function readInto(socket: Socket, reader: Reader): boolean {
  socket.on("data", (bytes: Buffer) => reader.take(bytes));
  const symbols = Object.getOwnPropertySymbols(socket);
  const [buffer, callback, next] = ["kBuffer", "kBufferCb", "kBufferGen"].map((name) =>
    symbols.find((symbol) => symbol.description === name),
  );
  const handle = Reflect.get(socket, "_handle") as
    | { useUserBuffer?(buffer: Buffer): void }
    | null
    | undefined;
  if (!buffer || !callback || !next || !handle?.useUserBuffer) return false;
  // Bytes that wait in the stream would be overtaken.
  if ("encrypted" in socket || socket.readableLength > 0) return false;
  Object.assign(socket, {
    [buffer]: scratch,
    [callback]: (length: number, into: Buffer) => reader.take(into.subarray(0, length)),
    [next]: () => reader.rest() ?? scratch,
  });
  handle.useUserBuffer(scratch);
  return true;
}
