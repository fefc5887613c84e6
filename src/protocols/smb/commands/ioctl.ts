import { limits } from "../../../wire/limits.js";
import { fileInformation, volumeIdOf } from "../file-information.js";
import { copyChunk, requestResumeKey } from "../fsctl/copy-chunk.js";
import { queryNetworkInterfaceInfo } from "../fsctl/network-interface.js";
import { fileLevelTrim, queryAllocatedRanges, setSparse, setZeroData } from "../fsctl/sparse.js";
import type { Body, Request } from "../request.js";
import { FILE_READ_DATA, FILE_WRITE_DATA } from "../wire/create.js";
import { Dialect } from "../wire/dialects.js";
import { SmbError, statusOf } from "../wire/errors.js";
import {
  Compression,
  COMPRESSION_FORMAT_NONE,
  FILE_OBJECTID_BUFFER,
  NETWORK_RESILIENCY_REQUEST,
} from "../wire/fsctl.js";
import { ALL_ONES, HEADER } from "../wire/header.js";
import { part } from "../wire/layout.js";
import { IoctlRequest, IoctlResponse, SMB2_0_IOCTL_IS_FSCTL } from "../wire/messages.js";
import {
  STATUS_INVALID_DEVICE_REQUEST,
  STATUS_INVALID_PARAMETER,
  STATUS_NOT_SUPPORTED,
} from "../wire/status.js";
import { validateNegotiateInfo } from "./negotiate.js";
import { readPipe } from "./read.js";
import { enumerateSnapshots } from "../fsctl/enumerate-snapshots.js";
import { admitFlags, CODES, FLAGS, handlersOf } from "../support.js";

/** Returns the output buffer. */
type Control = (
  request: Request,
  fileId: Buffer,
  input: Buffer,
  maxOutput: number,
) => Promise<Buffer> | Buffer;

const controlOf = handlersOf<typeof CODES.control, Control>(CODES.control, {
  FSCTL_SRV_ENUMERATE_SNAPSHOTS: enumerateSnapshots,
  FSCTL_PIPE_TRANSCEIVE: pipeTransceive,
  FSCTL_SRV_REQUEST_RESUME_KEY: requestResumeKey,
  FSCTL_SRV_COPYCHUNK: copyChunk(FILE_READ_DATA | FILE_WRITE_DATA),
  FSCTL_SRV_COPYCHUNK_WRITE: copyChunk(FILE_WRITE_DATA),
  FSCTL_LMR_REQUEST_RESILIENCY: requestResiliency,
  FSCTL_QUERY_NETWORK_INTERFACE_INFO: queryNetworkInterfaceInfo,
  FSCTL_VALIDATE_NEGOTIATE_INFO: validateNegotiateInfo,
  FSCTL_CREATE_OR_GET_OBJECT_ID: createOrGetObjectId,
  FSCTL_SET_SPARSE: setSparse,
  FSCTL_SET_ZERO_DATA: setZeroData,
  FSCTL_FILE_LEVEL_TRIM: fileLevelTrim,
  FSCTL_QUERY_ALLOCATED_RANGES: queryAllocatedRanges,
  FSCTL_GET_COMPRESSION: getCompression,
  FSCTL_SET_COMPRESSION: setCompression,
});

/** SMB2_IOCTL (MS-SMB2 3.3.5.15). */
export async function ioctl(request: Request): Promise<Body> {
  const { CtlCode, FileId, InputOffset, InputCount, MaxOutputResponse, Flags } = IoctlRequest.read(
    request.body,
  );
  request.verifyCreditCharge(Math.max(InputCount, MaxOutputResponse));
  const input = part(request.message, InputOffset, InputCount);
  if (admitFlags(FLAGS.ioctl, Flags) !== SMB2_0_IOCTL_IS_FSCTL) throw new SmbError(STATUS_NOT_SUPPORTED);
  const control = controlFor(request, CtlCode, FileId);
  const output = await control(request, FileId, input, Math.min(MaxOutputResponse, limits.chunkBytesMax));
  const at = HEADER + IoctlResponse.length;
  return [
    IoctlResponse.write({ CtlCode, FileId, InputOffset: at, OutputOffset: at, OutputCount: output.length }),
    output,
  ];
}

/** A closed file goes before a code that is rejected. Some codes come without a file. */
function controlFor(request: Request, code: number, fileId: Buffer): Control {
  try {
    return controlOf(code);
  } catch (error) {
    if (statusOf(error) === STATUS_INVALID_DEVICE_REQUEST && fileId.readBigUInt64LE() !== ALL_ONES)
      request.open(fileId);
    throw error;
  }
}

/** MS-SMB2 3.3.5.15.3 */
async function pipeTransceive(
  request: Request,
  fileId: Buffer,
  input: Buffer,
  maxOutput: number,
): Promise<Buffer> {
  const { pipe } = request.open(fileId);
  if (pipe === null) throw new SmbError(STATUS_INVALID_DEVICE_REQUEST);
  await pipe.write(input);
  return readPipe(request, pipe, maxOutput);
}

/** MS-SMB2 3.3.5.15.9 */
async function requestResiliency(request: Request, fileId: Buffer, input: Buffer): Promise<Buffer> {
  const { handle } = request.file(fileId);
  if (request.connection.negotiated.dialect === Dialect.SMB_2_0_2)
    throw new SmbError(STATUS_INVALID_DEVICE_REQUEST);
  const resilientMs = NETWORK_RESILIENCY_REQUEST.read(input).Timeout || limits.smbHandleTimeoutMsDefault;
  await request.call({ setHandle: { handle, resilientMs } });
  return Buffer.alloc(0);
}

/** No file is compressed. A program may ask, and may turn compression off. */
function getCompression(request: Request, fileId: Buffer, _: Buffer, maxOutput: number): Buffer {
  request.file(fileId);
  if (maxOutput < Compression.length) throw new SmbError(STATUS_INVALID_PARAMETER);
  return Compression.write({ CompressionState: COMPRESSION_FORMAT_NONE });
}

function setCompression(request: Request, fileId: Buffer, input: Buffer): Buffer {
  request.file(fileId);
  if (Compression.read(input).CompressionState !== COMPRESSION_FORMAT_NONE)
    throw new SmbError(STATUS_NOT_SUPPORTED);
  return Buffer.alloc(0);
}

/** The object id is derived from the inode, so nothing is stored. */
async function createOrGetObjectId(request: Request, fileId: Buffer): Promise<Buffer> {
  const open = request.file(fileId);
  const { stat } = await request.call({ stat: { handle: open.handle, modifying: true } });
  return FILE_OBJECTID_BUFFER.write({
    ObjectIdLow: fileInformation(stat?.info).IndexNumber,
    ObjectIdHigh: volumeIdOf(open.tree.share?.name ?? ""),
  });
}
