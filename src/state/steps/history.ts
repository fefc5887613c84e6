// Cluster time stands still without a leader, so the history keeps dates and outages of its own.

import { ErrorCode } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { OUTAGE } from "../../wire/stored-texts.js";
import { EventKind } from "../events.js";
import { fail, type Tx } from "../tx.js";
import { labelProblem } from "../validate.js";
import { beginFailover } from "./ownership.js";

/**
 * Stores the date of each record that has only cluster time, before `zeroWallMs` gets a new value. The records from `sinceRevision`
 * on are of the new leader's term, so that value holds for them already.
 */
export function fixDates({ store }: Tx, zeroWallMs: number, sinceRevision: number): void {
  const before = store.cluster.r.zeroWallMs || zeroWallMs;
  for (const row of store.failovers.values()) {
    const { r } = row;
    if (r.wallTime !== "" || r.wallMs !== 0) continue;
    r.wallMs = r.begunMs + (sinceRevision !== 0 && r.revision >= sinceRevision ? zeroWallMs : before);
    store.touch(row);
  }
}

/** Records that the quorum was lost. Several members may report the same outage, and the first report counts. */
export function noteOutage(
  tx: Tx,
  { term, wallTime, electUs, cause }: v1.IFailoverRecord,
): v1.ICommandResult {
  const problem = labelProblem("wall time", wallTime ?? "") ?? labelProblem("cause", cause ?? "");
  if (problem !== null) return problem;
  for (const { r } of tx.store.failovers.values())
    if (r.kind === OUTAGE && r.term === term)
      return fail(ErrorCode.NO_CHANGE, "that outage is recorded already");
  const { r } = beginFailover(tx, {
    kind: OUTAGE,
    term: term ?? 0,
    wallTime: wallTime ?? "",
    electUs: electUs ?? 0,
    cause: cause ?? "",
  });
  const seconds = Math.round(r.electUs / 1_000_000);
  tx.emit(EventKind.cluster, "", `the quorum is back after ${seconds} s; it was lost at ${r.wallTime}`);
  return {};
}
