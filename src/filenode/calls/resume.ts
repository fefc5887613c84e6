import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { checkVersion } from "../../wire/file-protocol.js";
import { v1 } from "../../wire/index.js";
import { isLateResume } from "../../wire/late-resume.js";
import { limits } from "../../wire/limits.js";
import type { PeerInfo } from "../api.js";
import type { NodeCore } from "../core.js";
import { descriptor, takeHandle } from "../files/handles.js";
import { idKey } from "../ids.js";
import { connectedSession, loadSession } from "../sessions/load-session.js";
import { arrival } from "../sessions/moves.js";
import type { OpenHandle, OwnedSession } from "../sessions/sessions.js";
import { checkGuid, checkTakesSessions, isClientOf, onceReleased } from "./attach.js";
import { position } from "./call.js";
import { reconnectCommand, reconnected } from "./reconnect.js";

/** A resumed session, and the results for the handles that were requested with it, in order. */
export interface Resumed {
  readonly session: OwnedSession;
  readonly reconnected: v1.IFileResponse[];
}

/** The request of a reconnecting client. */
export interface Resumption {
  readonly context: v1.ICallContext;
  /** Handles to reconnect with the session. */
  readonly handles: readonly v1.IReconnectRequest[];
  /** By its clock, since it last heard of the session's owner; zero: not known. */
  readonly silentUs: number;
  /** It has lost the owner, or was redirected by it, whether or not a call waits. */
  readonly lostOwner: boolean;
  /** See ResumeSessionRequest. */
  readonly connectedBy?: number | null | undefined;
  /** See ResumeSessionRequest. */
  readonly round: number;
  /** Called as soon as the connect is committed, whatever follows. */
  readonly onConnected: (session: OwnedSession) => void;
}

/**
 * Resumes a session on a new connection. Calls in flight on an older connection end first: none may reach the
 * log after the client has begun to replay (semantics.md B6).
 *
 * The handles requested with it are reconnected in the same log entry: each log round trip adds to the
 * client's failover pause.
 */
export async function resumeSession(
  core: NodeCore,
  peer: PeerInfo,
  { context, handles, silentUs, lostOwner, connectedBy, round, onConnected }: Resumption,
): Promise<Resumed> {
  checkVersion(context.protocolVersion);
  checkTakesSessions(core);
  const cameMs = core.options.runtime.clock.monotonicMs();
  const id = context.sessionId ?? 0;
  const byId = peer.resumesById === true;
  const known =
    core.sessions.get(id) ?? (byId ? undefined : await arrival(core, id, lostOwner || silentUs > 0));
  // A caller that only knows the number of a session is rejected by the state, and its client notices nothing of it.
  // So is a late resume.
  const isCurrent = known !== undefined && !isLateResume(known.record, round, core.node);
  if (isCurrent && (known.channels.size === 0 || isClientOf(known.record, peer, context))) {
    known.channels.clear();
    await inTime(core, known.running.drained(), "older calls of the session still run");
    await inTime(core, known.ready, "what the old owner left is still being resolved");
  }
  const connect: v1.IConnectSession = {
    sessionId: id,
    ...(byId ? { byId } : { clientGuid: checkGuid(context.clientGuid, "client guid") }),
    ...(typeof connectedBy === "number" ? { connectedBy } : {}),
    ...(round > 0 ? { round: position(round, "round") } : {}),
    principal: peer.principal,
    resumeToken: context.resumeToken ?? null,
    node: core.node,
    nodeIncarnation: core.options.lease.incarnation,
    channelSequence: context.channelSequence ?? 0,
    ...(peer.singleCalls ? { singleCalls: true } : {}),
  };
  // Without the session's epoch its handles cannot be named to the state, and where permissions apply each is
  // checked: they are then reconnected one by one afterwards.
  const together = known !== undefined && handles.length > 0 && !core.isRestricted;
  const commands = together ? resumeCommands(known, handles, context.channelSequence ?? 0) : [];
  const execute = () =>
    executeAll(core, [{ connectSession: connect }, ...commands], (responses) =>
      takeUp(core, handles, responses),
    );
  const results = await onceReleased(core, id, execute, ({ extras }) => extras.retryAfterMs ?? 0);
  const record = results[0]?.session ?? {};
  const session = connectedSession(core, id, record.connection ?? 0);
  onConnected(session);
  // Only now: a client may come before this node has applied that the session is its own.
  core.pauses.clientBack(record, cameMs, silentUs);
  await inTime(core, session.ready, "what the old owner left is still being resolved");
  const taken = together ? results.slice(1, 1 + handles.length) : [];
  return { session, reconnected: await Promise.all(taken.map((result) => replyFor(core, session, result))) };
}

