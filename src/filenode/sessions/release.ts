import { sleep } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { NodeCore } from "../core.js";
import { microseconds } from "./pauses.js";
import type { OwnedSession } from "./sessions.js";

/** While an effect is finishing, the state asks for a retry. */
const RETRY_MS = 5;
const RETRIES_MAX = 200;

/**
 * The owner's half of a planned transfer (semantics.md D2): no new calls, those in flight drain, and only
 * then is the session released to the operation's target. If anything fails it stays here, and the leader
 * unfreezes it.
 */
export function sessionFrozen(core: NodeCore, record: v1.ISessionRecord): void {
  if (!core.owns(record)) return;
  const session = core.sessions.get(record.id ?? 0);
  const operationId = record.frozenBy ?? "";
  if (session !== undefined) {
    if (session.frozenBy === operationId) return;
    session.frozenBy = operationId;
    // Writes blocked by a write barrier are not drained: their clients are told to retry.
    for (const handle of session.handles.values()) handle.openFile.barrier.changed();
  }
  if (operationId === "") return;
  release(core, record, session, operationId).catch((thrown: unknown) => {
    const error = HoldfastError.from(thrown);
    core.options.runtime.log.warn(
      { session: record.id, operation: operationId, error: `${error.codeName} ${error.message}` },
      "a session was not released",
    );
  });
}

/** Throws FROZEN during a session's transfer: its client retries, and is redirected once it has moved. */
export function rejectWhileFrozen(core: NodeCore, session: OwnedSession): void {
  if (session.frozenBy === "" && !core.leaving) return;
  const by = core.leaving ? `the stop of ${core.node}` : `operation ${session.frozenBy}`;
  throw new HoldfastError(ErrorCode.FROZEN, `session ${session.id} is being moved by ${by}`, {
    node: core.node,
    epoch: session.epoch,
    retryAfterMs: 10,
  });
}

async function release(
  core: NodeCore,
  record: v1.ISessionRecord,
  session: OwnedSession | undefined,
  operationId: string,
): Promise<void> {
  const { clock } = core.options.runtime;
  const beganMs = clock.monotonicMs();
  const item = await itemOf(core, operationId, record);
  await session?.running.drained();
  for (let attempt = 0; ; attempt++) {
    // Thawed meanwhile, or gone: nothing is to be released any more.
    if (session !== undefined && (session.gone || session.frozenBy !== operationId)) return;
    try {
      const proposedMs = clock.monotonicMs();
      const moved = await core.execute({
        moveSession: {
          fence: {
            sessionId: record.id ?? 0,
            epoch: record.epoch ?? 0,
            node: core.node,
            nodeIncarnation: core.options.lease.incarnation,
          },
          to: item.to ?? "",
          handleId: item.handleId ?? null,
          operationId,
          fenceUs: microseconds(proposedMs - beganMs),
        },
      });
      // A handle that moved alone did so in a session of its own, which is the one that is waited for.
      const { id, epoch } = moved.session ?? {};
      core.pauses.released(id ?? 0, epoch ?? 0, clock.monotonicMs() - proposedMs);
      return;
    } catch (thrown) {
      const error = HoldfastError.from(thrown);
      if (error.code !== ErrorCode.NOT_READY || attempt >= RETRIES_MAX) throw error;
      await sleep(core.options.runtime.scheduler, RETRY_MS);
    }
  }
}

/** Where the operation sends the session, or one handle of it. */
async function itemOf(
  core: NodeCore,
  operationId: string,
  record: v1.ISessionRecord,
): Promise<v1.IOperationItem> {
  // The entry that froze the session came after the operation's: what is known here is enough, and no round is waited for.
  const { coordinator } = core.options;
  let result = await coordinator.query({ operation: operationId, stale: true });
  // Another coordinator may be asked than the one that told of the freeze, and be behind it.
  if (result.error) result = await coordinator.query({ operation: operationId });
  if (result.error) throw HoldfastError.fromDetail(result.error);
  const items = result.operations?.[0]?.items ?? [];
  const item = items.find(({ sessionId }) => sessionId === record.id);
  if (item !== undefined) return item;
  throw new HoldfastError(
    ErrorCode.UNKNOWN_OPERATION,
    `operation ${operationId} does not name session ${record.id}`,
  );
}
