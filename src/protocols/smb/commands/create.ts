import { sleep } from "../../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../../wire/errors.js";
import { fromBigInt, v1 } from "../../../wire/index.js";
import { limits } from "../../../wire/limits.js";
import { OpenMode } from "../../../wire/open-mode.js";
import { bestIngress, exposureOf, rightOf } from "../authorize.js";
import {
  type CreateContexts,
  durableHandleResponse,
  leaseResponse,
  maximalAccessResponse,
  onDiskIdResponse,
  parseCreateContexts,
  type Reconnect,
} from "../create-contexts.js";
import { type FileInformation, fileInformation, volumeIdOf } from "../file-information.js";
import { deferBreaks, isOplockKey, OPLOCK_STATES, oplockKey, oplockLevelOf } from "../leases.js";
import { fileIdOf, type Open, persistentOf, type Session, type Tree } from "../model.js";
import { replayedCreate } from "../replays.js";
import type { Body, Request } from "../request.js";
import { resolvePath, statPath } from "../resolve-path.js";
import type { RpcService } from "../rpc/dcerpc.js";
import { callLsarpc } from "../rpc/lsarpc.js";
import { Pipe, PIPES_MAX } from "../rpc/pipe.js";
import { callSrvsvc } from "../rpc/srvsvc.js";
import { mayAccessAuditLists } from "../security.js";
import { withoutIndexStreams } from "../streams.js";
import {
  ACCESS_SYSTEM_SECURITY,
  type CreateContext,
  CreateRequest,
  CreateResponse,
  FILE_ALL_ACCESS,
  FILE_APPEND_DATA,
  FILE_CREATE,
  FILE_CREATED,
  FILE_DELETE_CHILD,
  FILE_DELETE_ON_CLOSE,
  FILE_DIRECTORY_FILE,
  FILE_EXECUTE,
  FILE_NON_DIRECTORY_FILE,
  FILE_OPEN,
  FILE_OPEN_IF,
  FILE_OPENED,
  FILE_OVERWRITE,
  FILE_OVERWRITE_IF,
  FILE_OVERWRITTEN,
  FILE_READ_DATA,
  FILE_SHARE_DELETE,
  FILE_SHARE_READ,
  FILE_SHARE_WRITE,
  FILE_SUPERSEDE,
  FILE_SUPERSEDED,
  GENERIC_ALL,
  GENERIC_READ,
  ImpersonationLevel,
  MAXIMUM_ALLOWED,
  SMB2_CREATE_ALLOCATION_SIZE,
  SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST,
  SMB2_CREATE_QUERY_ON_DISK_ID,
  SMB2_CREATE_SD_BUFFER,
  SMB2_CREATE_TIMEWARP_TOKEN,
  SMB2_OPLOCK_LEVEL_LEASE,
  SMB2_OPLOCK_LEVEL_NONE,
  writeContexts,
} from "../wire/create.js";
import { SmbError } from "../wire/errors.js";
import {
  FILE_ALLOCATION_INFORMATION,
  FILE_ATTRIBUTE_READONLY,
  FILE_ATTRIBUTE_TEMPORARY,
  FILE_ATTRIBUTE_VALID_FLAGS,
} from "../wire/fscc.js";
import { ALL_ONES, HEADER } from "../wire/header.js";
import { part, type ValuesOf } from "../wire/layout.js";
import {
  STATUS_ACCESS_DENIED,
  STATUS_BAD_IMPERSONATION_LEVEL,
  STATUS_CANNOT_DELETE,
  STATUS_FILE_IS_A_DIRECTORY,
  STATUS_INSUFFICIENT_RESOURCES,
  STATUS_INVALID_PARAMETER,
  STATUS_NOT_A_DIRECTORY,
  STATUS_OBJECT_NAME_INVALID,
  STATUS_OBJECT_NAME_NOT_FOUND,
  STATUS_PRIVILEGE_NOT_HELD,
} from "../wire/status.js";
import { admit, admitFlags, CREATE_CONTEXTS, FLAGS } from "../support.js";

