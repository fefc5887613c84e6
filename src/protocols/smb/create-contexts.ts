import { fromBigInt, v1 } from "../../wire/index.js";
import { Dialect } from "./dialects.js";
import { bytes, chained, part, struct, u16, u32, u64 } from "./layout.js";
import { SmbError, Status } from "./errors.js";

const contextHeader = struct(16, {
  next: u32(0),
  nameOffset: u16(4),
  nameLength: u16(6),
  dataOffset: u16(10),
  dataLength: u32(12),
});
const lease1 = struct(32, { key: bytes(0, 16), state: u32(16), flags: u32(20) });
const lease2 = struct(52, {
  key: bytes(0, 16),
  state: u32(16),
  flags: u32(20),
  parentKey: bytes(32, 16),
  epoch: u16(48),
});
const durableRequest = struct(32, { timeoutMs: u32(0), flags: u32(4), guid: bytes(16, 16) });
const durableAnswer = struct(8, { timeoutMs: u32(0), flags: u32(4) });
const durableReconnect = struct(36, { file: bytes(0, 16), guid: bytes(16, 16), flags: u32(32) });
const appInstance = struct(20, { guid: bytes(4, 16) });
const appVersion = struct(24, { high: u64(8), low: u64(16) });

const NAME_MIN = 4;
const PERSISTENT = 2;
const HAS_PARENT = 4;
const BREAKING = 2;

/** The names of contexts; those of applications are guids. */
const Name = {
  DURABLE: "DHnQ",
  DURABLE_RECONNECT: "DHnC",
  DURABLE_2: "DH2Q",
  DURABLE_2_RECONNECT: "DH2C",
  LEASE: "RqLs",
  MAXIMAL_ACCESS: "MxAc",
  ON_DISK_ID: "QFid",
  SNAPSHOT: "TWrp",
  ATTRIBUTES: "ExtA",
  APP_INSTANCE: Buffer.from("45bca66aefa7f74a9008fa462e144d74", "hex").toString("latin1"),
  APP_VERSION: Buffer.from("b982d0b73b56074fa07b524a8116a010", "hex").toString("latin1"),
} as const;
const KNOWN: ReadonlySet<string> = new Set(Object.values(Name));

/** What a create asks for besides the file. */
export interface Wishes {
  readonly lease: v1.ILeaseRequest | null;
  /** The handle shall outlive its connection. */
  readonly durable: {
    readonly guid: Buffer | null;
    readonly persistent: boolean;
    readonly timeoutMs: number;
  } | null;
  readonly reconnect: Reconnect | null;
  readonly appInstance: v1.IAppInstance | null;
  readonly maximalAccess: boolean;
  readonly onDiskId: boolean;
  readonly snapshot: boolean;
  readonly extendedAttributes: boolean;
}

/** A handle that its client wants back. */
export interface Reconnect {
  readonly file: Buffer;
  /** Null: one of the first version, which is known by its id alone. */
  readonly guid: Buffer | null;
  readonly persistent: boolean;
}

/** Reads the contexts of a create. Throws INVALID_PARAMETER for a broken list, and for those that exclude each other. */
export function readWishes(list: Buffer, dialect: number): Wishes {
  const contexts = readContexts(list);
  dropUnknownTo(dialect, contexts);
  const { durable = null, reconnect = null } = survival(contexts);
  return {
    durable,
    reconnect,
    lease: leaseOf(contexts.get(Name.LEASE)),
    appInstance: applicationOf(contexts.get(Name.APP_INSTANCE), contexts.get(Name.APP_VERSION)),
    maximalAccess: contexts.has(Name.MAXIMAL_ACCESS),
    onDiskId: contexts.has(Name.ON_DISK_ID),
    snapshot: contexts.has(Name.SNAPSHOT),
    extendedAttributes: contexts.has(Name.ATTRIBUTES),
  };
}

function readContexts(list: Buffer): Map<string, Buffer> {
  const contexts = new Map<string, Buffer>();
  for (let rest = list; rest.length > 0; ) {
    const { next, nameOffset, nameLength, dataOffset, dataLength } = contextHeader.read(rest);
    const own = next === 0 ? rest : part(rest, 0, next);
    const name = part(own, nameOffset, nameLength).toString("latin1");
    const data = part(own, dataOffset, dataLength);
    if (nameLength < NAME_MIN || next % 8 !== 0 || (next !== 0 && next < 16))
      throw new SmbError(Status.INVALID_PARAMETER);
    if (KNOWN.has(name)) contexts.set(name, data);
    if (next === 0) break;
    rest = rest.subarray(next);
  }
  return contexts;
}

