// Information classes and their structures. MS-FSCC renumbers the sections below 2.4 and 2.5 with each new class: search it by name.

import { struct, u32, u64, u8 } from "./layout.js";

/** MS-FSCC 2.4 */
export const FileInformationClass = {
  FileDirectoryInformation: 1,
  FileFullDirectoryInformation: 2,
  FileBothDirectoryInformation: 3,
  FileBasicInformation: 4,
  FileStandardInformation: 5,
  FileInternalInformation: 6,
  FileEaInformation: 7,
  FileAccessInformation: 8,
  FileRenameInformation: 10,
  FileLinkInformation: 11,
  FileNamesInformation: 12,
  FileDispositionInformation: 13,
  FilePositionInformation: 14,
  FileFullEaInformation: 15,
  FileModeInformation: 16,
  FileAlignmentInformation: 17,
  FileAllInformation: 18,
  FileAllocationInformation: 19,
  FileEndOfFileInformation: 20,
  FileAlternateNameInformation: 21,
  FileStreamInformation: 22,
  FileCompressionInformation: 28,
  FileObjectIdInformation: 29,
  FileQuotaInformation: 32,
  FileReparsePointInformation: 33,
  FileNetworkOpenInformation: 34,
  FileAttributeTagInformation: 35,
  FileIdBothDirectoryInformation: 37,
  FileIdFullDirectoryInformation: 38,
  FileValidDataLengthInformation: 39,
  FileShortNameInformation: 40,
  FileIoCompletionNotificationInformation: 41,
  FileIoPriorityHintInformation: 43,
  FileNormalizedNameInformation: 48,
  FileIdInformation: 59,
  FileIdExtdDirectoryInformation: 60,
} as const;

/** MS-FSCC 2.5 */
export const FsInformationClass = {
  FileFsVolumeInformation: 1,
  FileFsSizeInformation: 3,
  FileFsDeviceInformation: 4,
  FileFsAttributeInformation: 5,
  FileFsControlInformation: 6,
  FileFsFullSizeInformation: 7,
  FileFsObjectIdInformation: 8,
  FileFsSectorSizeInformation: 11,
} as const;

/** The four times, in the order that every structure has them. */
export function fileTimes(at: number) {
  return {
    CreationTime: u64(at),
    LastAccessTime: u64(at + 8),
    LastWriteTime: u64(at + 16),
    ChangeTime: u64(at + 24),
  };
}

export const FILE_BASIC_INFORMATION = struct(40, { ...fileTimes(0), FileAttributes: u32(32) });
export const FILE_STANDARD_INFORMATION = struct(24, {
  AllocationSize: u64(0),
  EndOfFile: u64(8),
  NumberOfLinks: u32(16),
  DeletePending: u8(20),
  Directory: u8(21),
});
export const FILE_INTERNAL_INFORMATION = struct(8, { IndexNumber: u64(0) });
export const FILE_EA_INFORMATION = struct(4, { EaSize: u32(0) });
export const FILE_ACCESS_INFORMATION = struct(4, { AccessFlags: u32(0) });
export const FILE_POSITION_INFORMATION = struct(8, { CurrentByteOffset: u64(0) });
export const FILE_MODE_INFORMATION = struct(4, { Mode: u32(0) });
export const FILE_ALIGNMENT_INFORMATION = struct(4, { AlignmentRequirement: u32(0) });
export const FILE_NAME_INFORMATION = struct(4, { FileNameLength: u32(0) });
/** FILE_LINK_INFORMATION has the same layout. */
export const FILE_RENAME_INFORMATION = struct(20, { ReplaceIfExists: u8(0), FileNameLength: u32(16) });
export const FILE_DISPOSITION_INFORMATION = struct(1, { DeletePending: u8(0) });
export const FILE_ALLOCATION_INFORMATION = struct(8, { AllocationSize: u64(0) });
export const FILE_END_OF_FILE_INFORMATION = struct(8, { EndOfFile: u64(0) });
export const FILE_VALID_DATA_LENGTH_INFORMATION = struct(8, { ValidDataLength: u64(0) });
export const FILE_STREAM_INFORMATION = struct(24, {
  StreamNameLength: u32(4),
  StreamSize: u64(8),
  StreamAllocationSize: u64(16),
});
export const FILE_COMPRESSION_INFORMATION = struct(16, { CompressedFileSize: u64(0) });
export const FILE_NETWORK_OPEN_INFORMATION = struct(56, {
  ...fileTimes(0),
  AllocationSize: u64(32),
  EndOfFile: u64(40),
  FileAttributes: u32(48),
});
export const FILE_ATTRIBUTE_READONLY = 0x1;
export const FILE_ATTRIBUTE_TAG_INFORMATION = struct(8, { FileAttributes: u32(0), ReparseTag: u32(4) });
/** FileId has 128 bits, of which the upper half is zero here. */
export const FILE_ID_INFORMATION = struct(24, { VolumeSerialNumber: u64(0), FileId: u64(8) });