/** FILE_ATTRIBUTE_INTEGRITY_STREAM, _NO_SCRUB_DATA, _RECALL_ON_OPEN, _PINNED, _UNPINNED, _RECALL_ON_DATA_ACCESS. */
const IGNORED_ATTRIBUTES = 0x5e8000;

const DISPOSITIONS = new Map<number, v1.Disposition>([
  [FILE_SUPERSEDE, v1.Disposition.SUPERSEDE],
  [FILE_OPEN, v1.Disposition.OPEN],
  [FILE_CREATE, v1.Disposition.CREATE],
  [FILE_OPEN_IF, v1.Disposition.OPEN_IF],
  [FILE_OVERWRITE, v1.Disposition.OVERWRITE],
  [FILE_OVERWRITE_IF, v1.Disposition.OVERWRITE_IF],
]);

const CREATE_ACTIONS = new Map<v1.CreateAction, number>([
  [v1.CreateAction.SUPERSEDED, FILE_SUPERSEDED],
  [v1.CreateAction.OPENED, FILE_OPENED],
  [v1.CreateAction.CREATED, FILE_CREATED],
  [v1.CreateAction.OVERWRITTEN, FILE_OVERWRITTEN],
]);

type CreateFields = ValuesOf<typeof CreateRequest>;

/** SMB2_CREATE (MS-SMB2 3.3.5.9). The file node authorizes the open, and checks share modes and leases. */
export async function create(request: Request): Promise<Body> {
  const fields = CreateRequest.read(request.body);
  const name = part(request.message, fields.NameOffset, fields.NameLength).toString("utf16le");
  const contexts = parseCreateContexts(
    part(request.message, fields.CreateContextsOffset, fields.CreateContextsLength),
    request.connection.negotiated.dialect,
  );
  if (request.tree.share === null) return openPipe(request, name);
  // A reconnect ignores the other fields.
  if (contexts.reconnect !== null) return reconnect(request, name, contexts, contexts.reconnect);
  validate(request, fields, contexts);
  const path = await resolvePath(
    request,
    withoutIndexStreams(name),
    contexts.all.get(SMB2_CREATE_TIMEWARP_TOKEN),
  );
  const CreateOptions = (fields.CreateOptions = withTypeOfName(name, fields.CreateOptions));
  // A backslash at the end suits a directory alone (MS-FSA 2.1.5.1).
  if (name.endsWith("\\") && (CreateOptions & FILE_DIRECTORY_FILE) === 0) {
    if (CreateOptions & FILE_NON_DIRECTORY_FILE) throw new SmbError(STATUS_OBJECT_NAME_INVALID);
    const info = await statPath(request, path);
    if (info === null ? fields.CreateDisposition !== FILE_OPEN : !info.directory)
      throw new SmbError(STATUS_OBJECT_NAME_INVALID);
  }
  return openFile(request, fields, path, contexts);
}

/** A name's stream type says whether it is that of a file or a directory. */
function withTypeOfName(name: string, options: number): number {
  const upper = name.toUpperCase();
  if (upper.endsWith("::$DATA")) {
    if (options & FILE_DIRECTORY_FILE) throw new SmbError(STATUS_NOT_A_DIRECTORY);
    return options | FILE_NON_DIRECTORY_FILE;
  }
  if (!upper.endsWith(":$INDEX_ALLOCATION")) return options;
  if (options & FILE_NON_DIRECTORY_FILE) throw new SmbError(STATUS_FILE_IS_A_DIRECTORY);
  return options | FILE_DIRECTORY_FILE;
}

