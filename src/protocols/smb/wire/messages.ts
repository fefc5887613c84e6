// Requests and responses of MS-SMB2 2.2, in its order. CREATE is in create.ts. Fields that the server ignores or leaves zero are omitted.

import { fileTimes } from "./fscc.js";
import { HEADER } from "./header.js";
import { body, bytes, struct, u16, u32, u64, u8 } from "./layout.js";

/** 2.2.2 */
export const ErrorResponse = body(9, { ErrorContextCount: u8(2), ByteCount: u32(4) });
/** 2.2.2.1 */
export const ErrorContextResponse = struct(8, { ErrorDataLength: u32(0) });
/** The response to LOGOFF, TREE_DISCONNECT, FLUSH, LOCK and ECHO. */
export const EmptyResponse = body(4, {});

/** 2.2.3 */
export const NegotiateRequest = body(36, {
  DialectCount: u16(2),
  SecurityMode: u16(4),
  Capabilities: u32(8),
  ClientGuid: bytes(12, 16),
  NegotiateContextOffset: u32(28),
  NegotiateContextCount: u16(32),
});
export const SMB2_NEGOTIATE_SIGNING_ENABLED = 0x1;
export const SMB2_NEGOTIATE_SIGNING_REQUIRED = 0x2;
export const SMB2_GLOBAL_CAP_LEASING = 0x2;
export const SMB2_GLOBAL_CAP_LARGE_MTU = 0x4;
export const SMB2_GLOBAL_CAP_MULTI_CHANNEL = 0x8;
export const SMB2_GLOBAL_CAP_PERSISTENT_HANDLES = 0x10;
export const SMB2_GLOBAL_CAP_DIRECTORY_LEASING = 0x20;
export const SMB2_GLOBAL_CAP_ENCRYPTION = 0x40;

/** 2.2.3.1 */
export const NegotiateContext = struct(8, { ContextType: u16(0), DataLength: u16(2) });
export const SMB2_PREAUTH_INTEGRITY_CAPABILITIES = 0x1;
export const SMB2_ENCRYPTION_CAPABILITIES = 0x2;
export const SMB2_SIGNING_CAPABILITIES = 0x8;

/** 2.2.4 */
export const NegotiateResponse = body(65, {
  SecurityMode: u16(2),
  DialectRevision: u16(4),
  NegotiateContextCount: u16(6),
  ServerGuid: bytes(8, 16),
  Capabilities: u32(24),
  MaxTransactSize: u32(28),
  MaxReadSize: u32(32),
  MaxWriteSize: u32(36),
  SystemTime: u64(40),
  SecurityBufferOffset: u16(56),
  SecurityBufferLength: u16(58),
  NegotiateContextOffset: u32(60),
});

/** 2.2.5 */
export const SessionSetupRequest = body(25, {
  Flags: u8(2),
  SecurityBufferOffset: u16(12),
  SecurityBufferLength: u16(14),
  PreviousSessionId: u64(16),
});
export const SMB2_SESSION_FLAG_BINDING = 0x1;

/** 2.2.6 */
export const SessionSetupResponse = body(9, {
  SessionFlags: u16(2),
  SecurityBufferOffset: u16(4),
  SecurityBufferLength: u16(6),
});
export const SMB2_SESSION_FLAG_ENCRYPT_DATA = 0x4;

/** 2.2.9 */
export const TreeConnectRequest = body(9, { PathOffset: u16(4), PathLength: u16(6) });

/** 2.2.10 */
export const TreeConnectResponse = body(16, {
  ShareType: u8(2),
  ShareFlags: u32(4),
  Capabilities: u32(8),
  MaximalAccess: u32(12),
});
export const SMB2_SHARE_TYPE_DISK = 0x1;
export const SMB2_SHARE_TYPE_PIPE = 0x2;
/** SMB2_SHAREFLAG_*_CACHING by the share setting `offlineFiles`. The CSC_CACHE_* of MS-SRVS have the same values. */
export const CACHING_FLAGS = { manual: 0, documents: 0x10, programs: 0x20, none: 0x30 } as const;
export type OfflineFiles = keyof typeof CACHING_FLAGS;
export const SMB2_SHAREFLAG_ACCESS_BASED_DIRECTORY_ENUM = 0x800;
export const SMB2_SHAREFLAG_ENCRYPT_DATA = 0x8000;
export const SMB2_SHARE_CAP_CONTINUOUS_AVAILABILITY = 0x10;

/** 2.2.15 */
export const CloseRequest = body(24, { Flags: u16(2), FileId: bytes(8, 16) });
export const SMB2_CLOSE_FLAG_POSTQUERY_ATTRIB = 0x1;

/** 2.2.16 */
export const CloseResponse = body(60, {
  Flags: u16(2),
  ...fileTimes(8),
  AllocationSize: u64(40),
  EndOfFile: u64(48),
  FileAttributes: u32(56),
});

/** 2.2.17 */
export const FlushRequest = body(24, { FileId: bytes(8, 16) });

/** 2.2.19 */
export const ReadRequest = body(49, {
  Flags: u8(3),
  Length: u32(4),
  Offset: u64(8),
  FileId: bytes(16, 16),
  MinimumCount: u32(32),
  Channel: u32(36),
});
/** The object store takes offsets as signed numbers. */
export const MAXLONGLONG = 2n ** 63n - 1n;

