import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { holdingBreaks, isOplockKey, Oplock, OPLOCK_STATES, oplockKey, levelOf } from "./breaks.js";
import {
  accessContext,
  durableContext,
  idContext,
  leaseContext,
  type Reconnect,
  readWishes,
  type Wishes,
  writeContexts,
} from "./create-contexts.js";
import { type Facts, factsOf, volumeOf } from "./facts.js";
import { ALL_ONES } from "./header.js";
import { body, bytes, part, u16, u32, u64, u8 } from "./layout.js";
import { fileIdOf, type Open, persistentOf } from "./opens.js";
import { admitPipe, Pipe, SHARE_SERVICE } from "./pipes.js";
import { replayedCreate } from "./replays.js";
import type { Body, Request } from "./request.js";
import { resolvePath } from "./resolve-path.js";
import { whileOthersReturn } from "./returning.js";
import type { Session } from "./session.js";
import { SmbError, Status } from "./errors.js";
import { ALL_ACCESS, rightOf, type Tree } from "./trees.js";

const createRequest = body(57, {
  oplock: u8(3),
  impersonation: u32(4),
  access: u32(24),
  attributes: u32(28),
  sharing: u32(32),
  disposition: u32(36),
  options: u32(40),
  nameOffset: u16(44),
  nameLength: u16(46),
  contextsOffset: u32(48),
  contextsLength: u32(52),
});
const createAnswer = body(89, {
  oplock: u8(2),
  action: u32(4),
  created: u64(8),
  accessed: u64(16),
  written: u64(24),
  changed: u64(32),
  allocated: u64(40),
  size: u64(48),
  attributes: u32(56),
  file: bytes(64, 16),
  contextsOffset: u32(80),
  contextsLength: u32(84),
});
const CONTEXTS_AT = 152;

const Option = {
  DIRECTORY: 1,
  FILE: 0x40,
  CONNECT_TREE: 0x80,
  DELETE_ON_CLOSE: 0x1000,
  BY_FILE_ID: 0x2000,
  RESERVE_OPFILTER: 0x100000,
} as const;
/** Bits of access that mean nothing. */
const NO_ACCESS = 0x0ce0fe00;
/** ACCESS_SYSTEM_SECURITY: it takes a privilege that no user has here. */
const SYSTEM_SECURITY = 0x01000000;
const DISPOSITION_LAST = 5;
const IMPERSONATION_LAST = 3;
const SHARING_ALL = 7;
const EVERY_OPTION = 0xffffff;
const EVERY_ATTRIBUTE = 0x7fb7;
/** Integrity stream, no scrub, recall on open, pinned, unpinned, recall on data access (MS-FSCC 2.6): taken and dropped. */
const NEWER_ATTRIBUTES = 0x5e8000;

/** What was done to the file, in SMB's numbers. */
const ACTIONS = new Map<v1.CreateAction, number>([
  [v1.CreateAction.SUPERSEDED, 0],
  [v1.CreateAction.OPENED, 1],
  [v1.CreateAction.CREATED, 2],
  [v1.CreateAction.OVERWRITTEN, 3],
]);

type Asked = ReturnType<typeof createRequest.read>;

/** Opens, makes or replaces a file, a folder or a pipe; or gives a client a handle back. */
export async function create(request: Request): Promise<Body> {
  const asked = createRequest.read(request.body);
  const name = part(request.message, asked.nameOffset, asked.nameLength).toString("utf16le");
  const wishes = readWishes(
    part(request.message, asked.contextsOffset, asked.contextsLength),
    request.connection.terms.dialect,
  );
  if (request.tree.share === null) return openPipe(request, name);
  // Everything else in the request of a handle that comes back is not even looked at.
  if (wishes.reconnect !== null) return reconnect(request, name, wishes, wishes.reconnect);
  check(asked, wishes);
  return createNew(request, asked, await resolvePath(request, name), wishes);
}