/** Leaves in `fields` what is honoured. */
function validate(request: Request, fields: CreateFields, contexts: CreateContexts): void {
  const { DesiredAccess, ShareAccess, CreateDisposition, CreateOptions, FileAttributes } = fields;
  if (fields.ImpersonationLevel > ImpersonationLevel.Delegate)
    throw new SmbError(STATUS_BAD_IMPERSONATION_LEVEL);
  if (admitFlags(FLAGS.desiredAccess, DesiredAccess) === 0) throw new SmbError(STATUS_ACCESS_DENIED);
  if (DesiredAccess & ACCESS_SYSTEM_SECURITY && !mayAccessAuditLists(request))
    throw new SmbError(STATUS_PRIVILEGE_NOT_HELD);
  if (
    !DISPOSITIONS.has(CreateDisposition) ||
    (CreateOptions & FILE_DIRECTORY_FILE && CreateOptions & FILE_NON_DIRECTORY_FILE) ||
    (CreateOptions & FILE_DIRECTORY_FILE &&
      FileAttributes & FILE_ATTRIBUTE_TEMPORARY &&
      CreateDisposition !== FILE_OPEN) ||
    FileAttributes & ~(FILE_ATTRIBUTE_VALID_FLAGS | IGNORED_ATTRIBUTES)
  )
    throw new SmbError(STATUS_INVALID_PARAMETER);
  fields.ShareAccess = admitFlags(FLAGS.shareAccess, ShareAccess);
  fields.CreateOptions = admitFlags(FLAGS.createOptions, CreateOptions);
  // MS-SMB2 3.3.5.9
  if (CreateOptions & OpenMode.unbuffered) fields.DesiredAccess = (DesiredAccess & ~FILE_APPEND_DATA) >>> 0;
  // MS-FSA 2.1.5.1.1
  const makesReadOnly = CreateDisposition === FILE_CREATE && FileAttributes & FILE_ATTRIBUTE_READONLY;
  if (makesReadOnly && CreateOptions & FILE_DELETE_ON_CLOSE) throw new SmbError(STATUS_CANNOT_DELETE);
  for (const name of contexts.all.keys()) admit(CREATE_CONTEXTS, name);
}

function openFile(
  request: Request,
  fields: CreateFields,
  path: string,
  contexts: CreateContexts,
): Promise<Body> {
  const { connection, tree } = request;
  const { DesiredAccess, CreateDisposition, CreateOptions } = fields;
  const handleId = newHandleId(request);
  const lease = requestedLease(request, fields, contexts, handleId);
  const createGuid = contexts.durable?.createGuid ?? null;
  const replay = request.replay && createGuid !== null;
  const allocation = contexts.all.get(SMB2_CREATE_ALLOCATION_SIZE);
  // The root always exists.
  const disposition = path === "" && CreateDisposition === FILE_OPEN_IF ? FILE_OPEN : CreateDisposition;
  const open: v1.IOpenRequest = {
    share: tree.share?.name ?? "",
    path,
    ignoreCase: true,
    desiredAccess: DesiredAccess,
    shareMode: shareModeOf(fields.ShareAccess),
    disposition: DISPOSITIONS.get(disposition) ?? null,
    createGuid,
    kind: kindOf(contexts, connection.negotiated.supportsPersistentHandles),
    timeoutMs: timeoutOf(contexts, tree),
    deleteOnClose: (CreateOptions & FILE_DELETE_ON_CLOSE) !== 0,
    wantDirectory: (CreateOptions & FILE_DIRECTORY_FILE) !== 0,
    wantFile: (CreateOptions & FILE_NON_DIRECTORY_FILE) !== 0,
    fileAttributes: fields.FileAttributes & FILE_ATTRIBUTE_VALID_FLAGS,
    mode: CreateOptions & OpenMode.all,
    allocation: allocation ? fromBigInt(FILE_ALLOCATION_INFORMATION.read(allocation).AllocationSize) : 0,
    sparesMarked: true,
    descriptor: contexts.all.get(SMB2_CREATE_SD_BUFFER) ?? null,
    lease,
    appInstance: contexts.appInstance,
    handleId,
    // An SMB client that has lost the response replays by CreateGuid, or not at all: no reply needs to be stored.
    unrecorded: true,
  };
  deferBreaks(request, lease);
  // CreateGuid identifies a replay. With a request id of its own it would be another create.
  const call = () => request.call({ open }, { once: !replay, waits: true, replay });
  const respondWith = (reply: v1.IOpenReply, gone: Open["gone"]) =>
    opened(request, reply, { lease, contexts, desiredAccess: DesiredAccess, gone });
  return whileOthersReconnect(request, call).then(
    (response) => respondWith(response.open ?? {}, null),
    (error: unknown) =>
      replayedCreate(request, open, error).then(({ reply, gone }) => respondWith(reply, gone)),
  );
}

