import type { Replica } from "../replica/api.js";
import type { Clock } from "../runtime/api.js";
import { EventKind, type StateView, supports } from "../state/index.js";
import { HoldfastError } from "../wire/errors.js";
import { v1 } from "../wire/index.js";
import { limits } from "../wire/limits.js";

/** The caller asks again for the rest, which also reaches an owner that has missed its event. */
const WAIT_MS = limits.keyRemovalMs / 3;
const POLL_MS = 20;

/** Removes keys for an operator, and waits a moment for the owners that were asked. `takeover.asked` has those that are still held. */
export async function removeKeys(
  parts: { readonly replica: Replica; readonly clock: Clock; readonly timeoutMs: number },
  request: v1.IRemoveKeys,
  sleep: (ms: number) => Promise<void>,
): Promise<v1.ICommandResult> {
  const { replica, clock } = parts;
  const deadlineMs = clock.monotonicMs() + parts.timeoutMs;
  await replica.readBarrier(deadlineMs);
  const epochs = new Map((request.keys ?? []).map(({ key, epoch }) => [key, epoch]));
  // The state cannot tell a key that was removed and claimed again from one that has moved.
  const removed = new Set<string>();
  const stop = replica.onEvents((events) => {
    for (const { kind, key } of events)
      if (kind === EventKind.keyRemoved && key?.key && epochs.get(key.key) === key.epoch)
        removed.add(key.key);
  });
  try {
    const held = request.now ? [] : heldBeforeVersion15(replica.state, request);
    const keys = (request.keys ?? []).filter(({ key }) => !held.includes(key ?? ""));
    const result = await replica.propose({ removeKeys: { ...request, keys } }, { deadlineMs });
    if (result.error) throw HoldfastError.fromDetail(result.error);
    const stillHeld = () => (result.takeover?.asked ?? []).filter((key) => replica.state.key(key)?.removal);
    const untilMs = clock.monotonicMs() + WAIT_MS;
    while (stillHeld().length > 0 && clock.monotonicMs() < untilMs) await sleep(POLL_MS);
    const unaskable = [...held, ...(result.takeover?.unaskable ?? [])];
    const gone = [...epochs.keys()].filter((key) => removed.has(key ?? "") || !replica.state.key(key ?? ""));
    return { ...result, takeover: { keys: gone.length, asked: stillHeld(), unaskable } };
  } finally {
    stop();
  }
}

/** Until then the state deletes a key under a living owner. An orphan that gets an owner meanwhile also gets another epoch. */
function heldBeforeVersion15(state: StateView, { keys }: v1.IRemoveKeys): string[] {
  if (supports(state.cluster(), "groundsToPassOn")) return [];
  return (keys ?? []).flatMap(({ key }) => {
    const record = state.key(key ?? "");
    const owner = state.node(record?.owner ?? "");
    const isHeld = owner?.status === v1.NodeStatus.NODE_UP && owner.incarnation === record?.ownerIncarnation;
    return isHeld ? [key ?? ""] : [];
  });
}
