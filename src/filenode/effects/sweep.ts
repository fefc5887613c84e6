import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { clearGone } from "./gone.js";
import { cleanLeavings } from "./index.js";

/** Clears away what effects and sessions of dead nodes left on the shares; several nodes may do it at once. */
export function sweep(core: NodeCore): void {
  core.swept = core.swept.then(() => sweepOnce(core));
}

// What cannot be swept now is swept after the next death or start.
async function sweepOnce(core: NodeCore): Promise<void> {
  const { coordinator, shares } = core.options;
  const pending = async <T>(what: (effect: v1.IEffectRecord) => T): Promise<ReadonlySet<T>> => {
    const answer = await coordinator.query({ effects: {} });
    if (answer.error) throw HoldfastError.fromDetail(answer.error);
    return new Set((answer.effects ?? []).map(what));
  };
  for (const vfs of shares.values()) {
    await cleanLeavings(vfs, () => pending(({ id }) => id ?? 0)).catch(() => 0);
    await clearGone(vfs, () => pending(({ targetPath }) => targetPath ?? "")).catch(() => undefined);
  }
  const isOver = async (sessionId: number) => {
    const answer = await coordinator.query({ sessionId });
    return answer.error?.code === ErrorCode.UNKNOWN_SESSION;
  };
  await core.staging.sweep(isOver).catch(() => undefined);
}
