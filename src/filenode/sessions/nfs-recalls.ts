import type { CoordinatorClient } from "../../coordinator/api.js";
import type { NodeLease, Runtime, Timer } from "../../runtime/api.js";
import { type Condition, condition } from "../../wire/conditions.js";
import type { v1 } from "../../wire/index.js";
import type { NfsDelegation } from "../../wire/lease-state.js";
import { limits } from "../../wire/limits.js";
import { idKey } from "../ids.js";
import type { OwnedSession } from "./sessions.js";

const TICK_MS = 1_000;
/** For a client at each tick. A recall that another client waits for may be queued behind them. */
const AGED_RECALLS_MAX = 512;
/** A client that works returns a delegation sooner. */
const REPORTED_AFTER_MS = 2_000;

/** What this class uses of `NodeCore`. */
interface Core {
  readonly sessions: ReadonlyMap<number, OwnedSession>;
  readonly options: {
    readonly runtime: Runtime;
    readonly lease: Pick<NodeLease, "leftMs">;
    readonly coordinator: CoordinatorClient;
    readonly nfsDelegationsOf?: (sessionId: number) => Iterable<NfsDelegation>;
  };
}

interface Call {
  readonly session: OwnedSession;
  readonly expected?: v1.IExpectedFiles | null | undefined;
  readonly parkedId: number;
}

interface Held {
  /** When it is recalled for its age, on the monotonic clock. */
  readonly agedMs: number;
  /** Null: it is not recalled. */
  waitedMs: number | null;
  isRevoked: boolean;
}

/**
 * Times the recalls of NFS delegations, and revokes those that are not returned (semantics.md P10). That is the job of a session's
 * owner, since a client that is switched off never reaches an NFS server again.
 *
 * The time is counted in ticks during which this node serves, and the count is committed. So a failover stops it, and the next owner
 * goes on from there.
 */
export class NfsRecalls {
  /** Closes a handle by force. It is set by the file node. */
  revoke: (closing: v1.IEvent) => void = () => {};
  /** By handle id. */
  private held = new Map<string, Held>();
  /** The calls of POSIX sessions in flight. True: it was in flight at the last tick too. */
  private readonly calls = new Map<Call, boolean>();
  private timer: Timer | null = null;

  constructor(private readonly core: Core) {}

  /** The session may have got its first delegation. */
  watch(session: OwnedSession | undefined): void {
    if (this.timer !== null || !session?.record.posix) return;
    const [first] = this.core.options.nfsDelegationsOf?.(session.id) ?? [];
    if (first) this.timer = this.core.options.runtime.scheduler.after(TICK_MS, () => this.tick());
  }

  began(call: Call): void {
    if (this.timer !== null && call.expected?.fileId) this.calls.set(call, false);
  }

  ended(call: Call): void {
    this.calls.delete(call);
  }

  conditions(): Condition[] {
    if (this.held.size === 0) return [];
    const isLate = ({ waitedMs }: NfsDelegation) => waitedMs >= REPORTED_AFTER_MS;
    const [first, ...others] = [...this.core.sessions.values()].filter(
      ({ id, record }) => record.posix && [...(this.core.options.nfsDelegationsOf?.(id) ?? [])].some(isLate),
    );
    if (first === undefined) return [];
    const more = others.length > 0 ? `, and for ${others.length} more` : "";
    const text = `other clients wait for the NFS client ${first.record.clientName} to return a delegation${more}`;
    return [condition("NFS_RECALL_UNANSWERED", text)];
  }

  private tick(): void {
    const known = this.held;
    this.held = new Map();
    this.timer = null;
    for (const session of this.core.sessions.values()) {
      if (session.record.posix) this.count(session, known);
      this.watch(session);
    }
    for (const call of this.calls.keys()) this.calls.set(call, true);
  }

  private count(session: OwnedSession, known: ReadonlyMap<string, Held>): void {
    const { core } = this;
    const nowMs = core.options.runtime.clock.monotonicMs();
    const serves = core.options.lease.leftMs() > 0 && !session.frozenBy && !session.record.takenOver;
    const recalls = [];
    const overdue: NfsDelegation[] = [];
    let aged = 0;
    for (const delegation of core.options.nfsDelegationsOf?.(session.id) ?? []) {
      const { handleId, isRecalled, isForWriting, ageMs } = delegation;
      const agedMs = nowMs - ageMs + (isForWriting ? 0 : limits.nfsDelegationMs);
      const held = known.get(idKey(handleId)) ?? { agedMs, waitedMs: null, isRevoked: false };
      this.held.set(idKey(handleId), held);
      if (held.waitedMs === null) {
        if (!isRecalled && (nowMs < held.agedMs || ++aged > AGED_RECALLS_MAX)) continue;
        held.waitedMs = delegation.waitedMs;
      } else if (serves && !this.waitsForStorage(session, delegation)) {
        held.waitedMs += TICK_MS;
        if (isRecalled) recalls.push({ handleId, waitedMs: held.waitedMs });
      }
      // The holder of a write delegation may have exclusive locks that no node has seen.
      if (held.waitedMs < (isForWriting ? (session.record.timeoutMs ?? 0) : limits.nfsRecallMs)) {
        // The client may have come to this node after the state's own notice.
        session.notify({ leaseBreak: { key: handleId } });
        continue;
      }
      if (!held.isRevoked) overdue.push(delegation);
      held.isRevoked = true;
      this.revoke({ sessionId: session.id, handleId, text: "its client did not return it" });
    }
    if (overdue.length > 0) this.logRevoked(session, overdue);
    if (recalls.length > 0)
      void core.options.coordinator.execute({ noteRecalls: { fence: session.fence(), recalls } });
  }

  /** A busy client always has a call in flight, so only one that lasts for a whole tick counts. */
  private waitsForStorage(session: OwnedSession, { fileId }: NfsDelegation): boolean {
    for (const [call, hasLasted] of this.calls)
      if (hasLasted && call.session === session && call.expected?.fileId === fileId && call.parkedId === 0)
        return true;
    return false;
  }

  private logRevoked({ record }: OwnedSession, [first, ...others]: readonly NfsDelegation[]): void {
    const client = { address: record.clientAddress, client: record.clientName };
    this.core.options.runtime.log.warn(
      {
        ...client,
        share: first?.share,
        path: first?.path,
        ...(others.length > 0 && { others: others.length }),
      },
      "an NFS client has not returned a delegation, which is revoked",
    );
  }
}
