import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { checkVersion } from "../../wire/file-protocol.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { PeerInfo } from "../api.js";
import type { NodeCore } from "../core.js";
import { listedShares } from "../resolve.js";
import { sameBytes } from "../../wire/same-bytes.js";
import { connectedSession, loadSession } from "../sessions/load-session.js";
import type { OwnedSession } from "../sessions/sessions.js";
import { position } from "./call.js";

/** The 16 bytes of a guid; throws INVALID_ARGUMENT for any other length. */
export function checkGuid(guid: Uint8Array | null | undefined, what: string): Uint8Array {
  if (guid?.length === limits.guidBytes) return guid;
  throw new HoldfastError(
    ErrorCode.INVALID_ARGUMENT,
    `${what} has ${guid?.length ?? 0} bytes instead of ${limits.guidBytes}`,
  );
}

/** Opens a new session that this node owns. `channelRevision` was committed before the client sent the request. */
export async function openSession(
  core: NodeCore,
  peer: PeerInfo,
  request: v1.IOpenSessionRequest,
  channelRevision: number,
): Promise<OwnedSession> {
  checkVersion(request.protocolVersion);
  checkTakesSessions(core);
  // An operator must follow no link that a user has made.
  const posix = request.posix || peer.identity?.isOperator;
  const resumeToken = core.options.runtime.random.bytes(limits.guidBytes);
  const login = peer.login?.(resumeToken) ?? "";
  const connectedBy = position(request.connectedBy ?? channelRevision, "connected_by");
  const result = await replacing(core, {
    clientGuid: checkGuid(request.clientGuid, "client guid"),
    principal: peer.principal,
    clientName: (request.clientName ?? "").slice(0, limits.labelBytesMax / 4),
    clientAddress: peer.ingress?.address ?? peer.address,
    timeoutMs: request.timeoutMs ?? 0,
    node: core.node,
    nodeIncarnation: core.options.lease.incarnation,
    previousSessionId: request.previousSessionId ?? 0,
    previousEndsFirst: true,
    ...(peer.previousOfPrincipal ? { previousOfPrincipal: true } : {}),
    ...(peer.singleCalls ? { singleCalls: true } : {}),
    ...(request.oneAddress ? { oneAddress: true } : {}),
    ...(posix ? { posix: true, connectedBy } : {}),
    ...(request.sessionId ? { sessionId: position(request.sessionId, "session id") } : {}),
    ...(login !== "" ? { login } : {}),
    resumeToken,
  }).catch((thrown: unknown) => {
    const { code, message, extras } = HoldfastError.from(thrown);
    // Only this node's own revision was too old, if the client still waits.
    const mayAskAgain = code === ErrorCode.PRECONDITION_FAILED && typeof request.connectedBy !== "number";
    throw mayAskAgain ? new HoldfastError(ErrorCode.NOT_READY, message, extras) : thrown;
  });
  const session = connectedSession(core, result.session?.id ?? 0, result.session?.connection ?? 0);
  session.login = login;
  return session;
}

/**
 * Opens a session; where it replaces another, as soon as the owner of that one has ended what runs there, which it is asked
 * for by each attempt (semantics.md D2). Throws NOT_READY if that takes long; nothing is replaced then.
 */
async function replacing(core: NodeCore, openSession: v1.IOpenSession): Promise<v1.ICommandResult> {
  const take = ({ session }: v1.ICommandResult) => void (session && loadSession(core, session));
  const open = () => core.execute({ openSession }, undefined, take);
  if (openSession.previousSessionId) return onceReleased(core, openSession.previousSessionId, open);
  // Most replace none, and need not wait. A POSIX client does not know its session of before its reboot.
  return open().catch((thrown: unknown) => {
    const awaited = awaitedSession(HoldfastError.from(thrown));
    if (awaited === 0) throw thrown;
    return onceReleased(core, awaited, open);
  });
}

/** The session whose owner was asked to end what runs; zero: the rejection has another reason. */
function awaitedSession({ code, extras }: HoldfastError): number {
  return code === ErrorCode.NOT_READY ? (extras.sessionId ?? 0) : 0;
}

/** Repeats a command that waits for the owner of a session, whenever that session changes. `askAgainMs`: at the latest. */
export function onceReleased<T>(
  core: NodeCore,
  sessionId: number,
  execute: () => Promise<T>,
  askAgainMs: (error: HoldfastError) => number = () => ASK_AGAIN_MS,
): Promise<T> {
  const { clock, scheduler } = core.options.runtime;
  const untilMs = clock.monotonicMs() + core.limits.drainMs;
  return core.sessionWaits.watch(sessionId, async (changed) => {
    for (;;) {
      const left = changed.next();
      try {
        return await execute();
      } catch (thrown) {
        const error = HoldfastError.from(thrown);
        if (awaitedSession(error) === 0 || clock.monotonicMs() >= untilMs) throw error;
        await within(scheduler, askAgainMs(error), left);
      }
    }
  });
}