/** A context that the dialect does not have is ignored (MS-SMB2 3.3.5.9). */
function dropUnknownTo(dialect: number, contexts: Map<string, Buffer>): void {
  if (dialect >= Dialect.SMB_3_0) return;
  for (const name of [Name.DURABLE_2, Name.DURABLE_2_RECONNECT, Name.APP_INSTANCE, Name.APP_VERSION])
    contexts.delete(name);
  const lease = contexts.get(Name.LEASE);
  if (dialect < Dialect.SMB_2_1) contexts.delete(Name.LEASE);
  else if (lease?.length === 52) contexts.set(Name.LEASE, lease.subarray(0, 32));
}

function survival(contexts: ReadonlyMap<string, Buffer>): Partial<Wishes> {
  const old = contexts.get(Name.DURABLE);
  const oldBack = contexts.get(Name.DURABLE_RECONNECT);
  const wish = contexts.get(Name.DURABLE_2);
  const back = contexts.get(Name.DURABLE_2_RECONNECT);
  if ((wish && (old || oldBack || back)) || (back && (old || oldBack)))
    throw new SmbError(Status.INVALID_PARAMETER);
  if (back) {
    const { file, guid, flags } = durableReconnect.read(back);
    return { reconnect: { file, guid, persistent: (flags & PERSISTENT) !== 0 } };
  }
  if (oldBack) return { reconnect: { file: part(oldBack, 0, 16), guid: null, persistent: false } };
  if (wish) {
    const { timeoutMs, flags, guid } = durableRequest.read(wish);
    return { durable: { guid, timeoutMs, persistent: (flags & PERSISTENT) !== 0 } };
  }
  return old ? { durable: { guid: null, persistent: false, timeoutMs: 0 } } : {};
}

function leaseOf(data: Buffer | undefined): v1.ILeaseRequest | null {
  if (data === undefined) return null;
  if (data.length === 32) {
    const { key, state } = lease1.read(data);
    return { key, state, version: 1 };
  }
  if (data.length !== 52) throw new SmbError(Status.INVALID_PARAMETER);
  const { key, state, flags, parentKey, epoch } = lease2.read(data);
  return { key, state, epoch, version: 2, ...(flags & HAS_PARENT ? { parentKey } : {}) };
}

function applicationOf(instance: Buffer | undefined, version: Buffer | undefined): v1.IAppInstance | null {
  if (instance === undefined) return null;
  const { guid } = appInstance.read(instance);
  if (version === undefined) return { id: guid };
  const { high, low } = appVersion.read(version);
  return { id: guid, versionHigh: fromBigInt(high), versionLow: fromBigInt(low), hasVersion: true };
}

/** The contexts of an answer. */
export function writeContexts(contexts: readonly (readonly [name: string, data: Buffer])[]): Buffer {
  return chained(
    contexts.map(([name, data]) => {
      const head = contextHeader.write({
        nameOffset: 16,
        nameLength: 4,
        dataOffset: 24,
        dataLength: data.length,
      });
      return Buffer.concat([head, Buffer.from(name, "latin1"), Buffer.alloc(4), data]);
    }),
  );
}

export function leaseContext(grant: v1.ILeaseGrant, parentKey: Uint8Array | null, version: number) {
  const key = Buffer.from(grant.key ?? []);
  const flags = grant.breakInProgress ? BREAKING : 0;
  const state = grant.state ?? 0;
  if (version === 1) return [Name.LEASE, lease1.write({ key, state, flags })] as const;
  const parent = parentKey?.length ? { parentKey: Buffer.from(parentKey), flags: flags | HAS_PARENT } : {};
  return [Name.LEASE, lease2.write({ key, state, flags, epoch: grant.epoch ?? 0, ...parent })] as const;
}

export function durableContext(kind: v1.HandleKind, timeoutMs: number, second: boolean) {
  if (!second) return [Name.DURABLE, Buffer.alloc(8)] as const;
  const flags = kind === v1.HandleKind.PERSISTENT ? PERSISTENT : 0;
  return [Name.DURABLE_2, durableAnswer.write({ timeoutMs, flags })] as const;
}

const accessAnswer = struct(8, { access: u32(4) });
const idAnswer = struct(32, { file: u64(0), volume: u64(8) });

export function accessContext(access: number) {
  return [Name.MAXIMAL_ACCESS, accessAnswer.write({ access })] as const;
}

export function idContext(file: bigint, volume: bigint) {
  return [Name.ON_DISK_ID, idAnswer.write({ file, volume })] as const;
}
