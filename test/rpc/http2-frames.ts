/** HTTP/2 frames as bytes, for tests that decide what arrives in one read. A client library decides that by itself. */
import { once } from "node:events";
import { connect } from "node:net";
import type { Prng } from "../../src/testing/sim/prng.js";

const [DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE] = [0, 1, 3, 4, 6, 7, 8];
const [END_STREAM, END_HEADERS] = [1, 4];
export const CANCEL = 8;
/** The highest error code of RFC 9113. */
const ERROR_CODE_MAX = 13;

function frame(type: number, flags: number, stream: number, payload: Uint8Array = Buffer.alloc(0)): Buffer {
  const head = Buffer.from([0, 0, 0, type, flags, ...uint32(stream)]);
  head.writeUIntBE(payload.length, 0, 3);
  return Buffer.concat([head, payload]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

/** The preface of a client, with its settings. */
const OPENING = Buffer.concat([Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"), frame(SETTINGS, 0, 0)]);

/** Begins a call. Each field is a literal of HPACK, of under 127 bytes. */
export function request(stream: number, path: string, more: Record<string, string> = {}): Buffer {
  const head = { ":method": "POST", ":scheme": "http", ":authority": "node", ":path": path };
  const fields = Object.entries({ ...head, "content-type": "application/grpc", ...more });
  const literal = (text: string) => [text.length, ...Buffer.from(text, "latin1")];
  const block = fields.flatMap(([name, value]) => [0, ...literal(name), ...literal(value)]);
  return frame(HEADERS, END_HEADERS, stream, Buffer.from(block));
}

export const reset = (stream: number, code: number): Buffer => frame(RST_STREAM, 0, stream, uint32(code));
const goAway = (code: number): Buffer => frame(GOAWAY, 0, 0, Buffer.concat([uint32(0), uint32(code)]));

/** Calls of `paths` whose messages are no protobuf, among frames that end streams and the connection in every way. */
export function randomFrames(random: Prng, paths: readonly string[]): Buffer[] {
  const pick = <T>(among: readonly T[]) => among[random.below(among.length)] as T;
  const errorCode = () => pick([0, CANCEL, random.below(ERROR_CODE_MAX + 1)]);
  const headers: Record<string, string>[] = [
    {},
    {},
    { "content-type": "text/html" },
    { "grpc-timeout": "1n" },
    { "grpc-encoding": "gzip" },
  ];
  const message = (compressed: number) => Buffer.from([compressed, 0, 0, 0, 3, 0x0a, 0x7f, 0x01]);
  let newest = -1;
  const begin = () => {
    newest += 2;
    return request(newest, pick(paths), pick(headers));
  };
  const begun = () => 1 + 2 * random.below((newest + 1) / 2);
  const send = () =>
    frame(DATA, pick([0, END_STREAM]), begun(), message(random.below(2)).subarray(0, pick([8, 8, 6, 0])));
  const cancel = () => reset(begun(), errorCode());
  const ofConnection = () =>
    pick([
      goAway(errorCode()),
      frame(PING, 0, 0, random.bytes(8)),
      frame(WINDOW_UPDATE, 0, pick([0, begun()]), uint32(pick([0, 1, 2 ** 31 - 1]))),
      frame(random.below(10), random.below(256), begun(), random.bytes(random.below(20))),
    ]);
  const next = () => pick([begin, begin, send, send, cancel, cancel, ofConnection])();
  return [begin(), ...Array.from({ length: random.below(12) }, next)];
}

/** Opens a connection and writes `frames` at once. Hangs up when the server has responded or hung up. */
export async function sendAtOnce(port: number, frames: readonly Buffer[]): Promise<void> {
  const socket = connect(port, "127.0.0.1");
  await once(socket, "connect");
  socket.on("error", () => undefined).once("data", () => socket.destroy());
  socket.write(Buffer.concat([OPENING, ...frames]));
  await new Promise((resolve) => socket.once("close", resolve));
}
