import { sleep, within } from "../../runtime/wait.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { NodeCore } from "../core.js";
import { addresses } from "./moves.js";

/** Name of the node that a session goes to when its owner leaves; undefined: none is there to take it. */
export type NextOwner = (sessionId: number) => string | undefined;

/** Effects that run when a stop begins may take so long while everybody is served; a hung share must not keep the process. */
const EFFECTS_MS = 2_000;
/** From here on clients wait. What takes longer than this they begin again at the next owner, under the same request id. */
const CALLS_MS = 250;
/** What is in the kernel then is a write or a short step of an effect, unless the share hangs. */
const KERNEL_MS = 500;

/**
 * No new sessions. Clients connect to where theirs are about to go, and what takes long comes to its end, while all are served
 * as before: that costs no client a pause.
 */
export async function prepareLeaving(core: NodeCore, nextOwner: NextOwner): Promise<void> {
  const { scheduler } = core.options.runtime;
  core.stopping = true;
  const effects = Promise.allSettled([...core.effects.running.values()].map(({ end }) => end));
  const told = await tellClients(core, nextOwner, (moveSoon) => ({ moveSoon }));
  const connecting = told.length > 0 && sleep(scheduler, limits.moveSoonMs);
  await Promise.all([within(scheduler, EFFECTS_MS, effects), connecting]);
}

/**
 * Clients go while the log is being told that this node leaves: the next owner holds them until it has heard that, and they need
 * not hear it here first. Resolves with the sessions of those that have gone.
 */
export function sendAway(core: NodeCore, nextOwner: NextOwner): Promise<number[]> {
  return tellClients(core, nextOwner, (moveTo) => ({ moveTo }));
}

/** Each hears where its session is going; resolves with the sessions that have a client and such a place. */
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

/** Begins nothing any more and ends what runs. True when nothing of it is left in the kernel. */
export async function endCalls(core: NodeCore): Promise<boolean> {
  const { scheduler } = core.options.runtime;
  core.leaving = true;
  const sessions = [...core.sessions.values()];
  // Writes that wait for the end of an append or a truncate are not what is waited for: they go back to their clients.
  for (const { handles } of sessions) for (const { openFile } of handles.values()) openFile.tail.changed();
  await within(scheduler, CALLS_MS, Promise.all(sessions.map((session) => session.running.drained())));
  return (await within(scheduler, KERNEL_MS, core.giveUp())) !== "late";
}
