import { setImmediate as othersFirst, setTimeout as sleep } from "node:timers/promises";
import type {
  sendUnaryData,
  ServerUnaryCall,
  ServerWritableStream,
  UntypedServiceImplementation,
} from "@grpc/grpc-js";
import type { Transfers } from "../../coordinator/index.js";
import type { RefusedOpen } from "../../filenode/refused-opens.js";
import { levelOf } from "../../state/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { toServiceError } from "../../wire/grpc-errors.js";
import type { v1 } from "../../wire/index.js";
import { closeHandle } from "./close-handle.js";
import { listFailovers, listHandles, listLocks, listNodes, listOperations, listSessions } from "./lists.js";
import { explain } from "./explain/index.js";
import type { LeaderLog } from "./explain/leader-log.js";
import { changeMembersPatiently, listMembers, moveLeader } from "./members.js";
import type { OperatorGate } from "./operator-gate.js";
import { saveSnapshot, type SnapshotParts } from "./snapshot.js";
import { type EventParts, streamEvents } from "./events.js";
import { listWaits } from "./waits.js";
import { typedPaths } from "./typed-paths.js";

/** What the Admin service stands on. */
export interface AdminParts extends SnapshotParts, EventParts {
  readonly leaders: LeaderLog;
  readonly transfers: Transfers;
  /** Asked before each call that changes something, or gives secrets away. */
  readonly operatorGate: OperatorGate;
  nodeState(): v1.INodeState;
  /** Clients that this node has refused a file since others have it. */
  refusedOpens(): readonly RefusedOpen[];
  /** Numbers under which this node has met members, present or not. */
  usedNumbers(): readonly number[];
}

/** The gRPC handlers of the Admin service. */
export function adminHandlers(parts: AdminParts): UntypedServiceImplementation {
  const { replica, transfers } = parts;
  const deadline = () => parts.clock.monotonicMs() + parts.timeoutMs;
  /** A reading call: linearizable unless the caller takes what this node has. */
  const read =
    <Reply extends object>(list: (request: v1.IListRecordsRequest) => Reply | Promise<Reply>) =>
    async (request: v1.IListRecordsRequest): Promise<Reply> => {
      if (request.stale !== true) await replica.readBarrier(deadline());
      // A long list is made in slices: it is at least as new as this.
      const asOf = { revision: replica.appliedIndex, clusterTimeMs: replica.clusterTimeMs() };
      return { ...(await list(request)), ...asOf };
    };
  const command = async (body: v1.ICommand): Promise<v1.ICommandResult> => {
    const result = await replica.propose(body, { deadlineMs: deadline() });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    return result;
  };
  /** A call that changes the cluster: for operators alone, where the node tells them apart. */
  const changing = <Request, Reply>(method: string, run: (request: Request) => Promise<Reply>) =>
    unary((request: Request, call) => {
      parts.operatorGate(method, call);
      return run(request);
    });
  const world = {
    nowMs: () => parts.clock.monotonicMs(),
    sleep: (ms: number) => sleep(ms),
  };
  return {
    GetStatus: unary(async () => parts.nodeState()),
    ListNodes: unary(read((request) => listNodes(replica.state, request))),
    ListSessions: unary(read((request) => listSessions(replica.state, request))),
    ListHandles: unary(read((request) => listHandles(replica.state, request, othersFirst))),
    ListLocks: unary(read((request) => listLocks(replica.state, request, othersFirst))),
    ListWaits: unary(read(() => listWaits(replica.state, parts.refusedOpens(), parts.clock.monotonicMs()))),
    ListFailovers: unary(read((request) => listFailovers(replica.state, request))),
    ListOperations: unary(read((request) => listOperations(replica.state, request))),
    ListMembers: unary(read(() => listMembers(replica))),
    ScheduleNode: changing("ScheduleNode", (request: v1.IScheduleNode) => command({ scheduleNode: request })),
    PauseTakeovers: changing("PauseTakeovers", (request: v1.IPauseTakeovers) => {
      if (levelOf(replica.state.cluster()) < 2)
        throw new HoldfastError(ErrorCode.NOT_SUPPORTED, "a member runs a version that knows no pause", {
          next: "holdfast status -o wide shows which; upgrade it",
        });
      return command({ pauseTakeovers: request });
    }),
    PlanTransfer: unary((request: v1.ITransferRequest) => transfers.plan(request)),
    Transfer: changing("Transfer", (request: v1.ITransferRequest) => transfers.begin(request)),
    CancelOperation: changing("CancelOperation", (request: v1.IOperationRequest) =>
      transfers.cancel(request),
    ),
    CloseHandle: changing("CloseHandle", (request: v1.IForceClose) =>
      closeHandle(parts, request, world.sleep),
    ),
    MoveLeader: changing("MoveLeader", (request: v1.IMoveLeaderRequest) => {
      parts.leaders.asked(request.to ?? "", request.reason ?? "");
      return moveLeader(replica, request, world, parts.timeoutMs);
    }),
    Explain: unary((request: v1.IExplainRequest) => explained(parts, request)),
    ChangeMembers: changing("ChangeMembers", (request: v1.IChangeMembersRequest) =>
      changeMembersPatiently(replica, request, world, parts.usedNumbers()),
    ),
    SaveSnapshot: (call: ServerWritableStream<v1.ISaveSnapshotRequest, v1.ISnapshotPiece>) => {
      try {
        parts.operatorGate("SaveSnapshot", call);
        void saveSnapshot(parts, call);
      } catch (error) {
        call.emit("error", toServiceError(error));
      }
    },
    ListEvents: (call: ServerWritableStream<v1.IListEventsRequest, v1.IEventsChunk>) =>
      void streamEvents(parts, call),
  };
}

