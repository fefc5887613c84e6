/** The operations of NFS 4.1 as a client sends them, and their results. */
import { Attribute, readBitmap, writeBitmap } from "../../../src/protocols/nfs/attributes.js";
import { Op, type OpName } from "../../../src/protocols/nfs/wire/opcodes.js";
import { XdrReader, XdrWriter } from "../../../src/protocols/nfs/wire/xdr.js";

export interface Operation<Result = unknown> {
  readonly opcode: number;
  readonly args: Buffer;
  readonly read: (result: XdrReader) => Result;
}

export function bytesOf(write: (to: XdrWriter) => unknown): Buffer {
  const writer = new XdrWriter();
  write(writer);
  return Buffer.concat(writer.pieces());
}

export function op<Result = undefined>(
  name: OpName | number,
  write: (args: XdrWriter) => unknown = () => {},
  read: (result: XdrReader) => Result = () => undefined as Result,
): Operation<Result> {
  return { opcode: typeof name === "number" ? name : Op[name], args: bytesOf(write), read };
}

export const ANONYMOUS: Buffer = Buffer.alloc(16);
export const TO_THE_END = 2n ** 64n - 1n;
export const READ = 1;
export const WRITE = 2;
export const BOTH = 3;

const text = (reader: XdrReader) => reader.opaque().toString();
const stateid = (reader: XdrReader): Buffer => Buffer.from(reader.fixed(16));
const changeInfo = (reader: XdrReader) => ({
  atomic: reader.bool(),
  before: reader.u64(),
  after: reader.u64(),
});
const time = (reader: XdrReader) => reader.i64() * 1_000_000_000n + BigInt(reader.u32());
const size = (reader: XdrReader) => Number(reader.u64());

const ATTRIBUTES = {
  type: (reader: XdrReader) => reader.u32(),
  change: (reader: XdrReader) => reader.u64(),
  size,
  filehandle: (reader: XdrReader): Buffer => Buffer.from(reader.opaque()),
  fileid: (reader: XdrReader) => reader.u64(),
  mode: (reader: XdrReader) => reader.u32(),
  numlinks: (reader: XdrReader) => reader.u32(),
  owner: text,
  owner_group: text,
  time_modify: time,
};
export type Attributes = { [Name in keyof typeof ATTRIBUTES]: ReturnType<(typeof ATTRIBUTES)[Name]> };
const ASKED = (Object.keys(ATTRIBUTES) as (keyof Attributes)[]).map((name) => Attribute[name]);

function attributes(reader: XdrReader): Attributes {
  readBitmap(reader);
  const values = new XdrReader(reader.opaque());
  return Object.fromEntries(
    Object.entries(ATTRIBUTES).map(([name, read]) => [name, read(values)]),
  ) as Attributes;
}

export interface Settings {
  readonly size?: number;
  readonly mode?: number;
  readonly owner?: string;
  readonly group?: string;
  readonly modified?: readonly [seconds: bigint, ns: number] | "now";
}

function settings(to: XdrWriter, { size, mode, owner, group, modified }: Settings): XdrWriter {
  const bits: number[] = [];
  const values = bytesOf((writer) => {
    const next = (bit: number) => (bits.push(bit), writer);
    if (size !== undefined) next(Attribute.size).u64(size);
    if (mode !== undefined) next(Attribute.mode).u32(mode);
    if (owner !== undefined) next(Attribute.owner).string(owner);
    if (group !== undefined) next(Attribute.owner_group).string(group);
    if (modified === "now") next(Attribute.time_modify_set).u32(0);
    else if (modified !== undefined) next(Attribute.time_modify_set).u32(1).u64(modified[0]).u32(modified[1]);
  });
  return writeBitmap(to, bits).opaque(values);
}

export const exchangeId = (host: string, boot: number, asked = 0) =>
  op(
    "EXCHANGE_ID",
    (to) => to.u64(boot).string(host).u32(asked).u32(0).u32(0),
    (from) => {
      const [clientId, sequenceId, flags] = [from.u64(), from.u32(), from.u32(), from.u32(), from.u64()];
      const [owner, scope] = [text(from), text(from), from.u32()];
      return { clientId, sequenceId, isConfirmed: flags >= 2 ** 31, owner, scope };
    },
  );

export interface Channel {
  readonly flags?: number;
  readonly requestBytes?: number;
  readonly responseBytes?: number;
  readonly cachedBytes?: number;
  readonly operations?: number;
  readonly slots?: number;
}

