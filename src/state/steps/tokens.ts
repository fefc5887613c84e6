/** Fencing tokens, of locks and of resume keys, never repeat: not even where a part of the cluster's history is lost. */
import type { Tx } from "../tx.js";

/** A recovery or a restore skips more revisions than the former cluster can issue in a week at full speed. */
export const REVISIONS_PASSED = 10_000_000_000;

/** The epoch for a resume key's next owner. A new key has had the epoch zero. */
export function nextKeyEpoch(tx: Tx, epoch: number): number {
  return Math.max(epoch, tx.store.cluster.r.keyEpochFloor) + 1;
}

/** A key is deleted, and its name may come back. */
export function retireKeyEpoch(tx: Tx, epoch: number): void {
  const { r } = tx.store.cluster;
  if (tx.has("orderedKeys")) r.keyEpochFloor = Math.max(r.keyEpochFloor, epoch);
}

/** Below cluster version 13 the epochs of deleted keys were not kept. Each change of owner took an entry of the log. */
export function passFormerKeyEpochs(tx: Tx): void {
  if ([...tx.store.nodes.values()].some(({ r }) => r.foreign)) retireKeyEpoch(tx, tx.revision);
}

/**
 * At a founding, a recovery or a restore. Two clusters of one configuration or one copy share nothing but the date, so tokens go on from the
 * Unix time in microseconds, which grows faster than any cluster issues them. If the clock is behind the copy's own tokens,
 * they skip as far as the revisions have.
 */
export function passLostTokens(tx: Tx, wallMs: number): void {
  const { r } = tx.store.cluster;
  const dateUs = Math.max(1_000 * wallMs, tx.revision);
  const latestToken = tx.revision - REVISIONS_PASSED + r.tokenOffset;
  if (dateUs > latestToken) r.tokenOffset = dateUs - tx.revision;
  r.keyEpochFloor = dateUs > r.keyEpochFloor ? dateUs : r.keyEpochFloor + REVISIONS_PASSED;
  r.awaitsDate = false;
}