/** Longest wait for a quorum before an explanation is made from what this node has. */
const EXPLAIN_BARRIER_MS = 1_000;

/** Explains from a state as new as any answer so far; without a quorum, when it is needed most, from this node's own. */
async function explained(parts: AdminParts, request: v1.IExplainRequest): Promise<v1.IExplainReply> {
  const { replica, clock, leaders } = parts;
  let alone = request.stale === true;
  if (!alone && request.kind !== "leader") {
    try {
      await replica.readBarrier(clock.monotonicMs() + Math.min(EXPLAIN_BARRIER_MS, parts.timeoutMs));
    } catch {
      alone = true;
    }
  }
  const world = {
    state: replica.state,
    events: parts.events.from(0).events,
    nowMs: replica.clusterTimeMs(),
    leadership: leaders.view(),
  };
  const reply = await explain(world, request, othersFirst);
  const zeroWallMs = replica.state.cluster().zeroWallMs;
  // What records tell has cluster time alone: right but for the time without a leader since.
  const shares = replica.state.cluster().shares.map(({ name }) => name ?? "");
  const dated = reply.steps?.map((step) => ({
    ...step,
    text: typedPaths(step.text ?? "", shares),
    wallMs: step.wallMs || (zeroWallMs && step.clusterTimeMs ? zeroWallMs + Number(step.clusterTimeMs) : 0),
  }));
  const marked = alone ? `${reply.summary} (From this node alone, without a quorum.)` : reply.summary;
  return { ...reply, steps: dated ?? [], summary: marked ?? "", clusterTimeMs: Math.round(world.nowMs) };
}

/** A unary handler from an async function; what it throws travels with its typed detail. */
function unary<Request, Reply>(
  run: (request: Request, call: ServerUnaryCall<Request, Reply>) => Promise<Reply>,
) {
  const answer = async (call: ServerUnaryCall<Request, Reply>): Promise<Reply> => run(call.request, call);
  return (call: ServerUnaryCall<Request, Reply>, callback: sendUnaryData<Reply>): void => {
    answer(call).then(
      (reply) => callback(null, reply),
      (error: unknown) => callback(toServiceError(error)),
    );
  };
}