export const createSession = (clientId: bigint, sequenceId: number, asked: Channel = {}) =>
  op(
    "CREATE_SESSION",
    (to) => {
      const { requestBytes = 2 ** 21, responseBytes = 2 ** 21, cachedBytes = 8192, operations = 100 } = asked;
      to.u64(clientId)
        .u32(sequenceId)
        .u32(asked.flags ?? 1);
      for (const slots of [asked.slots ?? 64, 1])
        for (const word of [0, requestBytes, responseBytes, cachedBytes, operations, slots, 0]) to.u32(word);
      to.u32(0).u32(1).u32(0);
    },
    (from) => {
      const [sessionId, , flags] = [stateid(from), from.u32(), from.u32()];
      const [, , , , operations, slots] = Array.from({ length: 14 }, () => from.u32());
      return { sessionId, flags, operations, slots };
    },
  );

export const sequence = (sessionId: Buffer, slot: number, sequenceId: number, cachesThis = false) =>
  op(
    "SEQUENCE",
    (to) => to.fixed(sessionId).u32(sequenceId).u32(slot).u32(slot).bool(cachesThis),
    (from) => ({ flags: from.fixed(36).readUInt32BE(32) }),
  );

export const bindConnToSession = (sessionId: Buffer, direction: number) =>
  op(
    "BIND_CONN_TO_SESSION",
    (to) => to.fixed(sessionId).u32(direction).bool(false),
    (from) => void from.fixed(24),
  );

export const reclaimComplete = op("RECLAIM_COMPLETE", (to) => to.bool(false));
export const freeStateid = (id: Buffer) => op("FREE_STATEID", (to) => to.fixed(id));
export const destroySession = (sessionId: Buffer) => op("DESTROY_SESSION", (to) => to.fixed(sessionId));
export const destroyClientid = (clientId: bigint) => op("DESTROY_CLIENTID", (to) => to.u64(clientId));
export const putrootfh = op("PUTROOTFH");
export const savefh = op("SAVEFH");
export const lookupp = op("LOOKUPP");
export const putfh = (filehandle: Buffer) => op("PUTFH", (to) => to.opaque(filehandle));
export const getfh = op("GETFH", undefined, ATTRIBUTES.filehandle);
export const lookup = (name: string | Buffer) => op("LOOKUP", (to) => to.opaque(Buffer.from(name)));
export const getattr = op("GETATTR", (to) => writeBitmap(to, ASKED), attributes);
/** What Linux asks with a WRITE and a CLOSE. */
export const sizeAndTimes = op(
  "GETATTR",
  (to) =>
    writeBitmap(to, [
      Attribute.change,
      Attribute.size,
      Attribute.space_used,
      Attribute.time_metadata,
      Attribute.time_modify,
    ]),
  (from) => {
    readBitmap(from);
    const values = new XdrReader(from.opaque());
    return { change: values.u64(), size: size(values) };
  },
);
export const readlink = op("READLINK", undefined, text);
export const commit = op("COMMIT", (to) => to.u64(0).u32(0), size);

export const accessOf = op(
  "ACCESS",
  (to) => to.u32(0x3f),
  (from) => [from.u32(), from.u32()][1],
);

export const setattr = (wanted: Settings, through = ANONYMOUS) =>
  op("SETATTR", (to) => settings(to.fixed(through), wanted), readBitmap);

export const readdir = (cookie: bigint, bytes = 8192) =>
  op(
    "READDIR",
    (to) => writeBitmap(to.u64(cookie).u64(0).u32(bytes).u32(bytes), ASKED),
    (from) => {
      const entries: ({ cookie: bigint; name: string } & Attributes)[] = [];
      for (from.u64(); from.bool(); )
        entries.push({ cookie: from.u64(), name: text(from), ...attributes(from) });
      return { entries, isEnd: from.bool() };
    },
  );

const created = (from: XdrReader) => [changeInfo(from), readBitmap(from)] as const;
export const mkdir = (name: string, wanted: Settings = { mode: 0o755 }) =>
  op("CREATE", (to) => settings(to.u32(2).string(name), wanted), created);
export const symlink = (name: string, target: string) =>
  op("CREATE", (to) => settings(to.u32(5).string(target).string(name), {}), created);
export const mknod = (name: string, type: number, wanted: Settings = { mode: 0o640 }) =>
  op("CREATE", (to) => settings(to.u32(type).string(name), wanted), created);
export const remove = (name: string) => op("REMOVE", (to) => to.string(name), changeInfo);
export const link = (name: string) => op("LINK", (to) => to.string(name), changeInfo);
export const rename = (name: string, newName: string) =>
  op(
    "RENAME",
    (to) => to.string(name).string(newName),
    (from) => [changeInfo(from), changeInfo(from)] as const,
  );