/** Clients of one node notice its failure up to an echo interval apart, and Linux waits 3 s after a refused connection. */
export const OTHERS_RECONNECT_WITHIN_MS = 10_000;
const RETRY_MS = 100;

/**
 * During a failover a create finds files whose other clients have not reconnected yet (semantics.md C5). Linux 6.1 turns
 * STATUS_FILE_NOT_AVAILABLE into EIO, so the create is retried until they have had time to.
 */
async function whileOthersReconnect<T>(request: Request, attempt: () => Promise<T>): Promise<T> {
  // To a replay the same status says that its first run still waits.
  if (request.replay) return attempt();
  const { clock, scheduler } = request.connection.server.runtime;
  const untilMs = clock.monotonicMs() + OTHERS_RECONNECT_WITHIN_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (thrown) {
      const isDisconnected = HoldfastError.from(thrown).code === ErrorCode.FILE_NOT_AVAILABLE;
      if (!isDisconnected || clock.monotonicMs() >= untilMs) throw thrown;
    }
    request.onWait?.();
    await sleep(scheduler, RETRY_MS);
    if (request.cancelled)
      throw new HoldfastError(ErrorCode.CANCELLED, "cancelled while other clients reconnect");
  }
}

/** MS-SMB2 3.3.5.9.7, 3.3.5.9.12 */
async function reconnect(
  request: Request,
  name: string,
  contexts: CreateContexts,
  { fileId, createGuid, persistent }: Reconnect,
): Promise<Body> {
  const lease = contexts.lease ?? { key: oplockKey(fileId), oplock: true };
  // FileId, CreateGuid, lease key and user identify a persistent handle; its file may have been renamed since.
  const path = persistent ? "" : await pathToCompare(request, name);
  deferBreaks(request, lease);
  const handleId = persistentOf(fileId);
  const byId = createGuid === null;
  const { open } = await request.call(
    {
      reconnect: { path, ignoreCase: true, unrecorded: true, handleId, createGuid, byId, persistent, lease },
    },
    { once: true, replay: false },
  );
  return opened(request, open ?? {}, { lease, contexts, desiredAccess: 0, gone: null });
}

/** An invalid name is passed on as it is: it matches no handle's path. */
async function pathToCompare(request: Request, name: string): Promise<string> {
  try {
    return await resolvePath(request, withoutIndexStreams(name));
  } catch (thrown) {
    if (thrown instanceof SmbError) return name;
    throw thrown;
  }
}

/** Any other pipe has to fail at once, or some clients wait. */
function serviceOn({ session, connection }: Request, name: string): RpcService {
  const { server } = connection;
  const pipe = name.toLowerCase().replace(/^\\/, "");
  const shares = () =>
    server.shares().flatMap((share) => {
      const exposure = exposureOf(session, share);
      const mayUse =
        rightOf(session, share) !== "none" && !exposure.rejection(bestIngress(session, connection));
      const name = share.name ?? "";
      return mayUse ? [{ name, hidden: exposure.hidden, offlineFiles: server.offlineFilesOf?.(name) }] : [];
    });
  const lsa = () => ({
    accounts: server.node.accounts,
    identity: server.node.identityOf(session.user ?? { principal: "" }),
  });
  if (pipe === "srvsvc") return { pipe, call: (opnum, stub) => callSrvsvc(opnum, stub, shares()) };
  if (pipe === "lsarpc") return { pipe, call: (opnum, stub) => callLsarpc(opnum, stub, lsa()) };
  throw new SmbError(STATUS_OBJECT_NAME_NOT_FOUND);
}

