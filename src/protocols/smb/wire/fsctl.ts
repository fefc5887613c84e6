// Control codes and their structures (MS-SMB2 2.2.31, 2.2.32; MS-FSCC 2.3).

import { bytes, struct, u16, u32, u64, u8 } from "./layout.js";

export const FSCTL_DFS_GET_REFERRALS = 0x00060194;
export const FSCTL_DFS_GET_REFERRALS_EX = 0x000601b0;
export const FSCTL_GET_COMPRESSION = 0x0009003c;
export const FSCTL_SET_COMPRESSION = 0x0009c040;
export const FSCTL_SET_SPARSE = 0x000900c4;
export const FSCTL_SET_ZERO_DATA = 0x000980c8;
export const FSCTL_FILE_LEVEL_TRIM = 0x00098208;
export const FSCTL_QUERY_ALLOCATED_RANGES = 0x000940cf;
export const FSCTL_CREATE_OR_GET_OBJECT_ID = 0x000900c0;
export const FSCTL_PIPE_TRANSCEIVE = 0x0011c017;
export const FSCTL_SRV_REQUEST_RESUME_KEY = 0x00140078;
export const FSCTL_LMR_REQUEST_RESILIENCY = 0x001401d4;
export const FSCTL_QUERY_NETWORK_INTERFACE_INFO = 0x001401fc;
export const FSCTL_VALIDATE_NEGOTIATE_INFO = 0x00140204;
export const FSCTL_SRV_ENUMERATE_SNAPSHOTS = 0x00144064;
export const FSCTL_SRV_COPYCHUNK = 0x001440f2;
export const FSCTL_SRV_COPYCHUNK_WRITE = 0x001480f2;

/** MS-SMB2 2.2.31.1. Of the 24 bytes of SourceKey, this server uses 16. */
export const SRV_COPYCHUNK_COPY = struct(32, { SourceKey: bytes(0, 16), ChunkCount: u32(24) });
/** MS-SMB2 2.2.31.1.1 */
export const SRV_COPYCHUNK = struct(24, { SourceOffset: u64(0), TargetOffset: u64(8), Length: u32(16) });
/** MS-SMB2 2.2.31.3 */
export const NETWORK_RESILIENCY_REQUEST = struct(8, { Timeout: u32(0) });
/** MS-SMB2 2.2.31.4 */
export const ValidateNegotiateInfoRequest = struct(24, {
  Capabilities: u32(0),
  Guid: bytes(4, 16),
  SecurityMode: u16(20),
  DialectCount: u16(22),
});

/** MS-SMB2 2.2.32.1 */
export const SRV_COPYCHUNK_RESPONSE = struct(12, {
  ChunksWritten: u32(0),
  ChunkBytesWritten: u32(4),
  TotalBytesWritten: u32(8),
});
/** MS-SMB2 2.2.32.2 */
export const SRV_SNAPSHOT_ARRAY = struct(12, {
  NumberOfSnapShots: u32(0),
  NumberOfSnapShotsReturned: u32(4),
  SnapShotArraySize: u32(8),
});
/** MS-SMB2 2.2.32.3 */
export const SRV_REQUEST_RESUME_KEY = struct(32, { ResumeKey: bytes(0, 16) });
/** MS-SMB2 2.2.32.5, with its SOCKADDR_STORAGE. */
export const NETWORK_INTERFACE_INFO = struct(152, {
  IfIndex: u32(4),
  Capability: u32(8),
  LinkSpeed: u64(16),
  Family: u16(24),
  IPv4Address: bytes(28, 4),
  IPv6Address: bytes(32, 16),
});
export const RSS_CAPABLE = 0x1;
export const AddressFamily = { InterNetwork: 0x2, InterNetworkV6: 0x17 } as const;
/** MS-SMB2 2.2.32.6 */
export const ValidateNegotiateInfoResponse = struct(24, {
  Capabilities: u32(0),
  Guid: bytes(4, 16),
  SecurityMode: u16(20),
  Dialect: u16(22),
});

// MS-FSCC 2.3
export const FILE_SET_SPARSE_BUFFER = struct(1, { SetSparse: u8(0) });
export const FILE_ZERO_DATA_INFORMATION = struct(16, { FileOffset: u64(0), BeyondFinalZero: u64(8) });
export const FILE_ALLOCATED_RANGE_BUFFER = struct(16, { FileOffset: u64(0), Length: u64(8) });
export const FILE_LEVEL_TRIM = struct(8, { Key: u32(0), NumRanges: u32(4) });
export const FILE_LEVEL_TRIM_RANGE = struct(16, { Offset: u64(0), Length: u64(8) });
export const FILE_LEVEL_TRIM_OUTPUT = struct(4, { NumRangesProcessed: u32(0) });
export const Compression = struct(2, { CompressionState: u16(0) });
export const COMPRESSION_FORMAT_NONE = 0;

/** MS-FSCC 2.1.3. The two halves of ObjectId. */
export const FILE_OBJECTID_BUFFER = struct(64, { ObjectIdLow: u64(0), ObjectIdHigh: u64(8) });
