import { EventKind } from "../../state/index.js";
import { v1 } from "../../wire/index.js";
import { num } from "../../wire/format.js";
import { isOperationStep, operationStep, step, stepOf } from "./text.js";
import type { ExplainWorld, Step } from "./world.js";
import { failoversOf } from "../former-owners.js";

const SESSION_KINDS: ReadonlySet<string> = new Set([
  EventKind.sessionOpened,
  EventKind.sessionConnected,
  EventKind.sessionDisconnected,
  EventKind.sessionMoved,
  EventKind.sessionReady,
  EventKind.sessionClosed,
  EventKind.sessionExpired,
  EventKind.sessionReplaced,
  EventKind.sessionFrozen,
]);

/** Whether an event is about the session itself, not one of its handles or calls. */
export const isOfSession = (event: v1.IEvent, id: number): boolean =>
  num(event.sessionId) === id && SESSION_KINDS.has(event.kind ?? "");

/**
 * A session's history, cause first: the node that failed in the entry that moved it, the operation that froze it. Steps
 * older than the kept events are derived from its record.
 */
export function sessionChain(world: ExplainWorld, id: number): Step[] {
  const moved = new Set<number>();
  for (const event of world.events)
    if (event.kind === EventKind.sessionMoved && num(event.sessionId) === id) moved.add(num(event.revision));
  const steps: Step[] = [];
  const owner = world.state.session(id)?.owner ?? "";
  const stranded = world.state.node(owner)?.status === v1.NodeStatus.NODE_DOWN;
  let complete = false;
  for (const event of world.events) {
    if (isOfSession(event, id)) {
      complete ||= event.kind === EventKind.sessionOpened;
      steps.push(stepOf(event, sessionText(event)));
    } else if (
      isNodeChange(event) &&
      (moved.has(num(event.revision)) || (stranded && isDown(event, owner)))
    ) {
      steps.push(stepOf(event));
    } else if (isOperationStep(event) && concerns(event.operation, id)) {
      steps.push(operationStep(event));
    }
  }
  return complete ? steps : [...fromRecord(world, id, steps.length > 0), ...steps];
}

function sessionText(event: v1.IEvent): string {
  const text = event.text ?? "";
  return event.kind === EventKind.sessionMoved ? `${text} (epoch ${num(event.session?.epoch)})` : text;
}

const isNodeChange = (event: v1.IEvent): boolean =>
  event.kind === EventKind.nodeDown || event.kind === EventKind.nodeUp;

const isDown = (event: v1.IEvent, node: string): boolean =>
  event.kind === EventKind.nodeDown && event.nodeRecord?.name === node;

const concerns = (operation: v1.IOperationRecord | null | undefined, id: number): boolean =>
  operation?.items?.some((item) => num(item.sessionId) === id) ?? false;

/** The first steps, derived from the record where their events were evicted. */
function fromRecord(world: ExplainWorld, id: number, more: boolean): Step[] {
  const session = world.state.session(id);
  if (session === undefined) return [];
  const steps = [
    step(0, session.createdMs, `session ${id} was opened; this node no longer has all events since then`),
  ];
  if (more) return steps;
  const from = session.previousOwner ? `, previously on ${session.previousOwner}` : "";
  const failover = failoversOf(world.state).find(
    (record) => record.id !== 0 && record.id === session.failoverId,
  );
  if (failover !== undefined)
    steps.push(
      step(
        failover.revision,
        failover.begunMs,
        `${failover.kind} ${failover.id} from ${failover.from}: ${failover.cause}`,
      ),
    );
  steps.push(
    step(
      session.changedRevision,
      0,
      `last change: owned by ${session.owner} at epoch ${session.epoch}${from}`,
    ),
  );
  return steps;
}
