import { fromBigInt, v1 } from "../../wire/index.js";
import {
  AppInstanceIdRequest,
  AppInstanceVersionRequest,
  type CreateContext,
  DurableHandleReconnectV2,
  DurableHandleRequestV2,
  DurableHandleResponseV2,
  LeaseV1,
  LeaseV2,
  QueryMaximalAccessResponse,
  QueryOnDiskIdResponse,
  readContexts,
  SMB2_CREATE_APP_INSTANCE_ID,
  SMB2_CREATE_APP_INSTANCE_VERSION,
  SMB2_CREATE_DURABLE_HANDLE_RECONNECT,
  SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2,
  SMB2_CREATE_DURABLE_HANDLE_REQUEST,
  SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2,
  SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST,
  SMB2_CREATE_QUERY_ON_DISK_ID,
  SMB2_CREATE_REQUEST_LEASE,
  SMB2_DHANDLE_FLAG_PERSISTENT,
  SMB2_LEASE_FLAG_BREAK_IN_PROGRESS,
  SMB2_LEASE_FLAG_PARENT_LEASE_KEY_SET,
} from "./wire/create.js";
import { Dialect } from "./wire/dialects.js";
import { SmbError } from "./wire/errors.js";
import { part } from "./wire/layout.js";
import { STATUS_INVALID_PARAMETER } from "./wire/status.js";

/** What the create contexts of a request ask for. */
export interface CreateContexts {
  readonly lease: v1.ILeaseRequest | null;
  readonly durable: {
    /** Null: SMB2_CREATE_DURABLE_HANDLE_REQUEST, which has none. */
    readonly createGuid: Buffer | null;
    readonly persistent: boolean;
    readonly timeoutMs: number;
  } | null;
  readonly reconnect: Reconnect | null;
  readonly appInstance: v1.IAppInstance | null;
  /** The data of every context, by name. */
  readonly all: ReadonlyMap<string, Buffer>;
}

/** The reconnect of a durable or persistent handle. */
export interface Reconnect {
  readonly fileId: Buffer;
  /** Null: SMB2_CREATE_DURABLE_HANDLE_RECONNECT, which has none. */
  readonly createGuid: Buffer | null;
  readonly persistent: boolean;
}

const SMB3_ONLY = [
  SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2,
  SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2,
  SMB2_CREATE_APP_INSTANCE_ID,
  SMB2_CREATE_APP_INSTANCE_VERSION,
];

/** Throws STATUS_INVALID_PARAMETER for a malformed list, and for contexts that exclude each other. */
export function parseCreateContexts(list: Buffer, dialect: number): CreateContexts {
  const all = readContexts(list);
  dropUnknownTo(dialect, all);
  const { durable = null, reconnect = null } = durability(all);
  return {
    durable,
    reconnect,
    lease: leaseOf(all.get(SMB2_CREATE_REQUEST_LEASE)),
    appInstance: appInstanceOf(
      all.get(SMB2_CREATE_APP_INSTANCE_ID),
      all.get(SMB2_CREATE_APP_INSTANCE_VERSION),
    ),
    all,
  };
}

/** A context that the dialect does not have is ignored (MS-SMB2 3.3.5.9). */
function dropUnknownTo(dialect: number, contexts: Map<string, Buffer>): void {
  if (dialect >= Dialect.SMB_3_0) return;
  for (const name of SMB3_ONLY) contexts.delete(name);
  const lease = contexts.get(SMB2_CREATE_REQUEST_LEASE);
  if (dialect < Dialect.SMB_2_1) contexts.delete(SMB2_CREATE_REQUEST_LEASE);
  else if (lease?.length === LeaseV2.length)
    contexts.set(SMB2_CREATE_REQUEST_LEASE, lease.subarray(0, LeaseV1.length));
}

