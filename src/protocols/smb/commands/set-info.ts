import { isSamePath } from "../../../wire/folded.js";
import { fromBigInt, v1 } from "../../../wire/index.js";
import { OpenMode } from "../../../wire/open-mode.js";
import { fileInformation } from "../file-information.js";
import type { Open } from "../model.js";
import { replayedLink } from "../replays.js";
import type { Body, Request } from "../request.js";
import { resolvePath } from "../resolve-path.js";
import { setSecurity } from "../security.js";
import { StickyWriteTime } from "../sticky-write-time.js";
import { FILE_WRITE_ATTRIBUTES } from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import {
  FILE_ALLOCATION_INFORMATION,
  FILE_ATTRIBUTE_ARCHIVE,
  FILE_ATTRIBUTE_SPARSE_FILE,
  FILE_ATTRIBUTE_TEMPORARY,
  FILE_BASIC_INFORMATION,
  FILE_DISPOSITION_INFORMATION,
  FILE_END_OF_FILE_INFORMATION,
  FILE_MODE_INFORMATION,
  FILE_POSITION_INFORMATION,
  FILE_RENAME_INFORMATION,
  FILE_VALID_DATA_LENGTH_INFORMATION,
  FileInformationClass,
} from "../wire/fscc.js";
import { part, struct } from "../wire/layout.js";
import { MAXLONGLONG, SetInfoRequest, SetInfoResponse, SMB2_0_INFO_SECURITY } from "../wire/messages.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_INFO_LENGTH_MISMATCH,
  STATUS_INVALID_PARAMETER,
  STATUS_OBJECT_NAME_INVALID,
  STATUS_OBJECT_NAME_NOT_FOUND,
} from "../wire/status.js";
import { fileTime } from "../wire/times.js";
import { renamedStream } from "../streams.js";
import { admit, CODES, handlersOf } from "../support.js";

type Setter = (request: Request, open: Open, data: Buffer) => Promise<unknown>;

const setterOf = handlersOf<typeof CODES.setFile, Setter>(CODES.setFile, {
  FileBasicInformation: setBasic,
  FileRenameInformation: rename,
  FileLinkInformation: link,
  FileDispositionInformation: setDisposition,
  FilePositionInformation: setPosition,
  FileModeInformation: setMode,
  FileAllocationInformation: setAllocation,
  FileEndOfFileInformation: (request, open, data) =>
    setEndOfFile(request, open, read(FILE_END_OF_FILE_INFORMATION, data).EndOfFile),
  FileValidDataLengthInformation: setValidDataLength,
});

/** SMB2_SET_INFO (MS-SMB2 3.3.5.21). */
export async function setInfo(request: Request): Promise<Body> {
  const { InfoType, FileInfoClass, BufferLength, BufferOffset, AdditionalInformation, FileId } =
    SetInfoRequest.read(request.body);
  request.verifyCreditCharge(BufferLength);
  const data = part(request.message, BufferOffset, BufferLength);
  const open = request.file(FileId);
  admit<number>(CODES.setInfoType, InfoType);
  if (InfoType === SMB2_0_INFO_SECURITY) {
    await setSecurity(request, open, AdditionalInformation, data);
    return SetInfoResponse.write({});
  }
  const setter = setterOf(FileInfoClass);
  if (open.gone === null) await setter(request, open, data);
  else if (!(await repeatsFirstRun(request, open, FileInfoClass, data)))
    throw new SmbError(STATUS_OBJECT_NAME_NOT_FOUND);
  return SetInfoResponse.write({});
}

/** Whether a replay asks for the very change that its first run has made. */
async function repeatsFirstRun(
  request: Request,
  open: Open,
  infoClass: number,
  data: Buffer,
): Promise<boolean> {
  if (open.gone?.kind === v1.EffectKind.EFFECT_DELETE)
    return infoClass === FileInformationClass.FileDispositionInformation && isDeletePending(data);
  if (infoClass !== FileInformationClass.FileRenameInformation) return false;
  return isSamePath(open.gone?.targetPath ?? "", (await target(request, open, data)).targetPath ?? "");
}

async function setDisposition(request: Request, open: Open, data: Buffer): Promise<void> {
  const deleteOnClose = isDeletePending(data);
  await set(request, open, { deleteOnClose }, true);
  open.hasDisposition = deleteOnClose;
}

function isDeletePending(data: Buffer): boolean {
  return read(FILE_DISPOSITION_INFORMATION, data).DeletePending !== 0;
}

function set(
  request: Request,
  open: Open,
  change: v1.ISetInfoRequest,
  waits = false,
): Promise<v1.IFileResponse> {
  return request.call({ setInfo: { handle: open.handle, ...change } }, { once: true, waits });
}

/** In place of a time: writes through this open do not update it (-1), or do so again (-2). */
const FREEZE = 2n ** 64n - 1n;
const THAW = 2n ** 64n - 2n;
const UNCHANGED: ReadonlySet<bigint> = new Set([0n, FREEZE, THAW]);
/** Some clients omit the Reserved field at the end. */
const UnpaddedBasicInformation = struct(36, FILE_BASIC_INFORMATION.fields);

