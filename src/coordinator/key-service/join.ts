/** The first request on a stream of Keys. */
import type { Subject } from "../../access/subject.js";
import type { Sender } from "../../replica/index.js";
import type { Runtime } from "../../runtime/api.js";
import { type StateView, supports } from "../../state/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { KEYS_SERVICE_LABEL } from "../../wire/server-record.js";
import { rejectCommand, rejectOtherName } from "../caller-gate.js";
import type { Coordinator } from "../coordinator.js";
import type { Server } from "./messages.js";

/** Registers a new incarnation, or finds the one that the request names. Throws a HoldfastError. */
export async function join(
  coordinator: Coordinator,
  runtime: Pick<Runtime, "clock" | "random">,
  subject: Subject,
  request: v1.IJoinRequest,
  sender: Sender,
): Promise<Server> {
  const node = request.server ?? "";
  const { revision } = orThrow(await coordinator.queryFor(subject, { cluster: {} }, undefined, sender));
  const { state } = coordinator;
  if (!supports(state.cluster(), "keyEntries"))
    throw new HoldfastError(ErrorCode.UNSUPPORTED_VERSION, "the service Keys needs cluster version 15", {
      next: "holdfast status -o wide shows the older member",
    });
  // It is never registered again: that would bring back a server that is forgotten, and that still counts on its keys.
  if (request.incarnation) {
    orThrow({ error: rejectOtherName(subject, node, "Join") });
    return { node, nodeIncarnation: request.incarnation };
  }
  const floor = Math.max(1_000 * Math.floor(runtime.clock.wallMs()), state.node(node)?.incarnation ?? 0);
  const record: v1.INodeRecord = {
    name: node,
    incarnation: floor + 1 + runtime.random.below(1_000),
    foreign: true,
    handsOverKeys: true,
    grpcAddress: request.address ?? "",
    leaseMs: request.leaseMs || limits.serverLeaseMsDefault,
    labels: { ...KEYS_SERVICE_LABEL, ...(request.group && { group: request.group }) },
  };
  const command = { registerNode: { node: record, afterPredecessor: true, seenRevision: revision ?? 0 } };
  orThrow({ error: rejectCommand(subject, command, state) });
  const result = await new Promise<v1.ICommandResult>((resolve) =>
    coordinator.executeWith(command, undefined, resolve, sender),
  );
  const { code, epoch } = result.error ?? {};
  // Another process has joined under this name at the same moment, or a server was forgotten since the query.
  const isOvertaken = result.node
    ? result.node.leaseEpoch !== result.revision
    : (code === ErrorCode.PRECONDITION_FAILED || code === ErrorCode.STALE_EPOCH) && epoch;
  if (isOvertaken) throw new HoldfastError(ErrorCode.NOT_READY, `the join of ${node} was overtaken`);
  return { node, nodeIncarnation: orThrow(result).node?.incarnation ?? 0 };
}

/** By this node's state, which has had the registration. */
export function isOver(state: StateView, { node, nodeIncarnation }: Server): boolean {
  const record = state.node(node);
  return (
    !record?.foreign || record.incarnation !== nodeIncarnation || record.status !== v1.NodeStatus.NODE_UP
  );
}

function orThrow<Response extends { error?: v1.IErrorDetail | null }>(response: Response): Response {
  if (response.error) throw HoldfastError.fromDetail(response.error);
  return response;
}