// Directory entries. FileName follows each.
const directoryEntry = {
  ...fileTimes(8),
  EndOfFile: u64(40),
  AllocationSize: u64(48),
  FileAttributes: u32(56),
  FileNameLength: u32(60),
};
export const FILE_DIRECTORY_INFORMATION = struct(64, directoryEntry);
export const FILE_FULL_DIR_INFORMATION = struct(68, directoryEntry);
export const FILE_BOTH_DIR_INFORMATION = struct(94, directoryEntry);
export const FILE_ID_BOTH_DIR_INFORMATION = struct(104, { ...directoryEntry, FileId: u64(96) });
export const FILE_ID_FULL_DIR_INFORMATION = struct(80, { ...directoryEntry, FileId: u64(72) });
export const FILE_ID_EXTD_DIR_INFORMATION = struct(88, { ...directoryEntry, FileId: u64(72) });
export const FILE_NAMES_INFORMATION = struct(12, { FileNameLength: u32(8) });

export const FILE_FS_VOLUME_INFORMATION = struct(18, {
  VolumeSerialNumber: u32(8),
  VolumeLabelLength: u32(12),
});
export const FILE_FS_SIZE_INFORMATION = struct(24, {
  TotalAllocationUnits: u64(0),
  AvailableAllocationUnits: u64(8),
  SectorsPerAllocationUnit: u32(16),
  BytesPerSector: u32(20),
});
export const FILE_FS_FULL_SIZE_INFORMATION = struct(32, {
  TotalAllocationUnits: u64(0),
  CallerAvailableAllocationUnits: u64(8),
  ActualAvailableAllocationUnits: u64(16),
  SectorsPerAllocationUnit: u32(24),
  BytesPerSector: u32(28),
});
export const FILE_FS_DEVICE_INFORMATION = struct(8, { DeviceType: u32(0), Characteristics: u32(4) });
export const FILE_DEVICE_DISK = 0x7;
export const FILE_DEVICE_IS_MOUNTED = 0x20;
export const FILE_FS_ATTRIBUTE_INFORMATION = struct(12, {
  FileSystemAttributes: u32(0),
  MaximumComponentNameLength: u32(4),
  FileSystemNameLength: u32(8),
});
export const FILE_CASE_SENSITIVE_SEARCH = 0x1;
export const FILE_CASE_PRESERVED_NAMES = 0x2;
export const FILE_UNICODE_ON_DISK = 0x4;
export const FILE_PERSISTENT_ACLS = 0x8;
export const FILE_SUPPORTS_SPARSE_FILES = 0x40;
export const FILE_NAMED_STREAMS = 0x00040000;
export const FILE_SUPPORTS_HARD_LINKS = 0x400000;
export const FILE_FS_CONTROL_INFORMATION = struct(48, {
  DefaultQuotaThreshold: u64(24),
  DefaultQuotaLimit: u64(32),
});
/** ObjectId has 128 bits, of which the upper half is zero here. */
export const FILE_FS_OBJECTID_INFORMATION = struct(64, { ObjectId: u64(0) });
export const FILE_FS_SECTOR_SIZE_INFORMATION = struct(28, {
  LogicalBytesPerSector: u32(0),
  PhysicalBytesPerSectorForAtomicity: u32(4),
  PhysicalBytesPerSectorForPerformance: u32(8),
  FileSystemEffectivePhysicalBytesPerSectorForAtomicity: u32(12),
  Flags: u32(16),
});
export const SSINFO_FLAGS_ALIGNED_DEVICE = 0x1;
export const SSINFO_FLAGS_PARTITION_ALIGNED_ON_DEVICE = 0x2;
export const SSINFO_FLAGS_TRIM_ENABLED = 0x8;

// MS-FSCC 2.6
export const FILE_ATTRIBUTE_DIRECTORY = 0x10;
export const FILE_ATTRIBUTE_ARCHIVE = 0x20;
export const FILE_ATTRIBUTE_NORMAL = 0x80;
export const FILE_ATTRIBUTE_TEMPORARY = 0x100;
export const FILE_ATTRIBUTE_SPARSE_FILE = 0x200;
export const FILE_ATTRIBUTE_VALID_FLAGS = 0x7fb7;

/** MS-FSCC 2.7.1 */
export const FILE_NOTIFY_INFORMATION = struct(12, { Action: u32(4), FileNameLength: u32(8) });
export const FILE_ACTION_ADDED = 1;
export const FILE_ACTION_REMOVED = 2;
export const FILE_ACTION_MODIFIED = 3;
export const FILE_ACTION_RENAMED_OLD_NAME = 4;
export const FILE_ACTION_RENAMED_NEW_NAME = 5;
