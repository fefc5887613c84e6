import { limits } from "../../wire/limits.js";
import { access } from "../../wire/access.js";
import { copyInto, sourceKey } from "./copy-chunks.js";
import { factsOf, volumeOf } from "./facts.js";
import { ALL_ONES, HEADER } from "./header.js";
import { body, bytes, part, u32 } from "./layout.js";
import { networkInterfaceInfo } from "./network-interface.js";
import { validateNegotiation } from "./negotiate.js";
import type { Body, Request } from "./request.js";
import { SmbError, Status } from "./errors.js";

const controlRequest = body(57, {
  code: u32(4),
  file: bytes(8, 16),
  inputOffset: u32(24),
  inputLength: u32(28),
  room: u32(44),
  flags: u32(48),
});
const controlAnswer = body(49, {
  code: u32(4),
  file: bytes(8, 16),
  inputOffset: u32(24),
  outputOffset: u32(32),
  outputLength: u32(36),
});
const DATA_AT = HEADER + 48;
const IS_FSCTL = 1;

type Control = (request: Request, file: Buffer, input: Buffer, room: number) => Promise<Buffer> | Buffer;

const refuse =
  (status: number): Control =>
  () => {
    throw new SmbError(status);
  };

/** CtlCode (MS-SMB2 2.2.31, MS-FSCC 2.3). */
const Fsctl = {
  DFS_GET_REFERRALS: 0x00060194,
  DFS_GET_REFERRALS_EX: 0x000601b0,
  CREATE_OR_GET_OBJECT_ID: 0x000900c0,
  PIPE_TRANSCEIVE: 0x0011c017,
  SRV_REQUEST_RESUME_KEY: 0x00140078,
  LMR_REQUEST_RESILIENCY: 0x001401d4,
  QUERY_NETWORK_INTERFACE_INFO: 0x001401fc,
  VALIDATE_NEGOTIATE_INFO: 0x00140204,
  SRV_ENUMERATE_SNAPSHOTS: 0x00144064,
  SRV_COPYCHUNK: 0x001440f2,
  SRV_COPYCHUNK_WRITE: 0x001480f2,
} as const;

/** MS-SMB2 3.3.5.15. */
const CONTROLS = new Map<number, Control>([
  [Fsctl.VALIDATE_NEGOTIATE_INFO, (request, _, input) => validateNegotiation(request, input)],
  [Fsctl.PIPE_TRANSCEIVE, transceive],
  // There is no DFS here, which clients ask first of all.
  [Fsctl.DFS_GET_REFERRALS, refuse(Status.FS_DRIVER_REQUIRED)],
  [Fsctl.DFS_GET_REFERRALS_EX, refuse(Status.FS_DRIVER_REQUIRED)],
  [Fsctl.QUERY_NETWORK_INTERFACE_INFO, queryNetworkInterfaces],
  [Fsctl.LMR_REQUEST_RESILIENCY, refuse(Status.NOT_SUPPORTED)],
  [Fsctl.SRV_ENUMERATE_SNAPSHOTS, noSnapshots],
  [Fsctl.SRV_REQUEST_RESUME_KEY, sourceKey],
  [Fsctl.SRV_COPYCHUNK, copyInto(access.readData | access.writeData)],
  [Fsctl.SRV_COPYCHUNK_WRITE, copyInto(access.writeData)],
  [Fsctl.CREATE_OR_GET_OBJECT_ID, objectId],
]);

export async function ioctl(request: Request): Promise<Body> {
  const { code, file, inputOffset, inputLength, room, flags } = controlRequest.read(request.body);
  request.pays(Math.max(inputLength, room));
  const input = part(request.message, inputOffset, inputLength);
  if (flags !== IS_FSCTL) throw new SmbError(Status.NOT_SUPPORTED);
  const control = CONTROLS.get(code);
  // Some codes come without a file.
  if (control === undefined) {
    if (file.readBigUInt64LE() !== ALL_ONES) request.open(file);
    throw new SmbError(Status.INVALID_DEVICE_REQUEST);
  }
  const output = await control(request, file, input, Math.min(room, limits.chunkBytesMax));
  const head = { code, file, inputOffset: DATA_AT, outputOffset: DATA_AT, outputLength: output.length };
  return [controlAnswer.write(head), output];
}

/** A call to a pipe and its answer in one. */
function transceive(request: Request, file: Buffer, input: Buffer, room: number): Buffer {
  const { pipe } = request.open(file);
  if (pipe === null) throw new SmbError(Status.INVALID_DEVICE_REQUEST);
  pipe.write(input);
  return pipe.read(request, room);
}

const SNAPSHOTS_ROOM_MIN = 16;

function noSnapshots(request: Request, file: Buffer, _: Buffer, room: number): Buffer {
  request.file(file);
  if (room < SNAPSHOTS_ROOM_MIN) throw new SmbError(Status.INVALID_PARAMETER);
  return Buffer.alloc(12);
}

/**
 * MS-SMB2 3.3.5.15.11. Names only the address that the connection has reached: to another there may be no route, and it would not
 * move in a failover. Where multichannel is announced this must succeed: Linux and macOS ask after a reconnect, and fail without it.
 */
function queryNetworkInterfaces({ connection }: Request, file: Buffer, _: Buffer, room: number): Buffer {
  if (connection.server.multichannel === false) throw new SmbError(Status.NOT_SUPPORTED);
  if (file.readBigUInt64LE() !== ALL_ONES) throw new SmbError(Status.INVALID_PARAMETER);
  const info = networkInterfaceInfo(connection.wire.here ?? "0.0.0.0");
  if (room < info.length) throw new SmbError(Status.BUFFER_TOO_SMALL);
  return info;
}

/** A number by which a file is known whatever it is called. */
async function objectId(request: Request, file: Buffer): Promise<Buffer> {
  const open = request.file(file);
  const { stat } = await request.ask({ stat: { handle: open.handle, modifying: true } });
  const id = Buffer.alloc(64);
  id.writeBigUInt64LE(factsOf(stat?.info).number);
  id.writeBigUInt64LE(volumeOf(open.tree.share?.name ?? ""), 8);
  return id;
}
