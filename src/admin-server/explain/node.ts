import { EventKind, type NodeRecord } from "../../state/index.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { count, num } from "../../wire/format.js";
import { quoted } from "../../wire/shell.js";
import { serverStateOf } from "./key.js";
import { isOperationStep, operationStep, reply, span, step, stepOf } from "./text.js";
import type { ExplainWorld, Step } from "./world.js";
import { failoversOf } from "../former-owners.js";
import { removedNode } from "../../wire/stored-texts.js";

/** Explains a file node's state and whether it accepts new sessions. */
export function explainNode(world: ExplainWorld, name: string): v1.IExplainReply {
  const node = world.state.node(name);
  if (node === undefined) {
    const left = world.events.filter((event) => isOf(event, name));
    if (left.length === 0)
      throw new HoldfastError(ErrorCode.UNKNOWN_NODE, `there is no node ${name}`, {
        next: "holdfast nodes",
      });
    return reply(
      left.map((event) => stepOf(event)),
      `Node ${name} was removed from the cluster.`,
      "holdfast nodes",
    );
  }
  const { text, next } = node.foreign ? serverStateOf(world, node) : stateOf(world, node);
  return reply(nodeChain(world, node), `Node ${name}, incarnation ${node.incarnation}: ${text}`, next);
}

/** Events about a node name it in their text, and in their record where they carry one. */
function isOf(event: v1.IEvent, name: string): boolean {
  if (event.kind === EventKind.nodeLeft) return removedNode(event.text ?? "") === name;
  return event.nodeRecord?.name === name;
}

function nodeChain(world: ExplainWorld, node: NodeRecord): Step[] {
  const { name } = node;
  const steps: Step[] = [];
  for (const event of world.events) {
    if (isOf(event, name)) steps.push(stepOf(event, withReason(event)));
    else if (event.kind === EventKind.failover && event.failover?.from === name && isNew(event))
      steps.push(stepOf(event, failoverText(event.failover)));
    else if (isDrainOf(event, name)) steps.push(operationStep(event));
  }
  if (steps.length > 0) return steps;
  const records = failoversOf(world.state).filter((each) => each.from.split(",").includes(name));
  return [
    step(0, 0, `node ${name} registered; this node no longer has the events since then`),
    ...records.map((each) => step(each.revision, each.begunMs, failoverText(each))),
  ];
}

/** A takeover's first event; a later one with the same record only adds measurements. */
const isNew = (event: v1.IEvent): boolean => num(event.failover?.revision) === num(event.revision);

const isDrainOf = (event: v1.IEvent, name: string): boolean =>
  isOperationStep(event) &&
  event.operation?.kind === "drain" &&
  (event.operation.items?.some((item) => item.from === name) ?? false);

function withReason(event: v1.IEvent): string {
  const reason = event.kind === EventKind.nodeCordoned ? event.nodeRecord?.reason : "";
  return `${event.text ?? ""}${reason ? ` (${reason})` : ""}`;
}

function failoverText(record: v1.IFailoverRecord): string {
  const to = record.to?.length ? record.to.join(", ") : "no node";
  if (record.keys) return `${record.kind} ${num(record.id)}: ${count(record.keys, "key")} to ${to}`;
  return `${record.kind} ${num(record.id)}: ${count(num(record.sessions), "session")} with ${count(num(record.handles), "handle")} to ${to}`;
}

function stateOf(world: ExplainWorld, node: NodeRecord): { text: string; next: string } {
  const { name } = node;
  const own = [...world.state.sessionsOf(name)];
  const has = count(own.length, "session");
  const why = node.reason ? ` (${node.reason})` : "";
  if (node.status !== v1.NodeStatus.NODE_UP) {
    const failover = [...world.state.failovers()].findLast((each) => each.from === name);
    const gone =
      failover === undefined
        ? ""
        : failover.to.length
          ? ` Its sessions moved to ${failover.to.join(", ")}, after ${span((failover.detectUs + failover.electUs + failover.fenceUs) / 1_000)} of fencing.`
          : own.length > 0
            ? " No other node was up to take over its sessions."
            : "";
    return {
      text: `down${why}; this incarnation will never serve again.${gone}`,
      next:
        own.length > 0
          ? `start any node (holdfast node --config FILE): ${has} waiting for one`
          : `holdfast node --config FILE on its host; it rejoins as a new incarnation`,
    };
  }
  if (node.draining === true)
    return {
      text: `up and draining${why}: it gets no new sessions and has ${own.length === 0 ? "none" : count(own.length, "session")} left to move away.`,
      next:
        own.length === 0
          ? `it may be stopped; to use it again: holdfast uncordon ${quoted(name)}`
          : `holdfast ops list; to continue: holdfast drain ${quoted(name)}`,
    };
  if (node.cordoned === true)
    return {
      text: `up and cordoned${why}: it keeps its ${has} and gets no new ones.`,
      next: `holdfast uncordon ${quoted(name)}, or holdfast drain ${quoted(name)} --dry-run`,
    };
  const busy = own.filter((session) => session.takenOver === true);
  if (busy.length > 0) {
    const effects = busy.reduce((sum, each) => sum + world.state.effectsOfSession(each.id).length, 0);
    return {
      text: `up, with ${has}; ${count(busy.length, "inherited session")} not ready yet, ${count(effects, "file system operation")} to recover.`,
      next: `holdfast explain session ${num(busy[0]?.id)}`,
    };
  }
  return {
    text: `up, with ${has}; it accepts new sessions.`,
    next: "no action needed; holdfast nodes compares it with the others",
  };
}
