import { setImmediate as othersFirst, setTimeout as sleep } from "node:timers/promises";
import type {
  sendUnaryData,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import { subjectOf } from "../access/subject.js";
import { PRIVATE_KEYS, type View } from "../access/views.js";
import { lockNamed, type Transfers, viewOf } from "../coordinator/index.js";
import type { RejectedOpen } from "../filenode/files/rejected-opens.js";
import { supports } from "../state/index.js";
import { ErrorCode, HoldfastError } from "../wire/errors.js";
import { toServiceError } from "../wire/grpc-errors.js";
import type { v1 } from "../wire/index.js";
import { rewordEvent } from "../wire/reword.js";
import { closeHandle } from "./close-handle.js";
import { findLocksAndKeys } from "./find-by-name.js";
import { transferHarms } from "./harms.js";
import { listKeys, removeServer } from "./keys.js";
import { listFailovers, listHandles, listLocks, listNodes, listOperations, listSessions } from "./lists.js";
import { explain } from "./explain/index.js";
import type { LeaderLog } from "./explain/leader-log.js";
import { changeMembersWithRetries, listMembers, moveLeader } from "./members.js";
import { getLock } from "./named-locks.js";
import { removeKeys } from "./remove-keys.js";
import type { Silences } from "./silences.js";
import { saveSnapshot, type SnapshotParts } from "./snapshot.js";
import { type EventParts, streamEvents } from "./events.js";
import { listWaits } from "./waits.js";

/** The dependencies of the Admin service. */
export interface AdminParts extends SnapshotParts, EventParts {
  readonly leaders: LeaderLog;
  readonly transfers: Transfers;
  readonly silences: Silences;
  nodeState(): v1.INodeState;
  /** Opens that this node has rejected because another client has the file. */
  rejectedOpens(): readonly RejectedOpen[];
  /** The ids of all current and former members that this node has met. */
  usedNumbers(): readonly number[];
  shareSpace(): Promise<v1.IShareSpace[]>;
  /** Undefined while the audit log is off. */
  recentAudit(words: readonly string[]): Promise<string[]> | undefined;
}

/** The gRPC handlers of the Admin service. Who may call which is in the authorization table. */
export function adminHandlers(parts: AdminParts): UntypedServiceImplementation {
  const { replica, transfers } = parts;
  const deadline = () => parts.clock.monotonicMs() + parts.timeoutMs;
  const latest = () => replica.readBarrier(deadline()).then(() => replica.state);
  const viewFor = (call: object) => viewOf(subjectOf(call), replica);
  /** A read: linearizable unless the caller accepts stale state. */
  const read =
    <Reply extends object>(list: (request: v1.IListRecordsRequest, view: View) => Reply | Promise<Reply>) =>
    async (request: v1.IListRecordsRequest, call: object): Promise<Reply> => {
      requireShareAccess(call, request.filterShare);
      if (request.stale !== true) await replica.readBarrier(deadline());
      // A long list is built in slices: it is at least as new as this revision.
      const asOf = { revision: replica.appliedIndex, clusterTimeMs: replica.clusterTimeMs() };
      return { ...(await list(request, viewFor(call))), ...asOf };
    };
  const command = async (body: v1.ICommand): Promise<v1.ICommandResult> => {
    const result = await replica.propose(body, { deadlineMs: deadline() });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return result;
  };
  const world = {
    nowMs: () => parts.clock.monotonicMs(),
    sleep: (ms: number) => sleep(ms),
  };
  return {
    GetStatus: unary(async (_request, call) => stateFor(parts.nodeState(), viewFor(call))),
    ListNodes: unary(read((request, view) => listNodes(replica.state, request, view, parts.silences))),
    ListSessions: unary(read((request, view) => listSessions(replica.state, request, view))),
    ListHandles: unary(read((request, view) => listHandles(replica.state, request, view, othersFirst))),
    ListLocks: unary(read((request, view) => listLocks(replica.state, request, view, othersFirst))),
    ListWaits: unary(
      read((_request, view) => {
        const { waits } = listWaits(
          replica.state,
          parts.rejectedOpens(),
          parts.clock.monotonicMs(),
          replica.clusterTimeMs(),
        );
        return { waits: waits?.filter(view.has) ?? [] };
      }),
    ),
    ListKeys: unary((request: v1.IListKeysRequest, call) =>
      read((_stale, view) => listKeys(replica.state, request, view))({ stale: request.stale ?? false }, call),
    ),
    RemoveServer: unary(async (request: v1.IRemoveServerRequest) => {
      await replica.readBarrier(deadline());
      return removeServer(() => replica.state, request, command);
    }),
    RemoveKeys: unary((request: v1.IRemoveKeys) => removeKeys(parts, request, world.sleep)),
    ResumeGrants: unary(async (resumeGrants: v1.IResumeGrants) => {
      // A member of an earlier version could not apply it, and such a cluster does not wait.
      if (supports((await latest()).cluster(), "grantWaits")) return command({ resumeGrants });
      throw new HoldfastError(ErrorCode.NO_CHANGE, "the cluster grants locks and keys already");
    }),
    DropIntents: unary((dropIntents: v1.IDropIntents) => command({ dropIntents })),
    ListFailovers: unary(
      read((request, view) => {
        const { failovers, outages } = listFailovers(replica.state, request);
        return { failovers: failovers?.map(view.failover) ?? [], outages: outages ?? [] };
      }),
    ),
    ListOperations: unary(
      read((request, view) => ({
        operations: listOperations(replica.state, request).operations?.filter(view.hasOperation) ?? [],
      })),
    ),
    ListMembers: unary(read(() => listMembers(replica))),
    ListSpace: unary(async (_request, call) => ({
      shares: (await parts.shareSpace()).filter(viewFor(call).has),
    })),
    ReadAudit: unary(async ({ words }: v1.IReadAuditRequest) => {
      const lines = await parts.recentAudit(words ?? []);
      return { enabled: lines !== undefined, lines: lines ?? [] };
    }),
    ScheduleNode: unary((request: v1.IScheduleNode) => command({ scheduleNode: request })),
    PauseTakeovers: unary((request: v1.IPauseTakeovers) => command({ pauseTakeovers: request })),
    PlanTransfer: unary(async (request: v1.ITransferRequest, call) => {
      requireShareAccess(call, request.share);
      const planned = transfers
        .plan(request)
        .finally(() => requireKeyAccess(call, "PlanTransfer", request.key));
      const [plan, view] = [await planned, viewFor(call)];
      return { ...planFor(plan, view), harms: transferHarms(replica.state, request, plan.items ?? [], view) };
    }),
    Transfer: unary((request: v1.ITransferRequest) => transfers.begin(request)),
    FindLocksAndKeys: unary(async ({ text }: v1.IFindRequest, call) => ({
      ...(await findLocksAndKeys(replica.state, text ?? "", viewFor(call), othersFirst, parts.silences)),
      clusterTimeMs: Math.round(replica.clusterTimeMs()),
    })),
    GetLock: unary(async (request: v1.IGetLockRequest, call) => {
      await replica.readBarrier(deadline());
      const refusal = subjectOf(call).lockRefusal(
        "GetLock",
        lockNamed(replica.state, request.name ?? "").name,
      );
      if (refusal !== null) throw refusal;
      return getLock(replica.state, request, viewFor(call), parts.silences);
    }),
    RecallLock: unary((recallLock: v1.IRecallLock) => command({ recallLock })),
    CancelOperation: unary((request: v1.IOperationRequest) => transfers.cancel(request)),
    CloseHandle: unary((request: v1.IForceClose) =>
      latest().then(() => closeHandle(parts, request, world.sleep)),
    ),
    MoveLeader: unary((request: v1.IMoveLeaderRequest) => {
      parts.leaders.asked(request.to ?? "", request.reason ?? "");
      return moveLeader(replica, request, world, parts.timeoutMs);
    }),
    Explain: unary((request: v1.IExplainRequest, call) =>
      explained(parts, request, viewFor(call)).finally(() => {
        if (request.kind === "key") requireKeyAccess(call, "Explain", request.id);
      }),
    ),
    ChangeMembers: unary((request: v1.IChangeMembersRequest) =>
      changeMembersWithRetries(replica, request, world, parts.usedNumbers()),
    ),
    SaveSnapshot: (call: ServerWritableStream<v1.ISaveSnapshotRequest, v1.ISnapshotPiece>) =>
      void saveSnapshot(parts, call),
    ListEvents: (call: ServerWritableStream<v1.IListEventsRequest, v1.IEventsChunk>) =>
      void streamEvents(parts, call, viewFor(call)),
  };
}

/** Throws for a share that the caller may not use, and for one that does not exist, whose error would list the others. */
function requireShareAccess(call: object, share: string | null | undefined): void {
  const subject = subjectOf(call);
  if (!share || subject.sees(share)) return;
  const text = `${subject.principal} may not use share ${JSON.stringify(share)}`;
  throw new HoldfastError(ErrorCode.ACCESS_DENIED, text, {
    next: "holdfast files ls shows the shares that it may use",
  });
}

/** Throws for a key of another group's name. That replaces the result of a read, which would tell whether the key exists. */
function requireKeyAccess(call: object, action: string, key: string | null | undefined): void {
  const refusal = subjectOf(call).keyRefusal(action, key ?? "");
  if (refusal !== null) throw refusal;
}

function stateFor(state: v1.INodeState, view: View): v1.INodeState {
  const shares = state.shares?.filter(({ name }) => view.has({ share: name ?? "" })) ?? [];
  return {
    ...state,
    errors: state.errors?.map(view.text) ?? [],
    warnings: state.warnings?.filter(view.mayRead) ?? [],
    conditions: view.conditions(state.conditions ?? []),
    shares: shares.map((share) => ({ ...share, problem: view.text(share.problem) })),
  };
}

function planFor(plan: v1.ITransferPlan, view: View): v1.ITransferPlan {
  if (!view.hasOperation({ items: plan.items ?? [] })) throw HoldfastError.fromDetail(PRIVATE_KEYS);
  return {
    ...plan,
    candidates: plan.candidates?.map((each) => ({ ...each, reason: view.text(each.reason) })) ?? [],
    blockers: plan.blockers?.map(view.text) ?? [],
    notes: plan.notes?.filter(view.mayRead) ?? [],
  };
}

/** How long an explanation waits for a quorum before it uses this node's local state. */
const EXPLAIN_BARRIER_MS = 1_000;

/** Explains from a linearizable read; without a quorum, when it is needed most, from the local state. */
async function explained(
  parts: AdminParts,
  request: v1.IExplainRequest,
  view: View,
): Promise<v1.IExplainReply> {
  const { replica, clock, leaders } = parts;
  let alone = request.stale === true;
  if (!alone && request.kind !== "leader") {
    try {
      await replica.readBarrier(clock.monotonicMs() + Math.min(EXPLAIN_BARRIER_MS, parts.timeoutMs));
    } catch {
      alone = true;
    }
  }
  const shares = replica.state.cluster().shares.map(({ name }) => name ?? "");
  const events = parts.events.from(0).events.filter(view.hasEvent);
  const world = {
    state: replica.state,
    events: events.map((event) => ({ ...event, text: rewordEvent(event.text ?? "", shares) })),
    shows: view.has,
    showsKeysOf: view.hasKeysOf,
    nowMs: replica.clusterTimeMs(),
    leadership: leaders.view(),
  };
  const reply = await explain(world, request, othersFirst);
  const zeroWallMs = replica.state.cluster().zeroWallMs;
  // Records have only cluster time, which omits the periods without a leader.
  const dated = reply.steps
    ?.filter(({ text }) => view.mayRead(text))
    .map((step) => ({
      ...step,
      wallMs: step.wallMs || (zeroWallMs && step.clusterTimeMs ? zeroWallMs + Number(step.clusterTimeMs) : 0),
    }));
  const summary = view.text(reply.summary);
  const labelled = alone ? `${summary} (From this node's local state, without a quorum.)` : summary;
  return { ...reply, steps: dated ?? [], summary: labelled, clusterTimeMs: Math.round(world.nowMs) };
}

/** A unary handler from an async function; a thrown error is sent with its typed detail. */
export function unary<Request, Reply>(
  run: (request: Request, call: ServerUnaryCall<Request, Reply>) => Promise<Reply>,
) {
  const respond = async (call: ServerUnaryCall<Request, Reply>): Promise<Reply> => run(call.request, call);
  return (call: ServerUnaryCall<Request, Reply>, callback: sendUnaryData<Reply>): void => {
    respond(call).then(
      (reply) => callback(null, reply),
      (error: unknown) => callback(toServiceError(error)),
    );
  };
}
