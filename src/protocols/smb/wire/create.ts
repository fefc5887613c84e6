// SMB2 CREATE and its create contexts (MS-SMB2 2.2.13, 2.2.14).

import { SmbError } from "./errors.js";
import { fileTimes } from "./fscc.js";
import { body, bytes, chained, gap, part, struct, u16, u32, u64, u8 } from "./layout.js";
import { STATUS_INVALID_PARAMETER } from "./status.js";

/** 2.2.13 */
export const CreateRequest = body(57, {
  RequestedOplockLevel: u8(3),
  ImpersonationLevel: u32(4),
  DesiredAccess: u32(24),
  FileAttributes: u32(28),
  ShareAccess: u32(32),
  CreateDisposition: u32(36),
  CreateOptions: u32(40),
  NameOffset: u16(44),
  NameLength: u16(46),
  CreateContextsOffset: u32(48),
  CreateContextsLength: u32(52),
});

export const SMB2_OPLOCK_LEVEL_NONE = 0x0;
export const SMB2_OPLOCK_LEVEL_II = 0x1;
export const SMB2_OPLOCK_LEVEL_EXCLUSIVE = 0x8;
export const SMB2_OPLOCK_LEVEL_BATCH = 0x9;
export const SMB2_OPLOCK_LEVEL_LEASE = 0xff;

export const ImpersonationLevel = { Anonymous: 0, Identification: 1, Impersonation: 2, Delegate: 3 } as const;

// ShareAccess
export const FILE_SHARE_READ = 0x1;
export const FILE_SHARE_WRITE = 0x2;
export const FILE_SHARE_DELETE = 0x4;

// CreateDisposition
export const FILE_SUPERSEDE = 0;
export const FILE_OPEN = 1;
export const FILE_CREATE = 2;
export const FILE_OPEN_IF = 3;
export const FILE_OVERWRITE = 4;
export const FILE_OVERWRITE_IF = 5;

// CreateOptions
export const FILE_DIRECTORY_FILE = 0x1;
export const FILE_NON_DIRECTORY_FILE = 0x40;
export const FILE_CREATE_TREE_CONNECTION = 0x80;
export const FILE_DELETE_ON_CLOSE = 0x1000;
export const FILE_OPEN_BY_FILE_ID = 0x2000;
export const FILE_RESERVE_OPFILTER = 0x100000;

// The access mask (2.2.13.1).
export const FILE_READ_DATA = 0x1;
export const FILE_LIST_DIRECTORY = 0x1;
export const FILE_WRITE_DATA = 0x2;
export const FILE_APPEND_DATA = 0x4;
export const FILE_EXECUTE = 0x20;
export const FILE_DELETE_CHILD = 0x40;
export const FILE_WRITE_ATTRIBUTES = 0x100;
export const DELETE = 0x10000;
export const ACCESS_SYSTEM_SECURITY = 0x1000000;
export const MAXIMUM_ALLOWED = 0x2000000;
export const GENERIC_ALL = 0x10000000;
export const GENERIC_READ = 0x80000000;
export const FILE_GENERIC_READ = 0x120089;
export const FILE_GENERIC_EXECUTE = 0x1200a0;
export const FILE_ALL_ACCESS = 0x1f01ff;

/** 2.2.14 */
export const CreateResponse = body(89, {
  OplockLevel: u8(2),
  CreateAction: u32(4),
  ...fileTimes(8),
  AllocationSize: u64(40),
  EndOfFile: u64(48),
  FileAttributes: u32(56),
  FileId: bytes(64, 16),
  CreateContextsOffset: u32(80),
  CreateContextsLength: u32(84),
});

// CreateAction
export const FILE_SUPERSEDED = 0;
export const FILE_OPENED = 1;
export const FILE_CREATED = 2;
export const FILE_OVERWRITTEN = 3;

/** 2.2.13.2 */
const SMB2_CREATE_CONTEXT = struct(16, {
  Next: u32(0),
  NameOffset: u16(4),
  NameLength: u16(6),
  DataOffset: u16(10),
  DataLength: u32(12),
});
const CONTEXT_NAME_MIN = 4;

const guidName = (hex: string) => Buffer.from(hex, "hex").toString("latin1");

