import type { Replica } from "../../replica/index.js";
import type { Runtime, Timer } from "../../runtime/api.js";
import type { ClaimRecord } from "../../state/index.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";

/** Half of the shortest timeout, so a new claim is seen before it is due. */
const SCAN_MS_MAX = 500;
const SCAN_MS_MIN = 20;
/** The pause after a scan grows with the claims, which keeps scans at a small part of the leader's time. */
const CLAIMS_PER_PAUSE_MS = 1_000;
const EXPIRIES_PER_ENTRY = 200;
/** Ended holders are forgotten in batches, so the first of them stays this much longer. */
const FORGET_AFTER_MS = 1_000;

/** What one leader knows, in cluster time. */
interface Leadership {
  readonly term: number;
  /** An earlier leader may have renewed any claim until then. */
  readonly sinceMs: number;
  readonly renewedMs: WeakMap<ClaimRecord, number>;
  /** The claims whose expiry was proposed, each with the revision that the proposal names. */
  readonly expiring: WeakMap<ClaimRecord, number>;
}

/**
 * The leader times the claims to named locks. A renewal stays in its memory, so a new leader gives every claim its whole timeout
 * again, and an expiry enters the log only in the term of the leader that has decided it.
 */
export class LockTimeouts {
  private leadership: Leadership | null = null;
  private timer: Timer | null = null;

  constructor(
    private readonly replica: Pick<Replica, "state" | "leader" | "clusterTimeMs" | "propose" | "readBarrier">,
    private readonly runtime: Pick<Runtime, "scheduler">,
  ) {}

  roleChanged(): void {
    const { ready, term } = this.replica.leader();
    if (ready && term === this.leadership?.term) return;
    this.stop();
    if (!ready) return;
    const sinceMs = this.replica.clusterTimeMs();
    this.leadership = { term, sinceMs, renewedMs: new WeakMap(), expiring: new WeakMap() };
    this.scanAfter(this.leadership, SCAN_MS_MAX);
  }

  stop(): void {
    this.leadership = null;
    this.timer?.cancel();
  }

  /** Null: this member does not lead. The read barrier shows that no other leader had begun to time the claims when the call came. */
  async renew(ids: readonly Uint8Array[]): Promise<v1.ILockStatus[] | null> {
    const { leadership, replica } = this;
    if (leadership === null || (await replica.readBarrier().catch(() => null)) === null) return null;
    if (!this.leads(leadership)) return null;
    const nowMs = replica.clusterTimeMs();
    return ids.map((id) => {
      const claim = replica.state.lockClaim(id);
      if (claim === undefined || claim.away) return {};
      if (leadership.expiring.get(claim) === claim.changedRevision) return { expiring: true };
      const { token, timeoutMs, recalled, revoked } = claim;
      // Without a token, a caller that does not know of revocations takes the lock for lost.
      if (revoked) return { revoked };
      leadership.renewedMs.set(claim, nowMs);
      return { token, timeoutMs, waits: token === 0, recalled };
    });
  }

  /** The claim's last renewal, the time since then, and the time until it expires. Undefined if this member does not lead. */
  timesOf(claim: ClaimRecord): { renewedMs: number; silentMs: number; leftMs: number } | undefined {
    if (this.leadership === null) return undefined;
    const deadlineMs = deadlineOf(this.leadership, claim);
    const leftMs = Math.max(0, deadlineMs - this.replica.clusterTimeMs());
    return { renewedMs: deadlineMs - claim.timeoutMs, silentMs: claim.timeoutMs - leftMs, leftMs };
  }

  private leads(leadership: Leadership): boolean {
    const { ready, term } = this.replica.leader();
    return ready && term === leadership.term && leadership === this.leadership;
  }

  private scanAfter(leadership: Leadership, ms: number): void {
    this.timer = this.runtime.scheduler.after(ms, () => void this.scan(leadership));
  }

  private async scan(leadership: Leadership): Promise<void> {
    const { replica } = this;
    if (!this.leads(leadership)) return;
    const nowMs = replica.clusterTimeMs();
    const due: ClaimRecord[] = [];
    let [nextMs, claims] = [nowMs + SCAN_MS_MAX, 0];
    for (const claim of replica.state.lockClaims()) {
      claims += 1;
      const deadlineMs = deadlineOf(leadership, claim);
      if (deadlineMs <= nowMs) due.push(claim);
      else nextMs = Math.min(nextMs, deadlineMs);
    }
    while (due.length > 0 && this.leads(leadership))
      await this.expire(leadership, due.splice(0, EXPIRIES_PER_ENTRY));
    const isForgettingDue = () => replica.state.firstHolderForgottenMs() + FORGET_AFTER_MS <= nowMs;
    while (this.leads(leadership) && isForgettingDue())
      if ((await replica.propose({ forgetLockHolders: {} })).error) break;
    if (!this.leads(leadership)) return;
    const pauseMs = Math.max(SCAN_MS_MIN, claims / CLAIMS_PER_PAUSE_MS, nextMs - replica.clusterTimeMs());
    this.scanAfter(leadership, pauseMs);
  }

  /** A claim may have been renewed since the scan. If the proposal fails, the next scan repeats it. */
  private async expire(leadership: Leadership, claims: readonly ClaimRecord[]): Promise<void> {
    const nowMs = this.replica.clusterTimeMs();
    const due = claims.filter((claim) => deadlineOf(leadership, claim) <= nowMs);
    if (due.length === 0) return;
    for (const claim of due) leadership.expiring.set(claim, claim.changedRevision);
    const commands = due.map(({ id, changedRevision }) => ({ expireLockClaim: { id, changedRevision } }));
    await this.replica.propose({ batch: { commands } }, { onlyInTerm: leadership.term });
  }
}

function deadlineOf({ sinceMs, renewedMs }: Leadership, claim: ClaimRecord): number {
  const timeoutMs = claim.away ? limits.awayWaiterMs : claim.timeoutMs;
  return Math.max(sinceMs, claim.changedMs, renewedMs.get(claim) ?? 0) + timeoutMs;
}