function check(asked: Asked, wishes: Wishes): void {
  const { impersonation, access, sharing, disposition, options, attributes } = asked;
  if (impersonation > IMPERSONATION_LAST) throw new SmbError(Status.BAD_IMPERSONATION_LEVEL);
  if (access === 0 || (access & NO_ACCESS) !== 0) throw new SmbError(Status.ACCESS_DENIED);
  if (access & SYSTEM_SECURITY) throw new SmbError(Status.PRIVILEGE_NOT_HELD);
  const both = Option.DIRECTORY | Option.FILE;
  const wrong = disposition > DISPOSITION_LAST || sharing > SHARING_ALL || (options & both) === both;
  if (wrong || (attributes & ~(EVERY_ATTRIBUTE | NEWER_ATTRIBUTES)) !== 0 || options > EVERY_OPTION)
    throw new SmbError(Status.INVALID_PARAMETER);
  if (options & (Option.CONNECT_TREE | Option.BY_FILE_ID | Option.RESERVE_OPFILTER))
    throw new SmbError(Status.NOT_SUPPORTED);
  if (wishes.snapshot) throw new SmbError(Status.OBJECT_NAME_NOT_FOUND);
  if (wishes.extendedAttributes) throw new SmbError(Status.EAS_NOT_SUPPORTED);
}

async function createNew(request: Request, asked: Asked, path: string, wishes: Wishes): Promise<Body> {
  const { connection, tree } = request;
  const handleId = newHandleId(request);
  const lease =
    asked.oplock === Oplock.LEASE ? leaseOf(request, asked, wishes) : oplockLease(asked.oplock, handleId);
  const replay = request.replay && wishes.durable?.guid !== undefined && wishes.durable.guid !== null;
  const open: v1.IOpenRequest = {
    share: tree.share?.name ?? "",
    path,
    ignoreCase: true,
    desiredAccess: asked.access,
    shareMode: sharingOf(asked.sharing),
    // The root is there: a request to make it opens it.
    disposition: path === "" && asked.disposition === 3 ? v1.Disposition.OPEN : asked.disposition + 1,
    createGuid: wishes.durable?.guid ?? null,
    kind: kindOf(wishes, connection.terms.keepsHandles),
    timeoutMs: timeoutOf(wishes, tree),
    deleteOnClose: (asked.options & Option.DELETE_ON_CLOSE) !== 0,
    wantDirectory: (asked.options & Option.DIRECTORY) !== 0,
    wantFile: (asked.options & Option.FILE) !== 0,
    fileAttributes: asked.attributes & EVERY_ATTRIBUTE,
    sparesMarked: true,
    lease,
    appInstance: wishes.appInstance,
    handleId,
    // What a client of SMB has lost the answer of, it asks for by the guid, or not at all.
    unrecorded: true,
  };
  return holdingBreaks(request, keyOf(lease), async () => {
    // The guid tells what a replay is; under a request id of its own it would be another create.
    const ask = () => request.ask({ open }, { once: !replay, waits: true, replay });
    const { reply, gone } = await whileOthersReturn(request, ask).then(
      (response) => ({ reply: response.open ?? {}, gone: null }),
      (error: unknown) => replayedCreate(request, open, error),
    );
    return opened(request, reply, { lease, wishes, access: asked.access, gone });
  });
}

async function reconnect(request: Request, name: string, wishes: Wishes, wanted: Reconnect): Promise<Body> {
  const lease = wishes.lease ?? { key: oplockKey(wanted.file), oplock: true };
  // Id, create guid, lease key and user prove a persistent handle; its file may have been renamed since.
  const path = wanted.persistent ? "" : await nameless(request, name);
  return holdingBreaks(request, keyOf(lease), async () => {
    const { open } = await request.ask(
      {
        reconnect: {
          handleId: persistentOf(wanted.file),
          createGuid: wanted.guid,
          byId: wanted.guid === null,
          persistent: wanted.persistent,
          lease,
          path,
          ignoreCase: true,
        },
      },
      { once: true, replay: false },
    );
    return opened(request, open ?? {}, { lease, wishes, access: 0, gone: null });
  });
}