function openPipe(request: Request, name: string): Body {
  const { session, tree, connection } = request;
  const pipe = new Pipe(serviceOn(request, name));
  const id = Buffer.from(connection.server.runtime.random.bytes(16));
  const open = { ...newOpen(session, tree, id), pipe };
  const stillOpen = connection.pipes.filter((each) => each.session.opens.get(each.id) === each);
  if (stillOpen.length >= PIPES_MAX) throw new SmbError(STATUS_INSUFFICIENT_RESOURCES);
  connection.pipes = [...stillOpen, open];
  return respond(request, open, { ...fileInformation(null), CreateAction: FILE_OPENED }, []);
}

interface Opening {
  readonly lease: v1.ILeaseRequest | null;
  readonly contexts: CreateContexts;
  /** Zero in a reconnect. */
  readonly desiredAccess: number;
  readonly gone: Open["gone"];
}

function opened(
  request: Request,
  reply: v1.IOpenReply,
  { lease, contexts, desiredAccess, gone }: Opening,
): Body {
  const { session, tree, connection } = request;
  const handle = reply.handle ?? {};
  const file = fileInformation(reply.info);
  const granted = reply.lease ?? null;
  const isOplock = granted !== null && isOplockKey(granted.key);
  // A replay that requests no oplock is not told of the one that its first run got, nor of the durability that rests on it.
  const hidesOplock = isOplock && lease === null;
  // A lease keeps the version that it began with.
  const version = granted?.version || 2;
  const open: Open = Object.assign(newOpen(session, tree, fileIdOf(handle)), {
    handle,
    gone,
    isReconnected: contexts.reconnect !== null,
    directory: reply.info?.directory ?? false,
    grantedAccess:
      reportedAccess(reply.grantedAccess ?? 0, desiredAccess) | deleteChildOf(reply, tree, desiredAccess),
    kind: reply.kind ?? v1.HandleKind.PLAIN,
    mode: reply.mode ?? 0,
    leaseKey: granted === null ? "" : Buffer.from(granted.key ?? []).toString("hex"),
    leaseVersion: version,
  });
  if (open.isReconnected) Object.assign(open, connection.server.disconnectedOpens.take(open.id));
  if (open.isReconnected && open.kind === v1.HandleKind.PERSISTENT)
    session.client.reclaimedMs = connection.server.runtime.clock.monotonicMs();
  // The file of an older handle may be delete pending, which a create's reply does not say.
  if (reply.info && !open.isReconnected && !request.replay)
    request.compound.found = { open, info: reply.info };

  const responses: CreateContext[] = [];
  let OplockLevel = isOplock && !hidesOplock ? oplockLevelOf(granted.state ?? 0) : SMB2_OPLOCK_LEVEL_NONE;
  if (granted !== null && !isOplock) {
    OplockLevel = SMB2_OPLOCK_LEVEL_LEASE;
    const breakFollows =
      open.isReconnected || session.client.leases.get(open.leaseKey)?.notified?.epoch !== granted.epoch;
    responses.push(
      leaseResponse(breakFollows ? beforeBreak(granted) : granted, lease?.parentKey ?? null, version),
    );
  }
  if (reply.kind !== v1.HandleKind.PLAIN && contexts.durable !== null && !hidesOplock)
    responses.push(
      durableHandleResponse(open.kind, reply.timeoutMs ?? 0, contexts.durable.createGuid !== null),
    );
  if (contexts.all.has(SMB2_CREATE_QUERY_MAXIMAL_ACCESS_REQUEST))
    responses.push(maximalAccessResponse(tree.maximalAccess & (reply.maximalAccess || FILE_ALL_ACCESS)));
  if (contexts.all.has(SMB2_CREATE_QUERY_ON_DISK_ID) && !open.isReconnected)
    responses.push(onDiskIdResponse(file.IndexNumber, volumeIdOf(tree.share?.name ?? "")));
  const CreateAction = CREATE_ACTIONS.get(reply.createAction ?? v1.CreateAction.OPENED) ?? FILE_OPENED;
  return respond(request, open, { CreateAction, OplockLevel, ...file }, responses);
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
    grantedAccess: FILE_ALL_ACCESS,
    kind: v1.HandleKind.PLAIN,
    leaseKey: "",
    leaseVersion: 2,
    cursor: null,
    listed: null,
    mode: 0,
    position: 0n,
    stickyWriteTime: null,
    hasDisposition: false,
    watch: null,
  };
}