/** 2.2.20 */
export const ReadResponse = body(17, { DataOffset: u8(2), DataLength: u32(4) });

/** 2.2.21 */
export const WriteRequest = body(49, {
  DataOffset: u16(2),
  Length: u32(4),
  Offset: u64(8),
  FileId: bytes(16, 16),
  Channel: u32(32),
  Flags: u32(44),
});
export const SMB2_WRITEFLAG_WRITE_THROUGH = 0x1;
export const SMB2_WRITEFLAG_WRITE_UNBUFFERED = 0x2;

/** 2.2.22 */
export const WriteResponse = body(17, { Count: u32(4) });

/** The notification (2.2.23.1), acknowledgment (2.2.24.1) and response (2.2.25.1). */
export const OplockBreak = body(24, { OplockLevel: u8(2), FileId: bytes(8, 16) });

/** 2.2.23.2 */
export const LeaseBreakNotification = body(44, {
  NewEpoch: u16(2),
  Flags: u32(4),
  LeaseKey: bytes(8, 16),
  CurrentLeaseState: u32(24),
  NewLeaseState: u32(28),
});
export const SMB2_NOTIFY_BREAK_LEASE_FLAG_ACK_REQUIRED = 0x1;

/** 2.2.24.2, and its response (2.2.25.2). */
export const LeaseBreakAcknowledgment = body(36, { LeaseKey: bytes(8, 16), LeaseState: u32(24) });

/** 2.2.26. The 32 bits at 4 are LockSequenceNumber (the low 4) and LockSequenceIndex. */
export const LockRequest = body(48, { LockCount: u16(2), LockSequence: u32(4), FileId: bytes(8, 16) });

/** 2.2.26.1 */
export const SMB2_LOCK_ELEMENT = struct(24, { Offset: u64(0), Length: u64(8), Flags: u32(16) });
export const SMB2_LOCKFLAG_SHARED_LOCK = 0x1;
export const SMB2_LOCKFLAG_EXCLUSIVE_LOCK = 0x2;
export const SMB2_LOCKFLAG_UNLOCK = 0x4;
export const SMB2_LOCKFLAG_FAIL_IMMEDIATELY = 0x10;

/** 2.2.31 */
export const IoctlRequest = body(57, {
  CtlCode: u32(4),
  FileId: bytes(8, 16),
  InputOffset: u32(24),
  InputCount: u32(28),
  MaxOutputResponse: u32(44),
  Flags: u32(48),
});
export const SMB2_0_IOCTL_IS_FSCTL = 0x1;

/** 2.2.32 */
export const IoctlResponse = body(49, {
  CtlCode: u32(4),
  FileId: bytes(8, 16),
  InputOffset: u32(24),
  OutputOffset: u32(32),
  OutputCount: u32(36),
});

/** 2.2.33 */
export const QueryDirectoryRequest = body(33, {
  FileInformationClass: u8(2),
  Flags: u8(3),
  FileId: bytes(8, 16),
  FileNameOffset: u16(24),
  FileNameLength: u16(26),
  OutputBufferLength: u32(28),
});
export const SMB2_RESTART_SCANS = 0x1;
export const SMB2_RETURN_SINGLE_ENTRY = 0x2;
export const SMB2_REOPEN = 0x10;

/** 2.2.35 */
export const ChangeNotifyRequest = body(32, {
  Flags: u16(2),
  OutputBufferLength: u32(4),
  FileId: bytes(8, 16),
  CompletionFilter: u32(24),
});
export const SMB2_WATCH_TREE = 0x1;
export const FILE_NOTIFY_CHANGE_FILE_NAME = 0x1;
export const FILE_NOTIFY_CHANGE_DIR_NAME = 0x2;

/** 2.2.37 */
export const QueryInfoRequest = body(41, {
  InfoType: u8(2),
  FileInfoClass: u8(3),
  OutputBufferLength: u32(4),
  AdditionalInformation: u32(16),
  FileId: bytes(24, 16),
});
export const SMB2_0_INFO_FILE = 0x1;
export const SMB2_0_INFO_FILESYSTEM = 0x2;
export const SMB2_0_INFO_SECURITY = 0x3;
/** In AdditionalInformation: every part of a security descriptor. */
export const BACKUP_SECURITY_INFORMATION = 0x10000;

const OutputResponse = body(9, { OutputBufferOffset: u16(2), OutputBufferLength: u32(4) });

/** The response to QUERY_DIRECTORY (2.2.34), CHANGE_NOTIFY (2.2.36) and QUERY_INFO (2.2.38). */
export function outputResponse(output: Buffer): [Buffer, Buffer] {
  return [
    OutputResponse.write({
      OutputBufferOffset: HEADER + OutputResponse.length,
      OutputBufferLength: output.length,
    }),
    output,
  ];
}

/** 2.2.39 */
export const SetInfoRequest = body(33, {
  InfoType: u8(2),
  FileInfoClass: u8(3),
  BufferLength: u32(4),
  BufferOffset: u16(8),
  AdditionalInformation: u32(12),
  FileId: bytes(16, 16),
});

/** 2.2.40 */
export const SetInfoResponse = body(2, {});

/** 2.2.41 */
export const SMB2_TRANSFORM_HEADER = struct(52, {
  ProtocolId: u32(0),
  Signature: bytes(4, 16),
  Nonce: bytes(20, 16),
  OriginalMessageSize: u32(36),
  Flags: u16(42),
  SessionId: u64(44),
});