/** MS-SMB2 3.3.5.9.6, 3.3.5.9.7, 3.3.5.9.10, 3.3.5.9.12 */
function durability(contexts: ReadonlyMap<string, Buffer>): Partial<CreateContexts> {
  const request = contexts.get(SMB2_CREATE_DURABLE_HANDLE_REQUEST);
  const reconnect = contexts.get(SMB2_CREATE_DURABLE_HANDLE_RECONNECT);
  const requestV2 = contexts.get(SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2);
  const reconnectV2 = contexts.get(SMB2_CREATE_DURABLE_HANDLE_RECONNECT_V2);
  if ((requestV2 && (request || reconnect || reconnectV2)) || (reconnectV2 && (request || reconnect)))
    throw new SmbError(STATUS_INVALID_PARAMETER);
  const isPersistent = (flags: number) => (flags & SMB2_DHANDLE_FLAG_PERSISTENT) !== 0;
  if (reconnectV2) {
    const { FileId, CreateGuid, Flags } = DurableHandleReconnectV2.read(reconnectV2);
    return { reconnect: { fileId: FileId, createGuid: CreateGuid, persistent: isPersistent(Flags) } };
  }
  if (reconnect)
    return { reconnect: { fileId: part(reconnect, 0, 16), createGuid: null, persistent: false } };
  if (requestV2) {
    const { Timeout, Flags, CreateGuid } = DurableHandleRequestV2.read(requestV2);
    return { durable: { createGuid: CreateGuid, timeoutMs: Timeout, persistent: isPersistent(Flags) } };
  }
  return request ? { durable: { createGuid: null, persistent: false, timeoutMs: 0 } } : {};
}

/** MS-SMB2 3.3.5.9.8, 3.3.5.9.11 */
function leaseOf(data: Buffer | undefined): v1.ILeaseRequest | null {
  if (data === undefined) return null;
  if (data.length === LeaseV1.length) {
    const { LeaseKey, LeaseState } = LeaseV1.read(data);
    return { key: LeaseKey, state: LeaseState, version: 1 };
  }
  if (data.length !== LeaseV2.length) throw new SmbError(STATUS_INVALID_PARAMETER);
  const { LeaseKey, LeaseState, Flags, ParentLeaseKey, Epoch } = LeaseV2.read(data);
  const parent = Flags & SMB2_LEASE_FLAG_PARENT_LEASE_KEY_SET ? { parentKey: ParentLeaseKey } : {};
  return { key: LeaseKey, state: LeaseState, epoch: Epoch, version: 2, ...parent };
}

/** MS-SMB2 3.3.5.9.13 */
function appInstanceOf(instance: Buffer | undefined, version: Buffer | undefined): v1.IAppInstance | null {
  if (instance === undefined) return null;
  const id = AppInstanceIdRequest.read(instance).AppInstanceId;
  if (version === undefined) return { id };
  const { AppInstanceVersionHigh: high, AppInstanceVersionLow: low } =
    AppInstanceVersionRequest.read(version);
  return { id, versionHigh: fromBigInt(high), versionLow: fromBigInt(low), hasVersion: true };
}

export function leaseResponse(
  grant: v1.ILeaseGrant,
  parentKey: Uint8Array | null,
  version: number,
): CreateContext {
  const Flags = grant.breakInProgress ? SMB2_LEASE_FLAG_BREAK_IN_PROGRESS : 0;
  const lease = { LeaseKey: Buffer.from(grant.key ?? []), LeaseState: grant.state ?? 0, Flags };
  if (version === 1) return [SMB2_CREATE_REQUEST_LEASE, LeaseV1.write(lease)];
  const parent = parentKey?.length
    ? { ParentLeaseKey: Buffer.from(parentKey), Flags: Flags | SMB2_LEASE_FLAG_PARENT_LEASE_KEY_SET }
    : {};
  return [SMB2_CREATE_REQUEST_LEASE, LeaseV2.write({ Epoch: grant.epoch ?? 0, ...lease, ...parent })];
}

export function durableHandleResponse(kind: v1.HandleKind, Timeout: number, isV2: boolean): CreateContext {
  if (!isV2) return [SMB2_CREATE_DURABLE_HANDLE_REQUEST, Buffer.alloc(8)];
  const Flags = kind === v1.HandleKind.PERSISTENT ? SMB2_DHANDLE_FLAG_PERSISTENT : 0;
  return [SMB2_CREATE_DURABLE_HANDLE_REQUEST_V2, DurableHandleResponseV2.write({ Timeout, Flags })];
}

export function maximalAccessResponse(MaximalAccess: number): CreateContext {
  return [SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST, QueryMaximalAccessResponse.write({ MaximalAccess })];
}

export function onDiskIdResponse(DiskFileId: bigint, VolumeId: bigint): CreateContext {
  return [SMB2_CREATE_QUERY_ON_DISK_ID, QueryOnDiskIdResponse.write({ DiskFileId, VolumeId })];
}