export interface Opening extends Settings {
  readonly access?: number;
  readonly deny?: number;
  readonly openOwner?: string;
  readonly create?: "unchecked" | "guarded";
  readonly reclaim?: boolean;
  /** The delegation under which the client has opened the current file. */
  readonly under?: Buffer;
}

/** Added to `access`, it asks for a delegation at the first open. */
export const WANT_DELEGATION = 0x300;

function delegation(from: XdrReader): { stateid: Buffer } | null {
  const type = from.u32();
  if (type === 3 && from.u32() === 1) from.bool();
  if (type === 0 || type === 3) return null;
  const [id] = [stateid(from), from.bool()];

  from.fixed(16);
  return { stateid: id };
}

export const delegreturn = (id: Buffer) => op("DELEGRETURN", (to) => to.fixed(id));

/** `name` null: the current file. */
export const open = (
  name: string | null,
  { access = BOTH, deny = 0, openOwner = "1", create, reclaim, under, ...wanted }: Opening = {},
) =>
  op(
    "OPEN",
    (to) => {
      to.u32(0)
        .u32(access)
        .u32(deny)
        .u64(0)
        .string(openOwner)
        .bool(create !== undefined);
      if (create !== undefined) settings(to.u32(create === "guarded" ? 1 : 0), wanted);
      if (reclaim) to.u32(1).u32(0);
      else if (under && name === null) to.u32(5).fixed(under);
      else if (under)
        to.u32(2)
          .fixed(under)
          .string(name ?? "");
      else if (name === null) to.u32(4);
      else to.u32(0).string(name);
    },
    (from) => {
      const [id, info] = [stateid(from), changeInfo(from), from.u32(), readBitmap(from)];
      return {
        stateid: id,
        isCreated: info.before !== info.after,
        changeInfo: info,
        delegation: delegation(from),
      };
    },
  );

export const close = (id: Buffer) => op("CLOSE", (to) => to.u32(0).fixed(id), stateid);
export const downgrade = (id: Buffer, access: number) =>
  op("OPEN_DOWNGRADE", (to) => to.fixed(id).u32(0).u32(access).u32(0), stateid);

/** True: all are valid. */
export const testStateid = (...ids: Buffer[]) =>
  op(
    "TEST_STATEID",
    (to) => to.u32(ids.length).fixed(Buffer.concat(ids)),
    (from) => from.array(ids.length, () => from.u32()).every((status) => status === 0),
  );

export const read = (id: Buffer, offset: number | bigint = 0, length = 4096) =>
  op(
    "READ",
    (to) => to.fixed(id).u64(offset).u32(length),
    (from) => ({ isEnd: from.bool(), data: Buffer.from(from.opaque()) }),
  );

export const write = (id: Buffer, offset: number | bigint, data: string | Buffer) =>
  op(
    "WRITE",
    (to) => to.fixed(id).u64(offset).u32(0).opaque(Buffer.from(data)),
    (from) => ({ count: from.u32(), committed: from.u32(), verifier: from.u64() }),
  );

export interface Range {
  readonly offset?: bigint;
  readonly length?: bigint;
  readonly shared?: boolean;
  readonly blocks?: boolean;
  readonly lockOwner?: string;
}

const lockType = ({ shared, blocks }: Range) => (shared ? 1 : 2) + (blocks ? 2 : 0);
const range = (to: XdrWriter, { offset = 0n, length = TO_THE_END }: Range) => to.u64(offset).u64(length);

/** With the stateid of the open: the owner's first lock. */
export const lock = (id: Buffer, wanted: Range = {}) =>
  op(
    "LOCK",
    (to) => {
      range(to.u32(lockType(wanted)).bool(false), wanted);
      to.bool(true)
        .u32(0)
        .fixed(id)
        .u32(0)
        .u64(0)
        .string(wanted.lockOwner ?? "1");
    },
    stateid,
  );

export const lockAgain = (id: Buffer, wanted: Range) =>
  op(
    "LOCK",
    (to) =>
      range(to.u32(lockType(wanted)).bool(false), wanted)
        .bool(false)
        .fixed(id)
        .u32(0),
    stateid,
  );

export const unlock = (id: Buffer, wanted: Range = {}) =>
  op("LOCKU", (to) => range(to.u32(2).u32(0).fixed(id), wanted), stateid);

export const lockt = (wanted: Range = {}) =>
  op("LOCKT", (to) =>
    range(to.u32(lockType(wanted)), wanted)
      .u64(0)
      .string(wanted.lockOwner ?? "1"),
  );

/** LOCK4denied. */
export const holderOf = (from: XdrReader) => ({
  offset: from.u64(),
  length: from.u64(),
  shared: from.u32() === 1,
});
