import { SmbError } from "../wire/errors.js";
import { bytes, gap, part, struct, u16, u32, u8 } from "../wire/layout.js";
import { STATUS_INVALID_PARAMETER } from "../wire/status.js";
import { uint32s } from "./ndr.js";

/** The common header of a DCE/RPC PDU (C706, 12.6). */
const HEAD = 16;
const head = struct(HEAD, {
  version: u8(0),
  type: u8(2),
  flags: u8(3),
  representation: u32(4),
  length: u16(8),
  callId: u32(12),
});
const Type = { REQUEST: 0, RESPONSE: 2, FAULT: 3, BIND: 11, BIND_ACK: 12 } as const;
const PFC_FIRST_FRAG = 1;
const PFC_LAST_FRAG = 2;
const LITTLE_ENDIAN = 0x10;
const VERSION = 5;

/** The largest fragment in either direction, as on Windows. */
const FRAGMENT_MAX = 4280;

const binding = struct(28, { count: u8(24) });
const bindingContext = struct(44, { id: u16(0), syntaxes: u8(2), syntax: bytes(24, 20) });
const call = struct(24, { contextId: u16(20), opnum: u16(22) });

/** The NDR transfer syntax, version 2. */
const NDR = Buffer.from("045d888aeb1cc9119fe808002b10486002000000", "hex");
const NCA_S_OP_RNG_ERROR = 0x1c010002;

/** The input parameters of one call, over all its fragments. */
export const STUB_BYTES_MAX = 128 * 1024;

/** What is served on a named pipe. */
export interface RpcService {
  readonly pipe: string;
  /** The output parameters; null: there is no such operation. */
  call(opnum: number, stub: Buffer): Buffer | null | Promise<Buffer | null>;
}

/** The server's end of one association. */
export class RpcServer {
  /** Of the request whose last fragment has not come yet. */
  private stub = Buffer.alloc(0);

  constructor(private readonly service: RpcService) {}

  /** The responses to the PDUs in `input`. */
  async serve(input: Buffer): Promise<Buffer> {
    const responses: Buffer[] = [];
    for (let rest = input; rest.length > 0; ) {
      const { version, type, flags, length, callId } = head.read(rest);
      if (version !== VERSION || length < HEAD) throw new SmbError(STATUS_INVALID_PARAMETER);
      const message = part(rest, 0, length);
      if (type === Type.BIND) responses.push(pdu(Type.BIND_ACK, callId, bindAck(message, this.service.pipe)));
      else if (type === Type.REQUEST) responses.push(await this.request(message, flags, callId));
      rest = rest.subarray(length);
    }
    return Buffer.concat(responses);
  }

  private async request(message: Buffer, flags: number, callId: number): Promise<Buffer> {
    const { contextId, opnum } = call.read(message);
    const stub = Buffer.concat([...(flags & PFC_FIRST_FRAG ? [] : [this.stub]), message.subarray(24)]);
    this.stub = Buffer.alloc(0);
    if (stub.length > STUB_BYTES_MAX) throw new SmbError(STATUS_INVALID_PARAMETER);
    if (flags & PFC_LAST_FRAG) return response(await this.service.call(opnum, stub), contextId, callId);
    this.stub = stub;
    return Buffer.alloc(0);
  }
}

function pdu(
  type: number,
  callId: number,
  content: Buffer,
  flags: number = PFC_FIRST_FRAG | PFC_LAST_FRAG,
): Buffer {
  const length = HEAD + content.length;
  return Buffer.concat([
    head.write({ version: VERSION, type, flags, representation: LITTLE_ENDIAN, length, callId }),
    content,
  ]);
}

/** Accepts each presentation context whose transfer syntax is NDR. */
function bindAck(message: Buffer, pipe: string): Buffer {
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
  const name = Buffer.from(`\\PIPE\\${pipe}\0`, "latin1");
  const address = Buffer.concat([Buffer.from([name.length, 0]), name]);
  const sizes = uint32s(FRAGMENT_MAX | (FRAGMENT_MAX << 16), 1);
  return Buffer.concat([sizes, address, Buffer.alloc(gap(address.length, 4)), uint32s(count), ...results]);
}

function response(data: Buffer | null, contextId: number, callId: number): Buffer {
  if (data === null) return pdu(Type.FAULT, callId, uint32s(0, contextId, NCA_S_OP_RNG_ERROR, 0));
  const stubMax = FRAGMENT_MAX - HEAD - 8;
  const pieces: Buffer[] = [];
  for (let at = 0; at < data.length; at += stubMax) {
    const flags = (at === 0 ? PFC_FIRST_FRAG : 0) | (at + stubMax >= data.length ? PFC_LAST_FRAG : 0);
    const piece = data.subarray(at, at + stubMax);
    pieces.push(
      pdu(Type.RESPONSE, callId, Buffer.concat([uint32s(data.length - at, contextId), piece]), flags),
    );
  }
  return Buffer.concat(pieces);
}