/**
 * Delay before the owner of a session that is being replaced is asked again: it may have missed the request.
 */
const ASK_AGAIN_MS = 200;

/** Throws unless this node could take a session now: what a ping before attach asks. */
export function checkTakesSessions(core: NodeCore): void {
  if (core.stopping) throw new HoldfastError(ErrorCode.STOPPING, `${core.node} is stopping`);
  core.assertOwner(null);
}

/**
 * Session binding: a further channel of a session that is connected here (semantics.md H 26). It needs the
 * same proof as a resume, and the session's principal. It changes no replicated state, so nothing is logged.
 */
export async function bindChannel(
  core: NodeCore,
  peer: PeerInfo,
  context: v1.ICallContext,
): Promise<OwnedSession> {
  checkVersion(context.protocolVersion);
  checkTakesSessions(core);
  const id = context.sessionId ?? 0;
  const session = core.sessions.get(id) ?? (await notHere(core, id));
  if (session.channels.size === 0)
    throw new HoldfastError(ErrorCode.PRECONDITION_FAILED, `session ${id} has no channel at ${core.node}`, {
      next: "resume the session on this stream",
    });
  // Complete, with its token: it was the response to the client that is connected here.
  if (!isClientOf(session.record, peer, context))
    throw new HoldfastError(ErrorCode.ACCESS_DENIED, `session ${id} belongs to another principal or client`);
  core.assertOwner(session);
  if (session.channels.size >= core.limits.channelsPerSessionMax)
    throw new HoldfastError(
      ErrorCode.LIMIT_EXCEEDED,
      `session ${id} has ${session.channels.size} channels, which is the limit`,
    );
  return session;
}

/** Whether the caller proves what the session's own client proves. For records with their token: of sessions in use here. */
export function isClientOf(record: v1.ISessionRecord, peer: PeerInfo, context: v1.ICallContext): boolean {
  if (peer.resumesById) return record.principal === peer.principal && !!record.posix;
  return (
    record.principal === peer.principal &&
    sameBytes(record.resumeToken, context.resumeToken) &&
    sameBytes(record.clientGuid, checkGuid(context.clientGuid, "client guid"))
  );
}

/** Redirects to the owner of a session that this node does not serve. */
async function notHere(core: NodeCore, id: number): Promise<never> {
  const response = await core.options.coordinator.query({ stale: true, sessionId: id });
  const record = response.sessions?.[0];
  if (record === undefined)
    throw new HoldfastError(ErrorCode.UNKNOWN_SESSION, `session ${id} is unknown, expired or closed`, {
      next: "open a new session",
    });
  throw new HoldfastError(ErrorCode.NOT_OWNER, `session ${id} is owned by ${record.owner}`, {
    owner: { node: record.owner ?? "" },
    epoch: record.epoch ?? 0,
  });
}

/** What a client needs to know of its session. */
export async function sessionInfo(
  core: NodeCore,
  session: OwnedSession,
  { ingress }: PeerInfo,
): Promise<v1.ISessionInfo> {
  const response = await core.options.coordinator.query({ stale: true, nodes: {} });
  const nodes = (response.nodes ?? [])
    .filter((node) => node.status === v1.NodeStatus.NODE_UP && !node.foreign)
    .map((node) => ({
      node: node.name ?? "",
      grpcAddress: node.grpcAddress ?? "",
      httpAddress: node.httpAddress ?? "",
    }));
  const record = session.record;
  const identity = core.identityOf(session);
  const shares = listedShares(core, identity, ingress);
  const { cluster } = await core.options.coordinator.query({ stale: true, cluster: {} });
  return {
    sessionId: session.id,
    resumeToken: record.resumeToken ?? null,
    epoch: session.epoch,
    owner: nodes.find((node) => node.node === core.node) ?? { node: core.node },
    nodes,
    timeoutMs: record.timeoutMs ?? 0,
    slots: limits.slotsPerSession,
    chunkBytesMax: limits.pieceBytesMax,
    shares,
    readOnlyShares: shares.filter((share) => core.rightOf(identity, share) === "read"),
    connection: record.connection ?? 0,
    channels: session.channels.size,
    takesPuts: true,
    locksByName: true,
    setsReadOnly: true,
    clusterUid: cluster?.uid ?? "",
  };
}
