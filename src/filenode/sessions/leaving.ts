import { sleep, within } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { addresses } from "./moves.js";

/** The next owner of a session when its owner stops; undefined: no node can take it. */
export type NextOwner = (sessionId: number) => string | undefined;

/**
 * How long a graceful stop waits for running effects while clients are still served; a hung share must not
 * block the exit.
 */
const EFFECTS_MS = 2_000;
/**
 * From here on clients wait. They replay what takes longer than this at the next owner, under the same
 * request id.
 */
const CALLS_MS = 250;
/** What is in the kernel then is a write or a short step of an effect, unless the share hangs. */
const KERNEL_MS = 500;

/**
 * No new sessions. Clients connect to their next owners and long calls finish, while all are served as
 * before: no client is paused.
 */
export async function prepareLeaving(core: NodeCore, nextOwner: NextOwner): Promise<void> {
  const { scheduler } = core.options.runtime;
  core.stopping = true;
  const effects = Promise.allSettled(core.effects.running.values().map(({ end }) => end));
  const returned = Promise.all(
    [...core.sessions.values()].map((session) => core.delegations.giveAllBack(session)),
  );
  const told = await tellClients(core, nextOwner, (moveSoon) => ({ moveSoon }));
  const connecting = told.length > 0 && sleep(scheduler, limits.moveSoonMs);
  await Promise.all([within(scheduler, EFFECTS_MS, Promise.all([effects, returned])), connecting]);
}

/**
 * Clients are redirected while this node's departure is being committed: the next owner holds their requests
 * until it has applied that. Resolves with the sessions of the redirected clients.
 */
export function sendAway(core: NodeCore, nextOwner: NextOwner): Promise<number[]> {
  return tellClients(core, nextOwner, (moveTo) => ({ moveTo }));
}

/**
 * Tells each client its session's next owner; resolves with the sessions that have a client and a next owner.
 */
async function tellClients(
  core: NodeCore,
  nextOwner: NextOwner,
  notice: (next: v1.INodeAddress) => v1.INotice,
): Promise<number[]> {
  const addressOf = await addresses(core);
  const told: number[] = [];
  for (const session of core.sessions.values()) {
    const next = session.channels.size > 0 ? nextOwner(session.id) : undefined;
    if (next === undefined) continue;
    session.notify(notice(addressOf(next)));
    told.push(session.id);
  }
  return told;
}

/** Stops new work and drains calls in flight. True when none is left in the kernel. */
export async function endCalls(core: NodeCore): Promise<boolean> {
  const { scheduler } = core.options.runtime;
  core.leaving = true;
  const sessions = [...core.sessions.values()];
  // Writes blocked by a write barrier are not drained: their clients are told to retry.
  for (const { handles } of sessions) for (const { openFile } of handles.values()) openFile.barrier.changed();
  await within(scheduler, CALLS_MS, Promise.all(sessions.map((session) => session.running.drained())));
  return (await within(scheduler, KERNEL_MS, core.giveUp())) !== "late";
}