/** Connects to a service of this node. */
function openPipe(request: Request, name: string): Body {
  const { session, tree, connection } = request;
  if (name.toLowerCase().replace(/^\\/, "") !== SHARE_SERVICE)
    throw new SmbError(Status.OBJECT_NAME_NOT_FOUND);
  const id = Buffer.from(connection.server.runtime.random.bytes(16));
  const pipe = new Pipe(() =>
    connection.server.shares().filter((share) => rightOf(session, share) !== "none"),
  );
  const open = { ...newOpen(session, tree, id), pipe };
  admitPipe(request, open);
  return answer(request, open, {
    facts: factsOf(null),
    action: 1,
    oplock: Oplock.NONE,
    contexts: Buffer.alloc(0),
  });
}

/** A name that cannot be one is none that the handle was opened by. */
async function nameless(request: Request, name: string): Promise<string> {
  try {
    return await resolvePath(request, name);
  } catch (thrown) {
    if (thrown instanceof SmbError) return name;
    throw thrown;
  }
}

interface Context {
  readonly lease: v1.ILeaseRequest | null;
  readonly wishes: Wishes;
  /** Zero: what was granted is what was asked for. */
  readonly access: number;
  readonly gone: Open["gone"];
}

function opened(request: Request, reply: v1.IOpenReply, { lease, wishes, access, gone }: Context): Body {
  const { session, tree, connection } = request;
  const handle = reply.handle ?? {};
  const facts = factsOf(reply.info);
  const granted = reply.lease ?? null;
  const isOplock = granted !== null && isOplockKey(granted.key);
  // A replay that asks for no oplock is not told of the one that its create has got, nor of what rests on it.
  const unasked = isOplock && lease === null;
  // The form that the lease began with, whatever this request has.
  const version = granted?.version || 2;
  const open: Open = Object.assign(newOpen(session, tree, fileIdOf(handle)), {
    handle,
    gone,
    isReconnected: wishes.reconnect !== null,
    directory: facts.directory,
    access: accessOf(reply.grantedAccess ?? 0, access),
    kind: reply.kind ?? v1.HandleKind.PLAIN,
    leaseKey: granted === null ? "" : Buffer.from(granted.key ?? []).toString("hex"),
    leaseVersion: version,
  });
  if (wishes.reconnect !== null) Object.assign(open, connection.server.leftOpens.take(open.id));
  const outlives = reply.kind !== v1.HandleKind.PLAIN && wishes.durable !== null && !unasked;
  if (open.isReconnected && open.kind === v1.HandleKind.PERSISTENT)
    session.client.reclaimedMs = connection.server.runtime.clock.monotonicMs();
  const breakFollows =
    open.isReconnected || session.client.leases.get(open.leaseKey)?.told?.epoch !== granted?.epoch;
  const contexts = writeContexts([
    ...(granted !== null && !isOplock
      ? [leaseContext(breakFollows ? beforeBreak(granted) : granted, lease?.parentKey ?? null, version)]
      : []),
    ...(outlives ? [durableContext(open.kind, reply.timeoutMs ?? 0, wishes.durable?.guid !== null)] : []),
    ...(wishes.maximalAccess ? [accessContext(tree.access)] : []),
    ...(wishes.onDiskId && wishes.reconnect === null
      ? [idContext(facts.number, volumeOf(tree.share?.name ?? ""))]
      : []),
  ]);
  return answer(request, open, {
    facts,
    action: ACTIONS.get(reply.createAction ?? v1.CreateAction.OPENED) ?? 1,
    oplock: granted === null || unasked ? Oplock.NONE : isOplock ? levelOf(granted.state ?? 0) : Oplock.LEASE,
    contexts,
  });
}