/** Enters the open in the session's table, and builds the response. */
function respond(
  request: Request,
  open: Open,
  fields: FileInformation & { readonly CreateAction: number; readonly OplockLevel?: number },
  contexts: readonly CreateContext[],
): Body {
  request.session.opens.add(open);
  request.compound.fileId = open.id;
  const list = writeContexts(contexts);
  const head = CreateResponse.write({
    FileId: open.id,
    CreateContextsOffset: list.length === 0 ? 0 : HEADER + CreateResponse.length,
    CreateContextsLength: list.length,
    ...fields,
  });
  return [head, list];
}

/** No handle records FILE_DELETE_CHILD: it counts when a child is opened. On a share with ACLs it is reported as they grant it. */
function deleteChildOf({ maximalAccess }: v1.IOpenReply, tree: Tree, desired: number): number {
  const isRequested = desired & (FILE_DELETE_CHILD | MAXIMUM_ALLOWED | GENERIC_ALL);
  return isRequested && maximalAccess ? maximalAccess & tree.maximalAccess & FILE_DELETE_CHILD : 0;
}

/** The file node grants FILE_READ_DATA with FILE_EXECUTE. A client that has not requested it must not see it. */
function reportedAccess(granted: number, desired: number): number {
  const reads = desired & (FILE_READ_DATA | MAXIMUM_ALLOWED | GENERIC_ALL | GENERIC_READ);
  return desired & FILE_EXECUTE && !reads ? granted & ~FILE_READ_DATA : granted;
}

/** FileId.Persistent holds half of a handle's id, so only that half is random. */
function newHandleId(request: Request): Buffer {
  const { random } = request.connection.server.runtime;
  for (;;) {
    const id = persistentOf(random.bytes(8));
    const half = id.readBigUInt64LE();
    if (half !== 0n && half !== ALL_ONES) return id;
  }
}

function requestedLease(
  request: Request,
  fields: CreateFields,
  contexts: CreateContexts,
  handleId: Buffer,
): v1.ILeaseRequest | null {
  const { RequestedOplockLevel, CreateOptions } = fields;
  // SMB 2.1 has no directory leases (MS-SMB2 3.3.5.9.8).
  if (RequestedOplockLevel === SMB2_OPLOCK_LEVEL_LEASE)
    return request.isSmb3 || (CreateOptions & FILE_DIRECTORY_FILE) === 0 ? contexts.lease : null;
  const state = OPLOCK_STATES.get(RequestedOplockLevel);
  return state === undefined ? null : { key: oplockKey(handleId), state, oplock: true };
}

function kindOf({ durable }: CreateContexts, supportsPersistentHandles: boolean): v1.HandleKind {
  if (durable === null) return v1.HandleKind.PLAIN;
  return durable.persistent && supportsPersistentHandles ? v1.HandleKind.PERSISTENT : v1.HandleKind.DURABLE;
}

function timeoutOf({ durable }: CreateContexts, { share }: Tree): number {
  if (durable === null) return 0;
  // Only a persistent handle survives the failure of a host.
  return (
    durable.timeoutMs || share?.handleTimeoutMs || (durable.persistent ? limits.smbHandleTimeoutMsDefault : 0)
  );
}

function shareModeOf(shareAccess: number): v1.IShareMode {
  return {
    read: (shareAccess & FILE_SHARE_READ) !== 0,
    write: (shareAccess & FILE_SHARE_WRITE) !== 0,
    delete: (shareAccess & FILE_SHARE_DELETE) !== 0,
  };
}