// A response context has the name of its request context.
export const SMB2_CREATE_EA_BUFFER = "ExtA";
export const SMB2_CREATE_SD_BUFFER = "SecD";
export const SMB2_CREATE_DURABLE_HANDLE_REQUEST = "DHnQ";
export const SMB2_CREATE_DURABLE_HANDLE_RECONNECT = "DHnC";
export const SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST = "MxAc";
export const SMB2_CREATE_ALLOCATION_SIZE = "AlSi";
export const SMB2_CREATE_TIMEWARP_TOKEN = "TWrp";
export const SMB2_CREATE_QUERY_ON_DISK_ID = "QFid";
export const SMB2_CREATE_REQUEST_LEASE = "RqLs";
export const SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2 = "DH2Q";
export const SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2 = "DH2C";
export const SMB2_CREATE_APP_INSTANCE_ID = guidName("45bca66aefa7f74a9008fa462e144d74");
export const SMB2_CREATE_APP_INSTANCE_VERSION = guidName("b982d0b73b56074fa07b524a8116a010");
export const SVHDX_OPEN_DEVICE_CONTEXT = guidName("9ccbcf9e04c1e643980e158da1f6ec83");

/** 2.2.13.2.8, 2.2.14.2.10 */
export const LeaseV1 = struct(32, { LeaseKey: bytes(0, 16), LeaseState: u32(16), Flags: u32(20) });
/** 2.2.13.2.10, 2.2.14.2.11 */
export const LeaseV2 = struct(52, { ...LeaseV1.fields, ParentLeaseKey: bytes(32, 16), Epoch: u16(48) });
export const SMB2_LEASE_FLAG_BREAK_IN_PROGRESS = 0x2;
export const SMB2_LEASE_FLAG_PARENT_LEASE_KEY_SET = 0x4;

/** 2.2.13.2.11 */
export const DurableHandleRequestV2 = struct(32, {
  Timeout: u32(0),
  Flags: u32(4),
  CreateGuid: bytes(16, 16),
});
/** 2.2.13.2.12 */
export const DurableHandleReconnectV2 = struct(36, {
  FileId: bytes(0, 16),
  CreateGuid: bytes(16, 16),
  Flags: u32(32),
});
/** 2.2.14.2.12 */
export const DurableHandleResponseV2 = struct(8, { Timeout: u32(0), Flags: u32(4) });
export const SMB2_DHANDLE_FLAG_PERSISTENT = 0x2;

/** 2.2.13.2.13 */
export const AppInstanceIdRequest = struct(20, { AppInstanceId: bytes(4, 16) });
/** 2.2.13.2.15 */
export const AppInstanceVersionRequest = struct(24, {
  AppInstanceVersionHigh: u64(8),
  AppInstanceVersionLow: u64(16),
});
/** 2.2.14.2.5 */
export const QueryMaximalAccessResponse = struct(8, { MaximalAccess: u32(4) });
/** 2.2.14.2.9 */
export const QueryOnDiskIdResponse = struct(32, { DiskFileId: u64(0), VolumeId: u64(8) });

export type CreateContext = readonly [name: string, data: Buffer];

/** The data of each create context, by name. Throws STATUS_INVALID_PARAMETER for a malformed list. */
export function readContexts(list: Buffer): Map<string, Buffer> {
  const contexts = new Map<string, Buffer>();
  for (let rest = list; rest.length > 0; ) {
    const { Next, NameOffset, NameLength, DataOffset, DataLength } = SMB2_CREATE_CONTEXT.read(rest);
    const own = Next === 0 ? rest : part(rest, 0, Next);
    const name = part(own, NameOffset, NameLength).toString("latin1");
    const data = part(own, DataOffset, DataLength);
    if (NameLength < CONTEXT_NAME_MIN || Next % 8 !== 0 || (Next !== 0 && Next < SMB2_CREATE_CONTEXT.length))
      throw new SmbError(STATUS_INVALID_PARAMETER);
    contexts.set(name, data);
    if (Next === 0) break;
    rest = rest.subarray(Next);
  }
  return contexts;
}

export function writeContexts(contexts: readonly CreateContext[]): Buffer {
  return chained(
    contexts.map(([name, data]) => {
      const NameOffset = SMB2_CREATE_CONTEXT.length;
      const DataOffset = NameOffset + name.length + gap(name.length);
      const context = SMB2_CREATE_CONTEXT.write(
        { NameOffset, NameLength: name.length, DataOffset, DataLength: data.length },
        DataOffset - NameOffset + data.length,
      );
      context.write(name, NameOffset, "latin1");
      context.set(data, DataOffset);
      return context;
    }),
  );
}