/**
 * Linux ignores a break whose epoch it knows from a create response: it would go on caching, and others would wait for the
 * break's timeout. So a response that the notification follows has the epoch of before.
 */
function beforeBreak(grant: v1.ILeaseGrant): v1.ILeaseGrant {
  return grant.breakInProgress ? { ...grant, epoch: ((grant.epoch ?? 0) - 1) & 0xffff } : grant;
}

function newOpen(session: Session, tree: Tree, id: Buffer): Open {
  return {
    session,
    id,
    tree,
    handle: {},
    pipe: null,
    gone: null,
    isReconnected: false,
    directory: false,
    access: ALL_ACCESS,
    kind: v1.HandleKind.PLAIN,
    leaseKey: "",
    leaseVersion: 2,
    cursor: null,
    listed: Promise.resolve(),
    position: 0n,
    keptTime: null,
    watch: null,
  };
}

interface Answer {
  readonly facts: Facts;
  readonly action: number;
  readonly oplock: number;
  readonly contexts: Buffer;
}

/** The client has it open from now on. */
function answer(request: Request, open: Open, { facts, action, oplock, contexts }: Answer): Body {
  request.session.opens.add(open);
  request.chain.file = open.id;
  const head = createAnswer.write({
    oplock,
    action,
    created: facts.created,
    accessed: facts.written,
    written: facts.written,
    changed: facts.written,
    allocated: facts.allocated,
    size: facts.size,
    attributes: facts.attributes,
    file: open.id,
    contextsOffset: contexts.length === 0 ? 0 : CONTEXTS_AT,
    contextsLength: contexts.length,
  });
  return Buffer.concat([head, contexts]);
}

/** Who may execute a file may read it; clients that have not asked for that do not want to hear of it. */
function accessOf(granted: number, asked: number): number {
  const executes = (asked & EXECUTE) !== 0 && (asked & READS) === 0;
  return executes ? granted & ~READ_DATA : granted;
}
const READ_DATA = 1;
const EXECUTE = 0x20;
/** Reading itself, and the generic rights that include it. */
const READS = 0x92000001;

/** Clients know half of a handle's id, so that half alone is random. */
function newHandleId(request: Request): Buffer {
  const { random } = request.connection.server.runtime;
  for (;;) {
    const id = persistentOf(random.bytes(8));
    const half = id.readBigUInt64LE();
    if (half !== 0n && half !== ALL_ONES) return id;
  }
}

/** SMB 2.1 has no directory leases (MS-SMB2 3.3.5.9.8). */
function leaseOf({ isSmb3 }: Request, { options }: Asked, { lease }: Wishes): v1.ILeaseRequest | null {
  return isSmb3 || (options & Option.DIRECTORY) === 0 ? lease : null;
}

function oplockLease(level: number, handleId: Buffer): v1.ILeaseRequest | null {
  const state = OPLOCK_STATES.get(level);
  return state === undefined ? null : { key: oplockKey(handleId), state, oplock: true };
}

function keyOf(lease: v1.ILeaseRequest | null): string {
  return lease === null ? "" : Buffer.from(lease.key ?? []).toString("hex");
}

function kindOf({ durable }: Wishes, keepsHandles: boolean): v1.HandleKind {
  if (durable === null) return v1.HandleKind.PLAIN;
  return durable.persistent && keepsHandles ? v1.HandleKind.PERSISTENT : v1.HandleKind.DURABLE;
}

function timeoutOf({ durable }: Wishes, { share }: Tree): number {
  if (durable === null) return 0;
  // Only a persistent handle outlives a silent host.
  return (
    durable.timeoutMs || share?.handleTimeoutMs || (durable.persistent ? limits.smbHandleTimeoutMsDefault : 0)
  );
}

function sharingOf(sharing: number): v1.IShareMode {
  return { read: (sharing & 1) !== 0, write: (sharing & 2) !== 0, delete: (sharing & 4) !== 0 };
}