async function setBasic(request: Request, open: Open, data: Buffer): Promise<void> {
  const { CreationTime, LastAccessTime, LastWriteTime, ChangeTime, FileAttributes } = read(
    UnpaddedBasicInformation,
    data,
  );
  // The times are signed.
  const isNegative = (time: bigint) => time > MAXLONGLONG && time < THAW;
  if ([CreationTime, LastAccessTime, LastWriteTime, ChangeTime].some(isNegative))
    throw new SmbError(STATUS_INVALID_PARAMETER);
  if (open.directory && FileAttributes & FILE_ATTRIBUTE_TEMPORARY)
    throw new SmbError(STATUS_INVALID_PARAMETER);
  if (LastWriteTime !== 0n && (open.grantedAccess & FILE_WRITE_ATTRIBUTES) === 0)
    throw new SmbError(STATUS_ACCESS_DENIED);
  const change: v1.IBasicInfo = { attributes: FileAttributes };
  if (FileAttributes !== 0 && (FileAttributes & FILE_ATTRIBUTE_ARCHIVE) === 0) change.archived = true;
  if (!UNCHANGED.has(LastWriteTime)) change.modified = fileTime(LastWriteTime);
  if (!UNCHANGED.has(LastAccessTime)) change.accessed = fileTime(LastAccessTime);
  if (!UNCHANGED.has(CreationTime)) change.created = fileTime(CreationTime);
  const apply = () => set(request, open, { basic: change });
  if (change.modified && open.stickyWriteTime !== null)
    await open.stickyWriteTime.replace(change.modified, apply);
  else if (FileAttributes !== 0 || change.modified || change.accessed || change.created) await apply();
  if (LastWriteTime === THAW) {
    await open.stickyWriteTime?.settled();
    open.stickyWriteTime = null;
  } else if (LastWriteTime !== 0n) open.stickyWriteTime ??= new StickyWriteTime();
}

/** MS-SMB2 3.3.5.2.10, for a change that does not reach the file node otherwise. */
function verifyChannelSequence(request: Request, { handle }: Open): Promise<v1.IFileResponse> {
  return request.call({ stat: { handle, modifying: true } });
}

/** MS-FSA 2.1.5.15.7. No open of a server is synchronous, and whether it is buffered is decided by its create. */
async function setMode(request: Request, open: Open, data: Buffer): Promise<void> {
  await verifyChannelSequence(request, open);
  const { Mode } = read(FILE_MODE_INFORMATION, data);
  if (Mode & ~(OpenMode.writeThrough | OpenMode.sequential)) throw new SmbError(STATUS_INVALID_PARAMETER);
  const mode = Mode | (open.mode & OpenMode.unbuffered);
  if (mode !== open.mode) await request.call({ setHandle: { handle: open.handle, mode } });
  open.mode = mode;
}

async function setPosition(request: Request, open: Open, data: Buffer): Promise<void> {
  await verifyChannelSequence(request, open);
  open.position = read(FILE_POSITION_INFORMATION, data).CurrentByteOffset;
}

async function target(request: Request, open: Open, data: Buffer): Promise<v1.IRenameRequest> {
  const { ReplaceIfExists, FileNameLength } = read(FILE_RENAME_INFORMATION, data);
  const name = part(data, FILE_RENAME_INFORMATION.length, FileNameLength).toString("utf16le");
  const targetPath = name.startsWith(":")
    ? await renamedStream(request, open, name)
    : await resolvePath(request, name.replace(/^\\/, ""));
  if (targetPath === "") throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  return { handle: open.handle, targetPath, replace: ReplaceIfExists !== 0, ignoreCase: true };
}

/** May wait for handle lease breaks. */
async function rename(request: Request, open: Open, data: Buffer): Promise<v1.IFileResponse> {
  return request.call({ rename: await target(request, open, data) }, { once: true, waits: true });
}

async function link(request: Request, open: Open, data: Buffer): Promise<unknown> {
  const wanted = await target(request, open, data);
  return request
    .call({ link: wanted }, { once: true, waits: true })
    .catch((error: unknown) => replayedLink(request, wanted.targetPath ?? "", error));
}

function setEndOfFile(request: Request, open: Open, end: bigint): Promise<v1.IFileResponse> {
  if (end > BigInt(Number.MAX_SAFE_INTEGER)) throw new SmbError(STATUS_INVALID_PARAMETER);
  return request.changeData(open, () => set(request, open, { endOfFile: Number(end) }, true));
}

/** MS-FSA 2.1.5.15.1. Less than the file's length truncates it. */
async function setAllocation(request: Request, open: Open, data: Buffer): Promise<unknown> {
  const { AllocationSize } = read(FILE_ALLOCATION_INFORMATION, data);
  if (AllocationSize < fileInformation(await request.info(open)).EndOfFile)
    return setEndOfFile(request, open, AllocationSize);
  return reserve(request, open, AllocationSize);
}

/** Holes read as zeros, so this exposes nothing and takes no privilege. What is left to do is to give them space. */
async function setValidDataLength(request: Request, open: Open, data: Buffer): Promise<unknown> {
  const { ValidDataLength } = read(FILE_VALID_DATA_LENGTH_INFORMATION, data);
  const { EndOfFile, FileAttributes } = fileInformation(await request.info(open));
  if (ValidDataLength > EndOfFile || FileAttributes & FILE_ATTRIBUTE_SPARSE_FILE)
    throw new SmbError(STATUS_INVALID_PARAMETER);
  return reserve(request, open, ValidDataLength);
}

function reserve(request: Request, open: Open, length: bigint): Promise<v1.IFileResponse> {
  return request.changeData(open, () => set(request, open, { allocation: fromBigInt(length) }, true));
}

/** A short buffer has a status of its own here (MS-FSA 2.1.5.15). */
function read<T>(layout: { readonly length: number; read(from: Buffer): T }, data: Buffer): T {
  if (data.length < layout.length) throw new SmbError(STATUS_INFO_LENGTH_MISMATCH);
  return layout.read(data);
}
