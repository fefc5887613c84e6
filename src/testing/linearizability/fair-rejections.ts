import type { Operation } from "./history.js";
import type { RangeLockInput, RangeLockOutput } from "./range-lock-model.js";

type LockOperation = Operation<RangeLockInput, RangeLockOutput>;

/**
 * The history without rejections that fairness explains. A request that does not wait is rejected while an earlier one for a
 * range that meets his is in progress, whatever becomes of that one (docs/internals/semantics.md, F2); no
 * order of grants alone tells why. A rejection changes nothing, so the rest of the history means the same without it.
 * A rejection beside which no such request ran has to be explained by a lock that was held.
 */
export function withoutFairRefusals(history: readonly LockOperation[]): LockOperation[] {
  return history.filter(
    (rejected) =>
      !isRejectedLock(rejected) || !history.some((other) => other !== rejected && explains(other, rejected)),
  );
}

function isRejectedLock({ input, output }: LockOperation): boolean {
  return "lock" in input && output !== null && !output.done;
}

/** True for a lock request of another client, for an overlapping range, that was in progress at the same time. */
function explains(other: LockOperation, rejected: LockOperation): boolean {
  const [a, b] = [other.input, rejected.input];
  if (!("lock" in a) || !("lock" in b) || a.holder === b.holder) return false;
  const atOnce = other.callUs <= rejected.returnUs && rejected.callUs <= other.returnUs;
  const meet = a.lock.start < b.lock.end && b.lock.start < a.lock.end;
  return atOnce && meet && (a.exclusive || b.exclusive);
}
