import { bytes, gap, part, struct, u16, u32, u8 } from "./layout.js";
import { uint32s } from "./ndr.js";
import { callSrvsvc } from "./srvsvc.js";
import { SmbError, Status } from "./errors.js";

/** The head of a message of DCE RPC (C706, 12.6). */
const HEAD = 16;
const head = struct(HEAD, {
  version: u8(0),
  type: u8(2),
  flags: u8(3),
  representation: u32(4),
  length: u16(8),
  callId: u32(12),
});
const Type = { REQUEST: 0, ANSWER: 2, FAULT: 3, BIND: 11, BIND_ANSWER: 12 } as const;
const Flag = { FIRST: 1, LAST: 2 } as const;
const LITTLE_ENDIAN = 0x10;
const VERSION = 5;

/** Longest message in either direction, as Windows has it. */
const MESSAGE_MAX = 4280;

const binding = struct(28, { count: u8(24) });
const bindingContext = struct(44, { id: u16(0), syntaxes: u8(2), syntax: bytes(24, 20) });
const call = struct(24, { contextId: u16(20), operation: u16(22) });

/** The way to write parameters that every client knows, with its version. */
const NDR = Buffer.from("045d888aeb1cc9119fe808002b10486002000000", "hex");
const NO_SUCH_OPERATION = 0x1c010002;

/** Answers the calls to the share service in `input`. */
export function answerCalls(input: Buffer, shares: readonly string[]): Buffer {
  const answers: Buffer[] = [];
  for (let rest = input; rest.length > 0; ) {
    const { version, type, length, callId } = head.read(rest);
    if (version !== VERSION || length < HEAD) throw new SmbError(Status.INVALID_PARAMETER);
    const message = part(rest, 0, length);
    if (type === Type.BIND) answers.push(pdu(Type.BIND_ANSWER, callId, bound(message)));
    else if (type === Type.REQUEST) answers.push(answerCall(message, callId, shares));
    rest = rest.subarray(length);
  }
  return Buffer.concat(answers);
}

function pdu(type: number, callId: number, content: Buffer, flags: number = Flag.FIRST | Flag.LAST): Buffer {
  const length = HEAD + content.length;
  return Buffer.concat([
    head.write({ version: VERSION, type, flags, representation: LITTLE_ENDIAN, length, callId }),
    content,
  ]);
}

/** Each binding is taken that writes its parameters as we do. */
function bound(message: Buffer): Buffer {
  const { count } = binding.read(message);
  const results: Buffer[] = [];
  for (let at = 28, i = 0; i < count; i++) {
    const { syntaxes, syntax } = bindingContext.read(part(message, at, 44));
    results.push(
      syntax.equals(NDR)
        ? Buffer.concat([uint32s(0), NDR])
        : Buffer.concat([uint32s(0x20002), Buffer.alloc(20)]),
    );
    at += 24 + 20 * syntaxes;
  }
  const name = Buffer.from("\\PIPE\\srvsvc\0", "latin1");
  const address = Buffer.concat([Buffer.from([name.length, 0]), name]);
  const sizes = uint32s(MESSAGE_MAX | (MESSAGE_MAX << 16), 1);
  return Buffer.concat([sizes, address, Buffer.alloc(gap(address.length, 4)), uint32s(count), ...results]);
}

function answerCall(message: Buffer, callId: number, shares: readonly string[]): Buffer {
  const { contextId, operation } = call.read(message);
  const data = callSrvsvc(operation, message.subarray(24), shares);
  if (data === null) return pdu(Type.FAULT, callId, uint32s(0, contextId, NO_SUCH_OPERATION, 0));
  const room = MESSAGE_MAX - HEAD - 8;
  const pieces: Buffer[] = [];
  for (let at = 0; at < data.length; at += room) {
    const flags = (at === 0 ? Flag.FIRST : 0) | (at + room >= data.length ? Flag.LAST : 0);
    const piece = data.subarray(at, at + room);
    pieces.push(
      pdu(Type.ANSWER, callId, Buffer.concat([uint32s(data.length - at, contextId), piece]), flags),
    );
  }
  return Buffer.concat(pieces);
}
