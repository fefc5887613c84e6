import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { isOfSession, sessionChain } from "./chain.js";
import { count, num } from "../../wire/format.js";
import { effectStep, reply, span } from "./text.js";
import type { SessionRecord } from "../../state/index.js";
import { quoted } from "../../wire/shell.js";
import type { ExplainWorld } from "./world.js";

/** Explains a session's owner and state, or how it ended if its events are still kept. */
export function explainSession(world: ExplainWorld, id: number): v1.IExplainReply {
  const session = world.state.session(id);
  const chain = sessionChain(world, id);
  if (session === undefined) return goneSession(world, id);
  chain.push(...world.state.effectsOfSession(id).map(effectStep));
  chain.sort((a, b) => a.revision - b.revision);
  const { state, next } = sessionState(world, session);
  const where = `Session ${id} of client ${session.clientName || "(unnamed)"} is owned by ${session.owner} at epoch ${session.epoch}`;
  return reply(chain, `${where}${origin(session)}, with ${handleCount(world, id)}. ${state}`, next);
}

function goneSession(world: ExplainWorld, id: number): v1.IExplainReply {
  const last = world.events.findLast((event) => isOfSession(event, id));
  if (last === undefined) {
    throw new HoldfastError(
      ErrorCode.UNKNOWN_SESSION,
      `there is no session ${id}, and this node has no events for it`,
      { next: "holdfast sessions" },
    );
  }
  return reply(
    sessionChain(world, id),
    `Session ${id} is gone since revision ${num(last.revision)}: ${last.text ?? ""}. Its handles are closed; its client must open a new session.`,
    "holdfast sessions",
  );
}

const origin = (session: SessionRecord): string =>
  session.previousOwner && session.previousOwner !== session.owner
    ? `, moved from ${session.previousOwner}`
    : "";

function handleCount(world: ExplainWorld, id: number): string {
  let live = 0;
  for (const handle of world.state.handlesOfSession(id))
    if (handle.state !== v1.HandleState.HANDLE_CLOSED) live += 1;
  return count(live, "handle");
}

/** A session's state in one sentence, and a safe next step. The most urgent condition wins. */
export function sessionState(
  world: ExplainWorld,
  session: SessionRecord,
): { readonly state: string; readonly next: string } {
  const id = session.id;
  const owner = session.owner;
  const left = session.deadlineMs - world.nowMs;
  if (session.frozenBy)
    return {
      state: `It is frozen by operation ${session.frozenBy}, which is moving it: calls wait.`,
      next: `holdfast ops wait ${quoted(session.frozenBy)}`,
    };
  if (session.replacedBy === id)
    return { state: "It has ended; its handles close in batches.", next: `holdfast explain session ${id}` };
  if (session.replacedBy !== 0)
    return {
      state: `Session ${session.replacedBy} of the same client replaced it; its handles wait ${span(left)} more to be resumed from there.`,
      next: `holdfast explain session ${session.replacedBy}`,
    };
  const node = world.state.node(owner);
  if (node?.status !== v1.NodeStatus.NODE_UP)
    return {
      state: `Its owner is down and no other node could take it over: the next node that starts will.`,
      next: `start a node (holdfast node --config FILE), then holdfast nodes`,
    };
  if (session.takenOver === true) {
    const effects = world.state.effectsOfSession(id).length;
    const why =
      effects > 0
        ? `recovers ${count(effects, "inherited file system operation")}`
        : "fences the files it inherited";
    return {
      state: `${owner} first ${why}; until then calls that change something fail with NOT_READY.`,
      next: `holdfast explain node ${quoted(owner)}`,
    };
  }
  if (session.connected !== true)
    return {
      state:
        left > 0
          ? `Its client is disconnected and has ${span(left)} left to reconnect; its persistent handles are kept until then.`
          : "Its client did not reconnect in time; the leader is about to expire it.",
      next: `holdfast handles --session ${id}`,
    };
  if (session.posix)
    return {
      state:
        "Its client is connected. It is a POSIX session, as of NFS, which follows its client to the node that has its address.",
      next: `no action needed; to move the virtual IP: holdfast drain ${quoted(owner)} --dry-run`,
    };
  return {
    state: "Its client is connected.",
    next: `no action needed; to move it: holdfast transfer --session ${id} --dry-run`,
  };
}
