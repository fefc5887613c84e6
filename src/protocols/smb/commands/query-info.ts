import type { v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { directoryOf } from "../../../wire/paths.js";
import { CLUSTER_BYTES, type FileInformation, fileInformation, volumeIdOf } from "../file-information.js";
import type { Open } from "../model.js";
import { clientNameOf, streamInformation } from "../streams.js";
import type { Body, Request } from "../request.js";
import { aclModeOf, querySecurity } from "../security.js";
import { SmbError } from "../wire/errors.js";
import {
  FILE_ACCESS_INFORMATION,
  FILE_ALIGNMENT_INFORMATION,
  FILE_ATTRIBUTE_TAG_INFORMATION,
  FILE_BASIC_INFORMATION,
  FILE_CASE_PRESERVED_NAMES,
  FILE_CASE_SENSITIVE_SEARCH,
  FILE_COMPRESSION_INFORMATION,
  FILE_DEVICE_DISK,
  FILE_DEVICE_IS_MOUNTED,
  FILE_EA_INFORMATION,
  FILE_FS_ATTRIBUTE_INFORMATION,
  FILE_FS_CONTROL_INFORMATION,
  FILE_FS_DEVICE_INFORMATION,
  FILE_FS_FULL_SIZE_INFORMATION,
  FILE_FS_OBJECTID_INFORMATION,
  FILE_FS_SECTOR_SIZE_INFORMATION,
  FILE_FS_SIZE_INFORMATION,
  FILE_FS_VOLUME_INFORMATION,
  FILE_ID_INFORMATION,
  FILE_INTERNAL_INFORMATION,
  FILE_MODE_INFORMATION,
  FILE_NAME_INFORMATION,
  FILE_NETWORK_OPEN_INFORMATION,
  FILE_PERSISTENT_ACLS,
  FILE_POSITION_INFORMATION,
  FILE_STANDARD_INFORMATION,
  FILE_NAMED_STREAMS,
  FILE_SUPPORTS_HARD_LINKS,
  FILE_SUPPORTS_SPARSE_FILES,
  FILE_UNICODE_ON_DISK,
  SSINFO_FLAGS_ALIGNED_DEVICE,
  SSINFO_FLAGS_PARTITION_ALIGNED_ON_DEVICE,
  SSINFO_FLAGS_TRIM_ENABLED,
} from "../wire/fscc.js";
import { ALL_ONES } from "../wire/header.js";
import { utf16 } from "../wire/layout.js";
import {
  outputResponse,
  QueryInfoRequest,
  SMB2_0_INFO_FILE,
  SMB2_0_INFO_SECURITY,
} from "../wire/messages.js";
import {
  STATUS_BUFFER_OVERFLOW,
  STATUS_INFO_LENGTH_MISMATCH,
  STATUS_INVALID_INFO_CLASS,
} from "../wire/status.js";
import { admit, CODES, handlersOf } from "../support.js";

interface Output {
  readonly data: Buffer;
  /** The OutputBufferLength from which `data` is truncated instead of rejected; by default its length. */
  readonly minLength?: number;
}

/** SMB2_QUERY_INFO (MS-SMB2 3.3.5.20). */
export async function queryInfo(request: Request): Promise<Body> {
  const { InfoType, FileInfoClass, OutputBufferLength, AdditionalInformation, FileId } =
    QueryInfoRequest.read(request.body);
  request.verifyCreditCharge(OutputBufferLength);
  const open = request.open(FileId);
  const maxOutput = Math.min(OutputBufferLength, limits.chunkBytesMax);
  admit<number>(CODES.queryInfoType, InfoType);
  if (InfoType === SMB2_0_INFO_SECURITY)
    return querySecurity(request, open, AdditionalInformation, maxOutput);
  const query = InfoType === SMB2_0_INFO_FILE ? queryFile : queryFileSystem;
  const { data, minLength = data.length } = await query(request, open, FileInfoClass);
  if (maxOutput < minLength) throw new SmbError(STATUS_INFO_LENGTH_MISMATCH);
  if (maxOutput < data.length) request.status = STATUS_BUFFER_OVERFLOW;
  return outputResponse(data.subarray(0, maxOutput));
}

/** MS-SMB2 3.3.5.20.1 */
async function queryFile(request: Request, open: Open, infoClass: number): Promise<Output> {
  const query = fileQueryOf(infoClass);
  const info = open.pipe === null ? await request.info(open) : {};
  return query({ file: fileInformation(info), info, open, request });
}

interface Queried {
  readonly file: FileInformation;
  readonly info: v1.IFileInfo;
  readonly open: Open;
  readonly request: Request;
}

type FileQuery = (queried: Queried) => Output | Promise<Output>;

const fileQueryOf = handlersOf<typeof CODES.queryFile, FileQuery>(CODES.queryFile, {
  FileBasicInformation: ({ file }) => ({ data: FILE_BASIC_INFORMATION.write(file) }),
  FileStandardInformation: (queried) => ({ data: standardInformation(queried) }),
  FileInternalInformation: ({ file }) => ({ data: FILE_INTERNAL_INFORMATION.write(file) }),
  FileEaInformation: () => ({ data: FILE_EA_INFORMATION.write({}) }),
  FileAccessInformation: ({ open }) => ({ data: accessInformation(open) }),
  FilePositionInformation: ({ open }) => ({ data: positionInformation(open) }),
  FileModeInformation: ({ open }) => ({ data: FILE_MODE_INFORMATION.write({ Mode: open.mode }) }),
  FileAlignmentInformation: () => ({ data: FILE_ALIGNMENT_INFORMATION.write({}) }),
  FileAllInformation: (queried) => ({ data: allInformation(queried), minLength: 104 }),
  FileStreamInformation: async ({ request, open, info }) => ({
    data: await streamInformation(request, open, info),
    minLength: 32,
  }),
  FileCompressionInformation: ({ file }) => ({
    data: FILE_COMPRESSION_INFORMATION.write({ CompressedFileSize: file.EndOfFile }),
  }),
  FileNetworkOpenInformation: ({ file }) => ({ data: FILE_NETWORK_OPEN_INFORMATION.write(file) }),
  FileAttributeTagInformation: ({ file }) => ({ data: FILE_ATTRIBUTE_TAG_INFORMATION.write(file) }),
  FileNormalizedNameInformation: ({ info }) => ({
    data: nameInformation(clientNameOf(info.path ?? "")),
    minLength: 8,
  }),
  FileIdInformation: ({ file, open }) => ({
    data: FILE_ID_INFORMATION.write({
      VolumeSerialNumber: volumeIdOf(open.tree.share?.name ?? ""),
      FileId: file.IndexNumber,
    }),
  }),
});

function standardInformation({ file, info }: Queried): Buffer {
  const DeletePending = info.deletePending ? 1 : 0;
  // A link that is delete pending does not count.
  const NumberOfLinks = Math.max(0, (info.linkCount || 1) - DeletePending);
  return FILE_STANDARD_INFORMATION.write({
    ...file,
    NumberOfLinks,
    DeletePending,
    Directory: info.directory ? 1 : 0,
  });
}

function accessInformation(open: Open): Buffer {
  return FILE_ACCESS_INFORMATION.write({ AccessFlags: open.grantedAccess >>> 0 });
}

function positionInformation(open: Open): Buffer {
  return FILE_POSITION_INFORMATION.write({ CurrentByteOffset: open.position });
}

function nameInformation(path: string): Buffer {
  const name = utf16(path);
  return Buffer.concat([FILE_NAME_INFORMATION.write({ FileNameLength: name.length }), name]);
}

function allInformation(queried: Queried): Buffer {
  const { file, info, open } = queried;
  return Buffer.concat([
    FILE_BASIC_INFORMATION.write(file),
    standardInformation(queried),
    FILE_INTERNAL_INFORMATION.write(file),
    FILE_EA_INFORMATION.write({}),
    accessInformation(open),
    positionInformation(open),
    FILE_MODE_INFORMATION.write({ Mode: open.mode }),
    FILE_ALIGNMENT_INFORMATION.write({}),
    nameInformation(`\\${clientNameOf(info.path ?? "")}`),
  ]);
}

/** MS-SMB2 3.3.5.20.2 */
async function queryFileSystem(request: Request, open: Open, infoClass: number): Promise<Output> {
  const query = fileSystemQueryOf(infoClass);
  if (open.pipe !== null) throw new SmbError(STATUS_INVALID_INFO_CLASS);
  return query(open.tree.share?.name ?? "", request, open);
}

const SECTOR_BYTES = 512;
const NO_QUOTA = ALL_ONES;
const FILE_SYSTEM_ATTRIBUTES =
  FILE_CASE_SENSITIVE_SEARCH |
  FILE_CASE_PRESERVED_NAMES |
  FILE_UNICODE_ON_DISK |
  FILE_SUPPORTS_SPARSE_FILES |
  FILE_SUPPORTS_HARD_LINKS;

type FileSystemQuery = (share: string, request: Request, open: Open) => Output | Promise<Output>;

const fileSystemQueryOf = handlersOf<typeof CODES.queryFileSystem, FileSystemQuery>(CODES.queryFileSystem, {
  FileFsVolumeInformation: (share) => ({ data: volumeInformation(share), minLength: 24 }),
  FileFsSizeInformation: async (share, request, open) => ({
    data: FILE_FS_SIZE_INFORMATION.write(await sizesOf(share, request, open)),
  }),
  FileFsDeviceInformation: () => ({
    data: FILE_FS_DEVICE_INFORMATION.write({
      DeviceType: FILE_DEVICE_DISK,
      Characteristics: FILE_DEVICE_IS_MOUNTED,
    }),
  }),
  FileFsAttributeInformation: (_, request) => ({ data: attributeInformation(request), minLength: 16 }),
  FileFsControlInformation: () => ({
    data: FILE_FS_CONTROL_INFORMATION.write({ DefaultQuotaThreshold: NO_QUOTA, DefaultQuotaLimit: NO_QUOTA }),
  }),
  FileFsFullSizeInformation: async (share, request, open) => ({
    data: FILE_FS_FULL_SIZE_INFORMATION.write(await sizesOf(share, request, open)),
  }),
  FileFsObjectIdInformation: (share) => ({
    data: FILE_FS_OBJECTID_INFORMATION.write({ ObjectId: volumeIdOf(share) }),
  }),
  FileFsSectorSizeInformation: () => ({
    data: FILE_FS_SECTOR_SIZE_INFORMATION.write({
      LogicalBytesPerSector: SECTOR_BYTES,
      PhysicalBytesPerSectorForAtomicity: CLUSTER_BYTES,
      PhysicalBytesPerSectorForPerformance: CLUSTER_BYTES,
      FileSystemEffectivePhysicalBytesPerSectorForAtomicity: CLUSTER_BYTES,
      Flags:
        SSINFO_FLAGS_ALIGNED_DEVICE | SSINFO_FLAGS_PARTITION_ALIGNED_ON_DEVICE | SSINFO_FLAGS_TRIM_ENABLED,
    }),
  }),
});

function volumeInformation(share: string): Buffer {
  const label = utf16(share);
  const VolumeSerialNumber = Number(BigInt.asUintN(32, volumeIdOf(share)));
  return Buffer.concat([
    FILE_FS_VOLUME_INFORMATION.write({ VolumeSerialNumber, VolumeLabelLength: label.length }),
    label,
  ]);
}

function attributeInformation(request: Request): Buffer {
  const { streams } = request.connection.server.node.featuresOf(request.tree.share?.name ?? "");
  // Some programs work on no other file system.
  const name = utf16("NTFS");
  const head = FILE_FS_ATTRIBUTE_INFORMATION.write({
    FileSystemAttributes:
      FILE_SYSTEM_ATTRIBUTES |
      (streams ? FILE_NAMED_STREAMS : 0) |
      (aclModeOf(request) === "off" ? 0 : FILE_PERSISTENT_ACLS),
    MaximumComponentNameLength: 255,
    FileSystemNameLength: name.length,
  });
  return Buffer.concat([head, name]);
}

async function sizesOf(share: string, request: Request, open: Open) {
  // A file that has lost its name gets the figures of the root.
  const named = await request.info(open).then(
    ({ path }) => path ?? "",
    () => "",
  );
  const path = open.directory ? named : directoryOf(named);
  const { space } = await request.call({ space: { share, path } });
  const units = (count: number | null | undefined) => BigInt(Math.floor((count ?? 0) / CLUSTER_BYTES));
  const available = units(space?.availableBytes);
  return {
    TotalAllocationUnits: units(space?.totalBytes),
    AvailableAllocationUnits: available,
    CallerAvailableAllocationUnits: available,
    // Clients show this as free space, so it excludes the blocks that are reserved for root.
    ActualAvailableAllocationUnits: available,
    SectorsPerAllocationUnit: CLUSTER_BYTES / SECTOR_BYTES,
    BytesPerSector: SECTOR_BYTES,
  };
}
