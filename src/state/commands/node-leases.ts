/** The two ways in which the log overrules what coordinators have decided about a node lease by their own clocks. */
import type { Decoded } from "../../wire/decoded.js";
import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { EventKind } from "../events.js";
import { noteRevokedOwner, waitsFor } from "../steps/operations.js";
import { NodeRow } from "../tables/records.js";
import { fail, type Tx } from "../tx.js";
import { labelProblem } from "../validate.js";

/** No coordinator renews this incarnation's lease any more. It is declared down in the usual way, once the lease has expired. */
export function revokeNodeLease(tx: Tx, command: Decoded<v1.IRevokeNodeLease>): v1.ICommandResult {
  const node = labelProblem("cause", command.cause) ?? leaseHolder(tx, command);
  if (!(node instanceof NodeRow)) return node;
  // The owner's release, or a cancel, may have been in flight when the leader proposed this.
  const operation = tx.store.operations.get(command.operationId);
  if (operation !== undefined && !waitsFor(operation, node))
    return fail(
      ErrorCode.NO_CHANGE,
      `operation ${operation.r.id} does not wait for node ${node.r.name} any more`,
    );
  node.r.revokedFor = command.cause;
  noteRevokedOwner(tx, node);
  return changed(tx, node, `the lease of node ${node.r.name} is revoked: ${command.cause}`);
}

/** Begins a new lease epoch, in which earlier revocations count neither at their coordinators nor for a NodeDown. */
export function reinstateNodeLease(tx: Tx, command: Decoded<v1.IReinstateNodeLease>): v1.ICommandResult {
  const node = leaseHolder(tx, command);
  if (!(node instanceof NodeRow)) return node;
  node.r.leaseEpoch = tx.revision;
  return changed(tx, node, `all coordinators grant node ${node.r.name} its lease again`);
}

function leaseHolder(
  tx: Tx,
  { node: name, incarnation }: Decoded<v1.IReinstateNodeLease>,
): NodeRow | v1.ICommandResult {
  const node = tx.store.nodes.get(name);
  if (node?.up && node.r.incarnation === incarnation && !node.r.fencing && node.r.revokedFor === "")
    return node;
  return fail(ErrorCode.PRECONDITION_FAILED, `incarnation ${incarnation} of node ${name} has lost its lease`);
}

function changed(tx: Tx, node: NodeRow, text: string): v1.ICommandResult {
  node.r.changedRevision = tx.revision;
  tx.store.touch(node);
  tx.emit(EventKind.nodeLease, "", text, { nodeRecord: { ...node.r } });
  return { node: { ...node.r } };
}