/**
 * So many handles at most are reconnected together with their session: each may cost three commands of the
 * batch.
 */
const HANDLES_WITH_RESUME_MAX = Math.floor((limits.batchCommandsMax - 1) / 3);

// First all reconnects, then what the handles need for which a write waits: results are found by position.
function resumeCommands(
  session: OwnedSession,
  handles: readonly v1.IReconnectRequest[],
  channelSequence: number,
): v1.ICommand[] {
  if (handles.length > HANDLES_WITH_RESUME_MAX)
    throw new HoldfastError(
      ErrorCode.LIMIT_EXCEEDED,
      `${handles.length} handles in one attach; at most ${HANDLES_WITH_RESUME_MAX} are taken`,
      { next: "reconnect the others one by one" },
    );
  const reconnects = handles.map((handle) => ({
    reconnectHandle: reconnectCommand(session, handle, channelSequence),
  }));
  const uses = handles
    .filter((handle) => handle.writing)
    .flatMap(({ handleId }): v1.ICommand[] => {
      const handle = { fence: session.fence(), handleId: handleId ?? null };
      return [
        { useHandle: { ...handle, channelSequence } },
        { breakLeases: { ...handle, operation: "write" } },
      ];
    });
  return [...reconnects, ...uses];
}

async function executeAll(
  core: NodeCore,
  commands: v1.ICommand[],
  take: (responses: readonly v1.ICommandResult[]) => void,
): Promise<readonly v1.ICommandResult[]> {
  // Only the session's client gets at its handles: if it is rejected, so are they.
  const command = commands.length === 1 ? (commands[0] ?? {}) : { batch: { commands, firstGuards: true } };
  const all = (response: v1.ICommandResult) => response.batch?.results ?? [response];
  const results = all(await core.execute(command, undefined, (response) => take(all(response))));
  if (results[0]?.error) throw HoldfastError.fromDetail(results[0].error);
  return results;
}

/** Adds the session and its handles to the tables, and starts opening their descriptors. */
function takeUp(
  core: NodeCore,
  handles: readonly v1.IReconnectRequest[],
  responses: readonly v1.ICommandResult[],
): void {
  const [connected, ...others] = responses;
  if (!connected?.session) return;
  const session = loadSession(core, connected.session);
  let next = handles.length;
  handles.forEach(({ writing }, i) => {
    const result = others[i];
    if (result === undefined) return;
    const [use, broken] = writing ? [others[next++], others[next++]] : [];
    const record = result.open?.handle;
    if (record && use && !use.error) {
      record.channelSequence = session.record.channelSequence ?? 0;
      record.replayEligible = false;
    }
    takeHandle(core, session, result);
    const handle = session.handles.get(idKey(record?.id));
    if (handle !== undefined) prepare(core, handle, broken);
  });
}

// Prefetches what the first call would wait for.
function prepare(core: NodeCore, handle: OpenHandle, broken: v1.ICommandResult | undefined): void {
  const open = async () => (handle.closed || handle.record.directory ? null : descriptor(core, handle));
  (handle.session.record.previousOwner ? core.afterTakeover(handle.share, open) : open()).catch(() => {});
  // Anything but DONE: another client has to be waited for, and the write asks again.
  if (broken?.effect?.status === v1.EffectResult.Status.DONE) handle.openFile.leasesBroken(handle.record);
}

/** The response for one handle, as its own reconnect would get it. */
async function replyFor(
  core: NodeCore,
  session: OwnedSession,
  result: v1.ICommandResult,
): Promise<v1.IFileResponse> {
  try {
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return await reconnected(core, session, result, !!session.record.previousOwner);
  } catch (thrown) {
    return { error: HoldfastError.from(thrown).toDetail() };
  }
}

async function inTime(core: NodeCore, wait: Promise<void>, why: string): Promise<void> {
  if ((await within(core.options.runtime.scheduler, core.limits.drainMs, wait)) !== "late") return;
  throw new HoldfastError(ErrorCode.NOT_READY, `${core.node}: ${why}`, {
    node: core.node,
    retryAfterMs: 100,
  });
}
