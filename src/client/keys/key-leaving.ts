import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { OwnedKey } from "./key-commands.js";
import { type KeyCallOptions, TIMER_MS_MAX } from "./key-options.js";
import { ownedOf } from "./key-ownership.js";
import type { KeyRegistration } from "./key-registration.js";
import type { ServerParts } from "./key-server.js";
import type { KeyWork } from "./key-work.js";

/** What `leave()` needs besides. */
export interface Leaver {
  readonly parts: ServerParts;
  readonly work: KeyWork;
  readonly registration: KeyRegistration;
  /** Resolves when the requests that pass through the server now are over. After the last call, no peer forwards to it. */
  drained(isLast: boolean): Promise<void>;
  /** The keys that are left are about to move. */
  onLeft(): void;
}

/**
 * The orderly stop of a server. While any work runs, each other key moves by itself. Then the incarnation ends, which moves all that
 * are left at once. Peers take forwarded requests only from a server that is up, so those are awaited before the end too.
 */
export async function leave(leaver: Leaver, options: KeyCallOptions): Promise<void> {
  const { parts, work, registration } = leaver;
  const { deadlineMs = Infinity } = options;
  const ended = work.leave();
  let hasEnded = false;
  // Whatever fails here is made up for at the end.
  if (registration.lease !== null) handOverEach(leaver, () => hasEnded).catch(() => undefined);
  const drained = leaver.drained(false);
  if (await (deadlineMs > TIMER_MS_MAX ? ended : within(parts.runtime.scheduler, deadlineMs, ended)))
    throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "work under a resume key has not ended in time", {
      next: "end the process, and its keys move",
    });
  await drained;
  hasEnded = true;
  await work.stop();
  if (registration.lease === null) return;
  await askProgram(parts, options);
  leaver.onLeft();
  await registration.leave(options.deadlineMs);
  await leaver.drained(true);
}

async function handOverEach({ parts, work, registration }: Leaver, hasEnded: () => boolean): Promise<void> {
  await registration.announceLeaving(parts.deadline());
  if (hasEnded() || !parts.commands.hasOffers) return;
  for await (const page of ownPages(parts, {})) {
    if (hasEnded()) return;
    const isIdle = page.map(({ key }) => work.isIdle(key));
    const moves = page.map((owned) => work.recall(owned));
    // A key that is in use moves when its work has ended, and the next page does not wait for that.
    const idleMoves = await Promise.all(moves.filter((_, i) => isIdle[i]));
    if (idleMoves.length > 0 && !idleMoves.includes(true)) return;
  }
}

async function askProgram(parts: ServerParts, options: KeyCallOptions): Promise<void> {
  const { onRecall } = parts.server;
  if (onRecall === undefined) return;
  const owned: OwnedKey[] = [];
  for await (const page of ownPages(parts, options)) owned.push(...page);
  for (const recall of await Promise.allSettled(owned.map(async (key) => onRecall(key))))
    if (recall.status === "rejected") throw recall.reason;
}

async function* ownPages(parts: ServerParts, options: KeyCallOptions): AsyncGenerator<OwnedKey[]> {
  const isMine = (record: v1.IResumeKeyRecord) => parts.commands.isMine(record);
  for await (const page of parts.commands.pages({ node: parts.server.server }, () => parts.deadline(options)))
    yield page.filter(isMine).map(ownedOf);
}
