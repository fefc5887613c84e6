import type { Replica } from "../replica/api.js";
import type { Runtime, Timer } from "../runtime/api.js";
import { supports } from "../state/index.js";
import { OUTAGE } from "../wire/stored-texts.js";

/** A shorter time without a leader is an election, which the record of its failover has. */
const OUTAGE_MS = 3_000;
/** By then a new leader has set the cluster's date. */
const DATED_MS = 2_000;
/** A member notices the loss of its leader, and the next leader, within this time. */
const NOTICE_MS = 2_000;

/**
 * Puts each loss of the quorum into the history, once it has ended. The log bounds it: cluster time stood still. But it does so in
 * an idle log too, so the length comes from a member that has run throughout. Without one, it is dated from the last entry.
 */
export class OutageReporter {
  /** Since when this member knows no leader, by its monotonic clock; null while it knows one. Infinitely long at its start. */
  private leaderlessMs: number | null = -Infinity;
  /** The cluster's `zeroWallMs` at that moment. */
  private zeroWallMs = 0;
  private readonly timers = new Set<Timer>();
  private readonly unsubscribe: () => void;

  constructor(
    private readonly replica: Pick<
      Replica,
      "state" | "leader" | "onRoleChange" | "clusterTimeMs" | "propose"
    >,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler">,
  ) {
    this.unsubscribe = replica.onRoleChange(() => this.roleChanged());
    this.roleChanged();
  }

  stop(): void {
    this.unsubscribe();
    for (const timer of this.timers) timer.cancel();
  }

  private roleChanged(): void {
    const { replica, leaderlessMs, zeroWallMs } = this;
    const { clock } = this.runtime;
    const { leaderId, isLeader, ready, term } = replica.leader();
    const zeroNow = () => replica.state.cluster().zeroWallMs;
    if (leaderId === 0 || (isLeader && !ready)) {
      if (leaderlessMs === null) [this.leaderlessMs, this.zeroWallMs] = [clock.monotonicMs(), zeroNow()];
      return;
    }
    this.leaderlessMs = null;
    if (leaderlessMs === null) return;
    const [backMs, seenMs] = [clock.wallMs(), clock.monotonicMs() - leaderlessMs];
    if (seenMs < OUTAGE_MS) return;
    if (isLeader && zeroNow() !== 0) {
      const stoodMs = backMs - zeroNow() - replica.clusterTimeMs();
      if (seenMs !== Infinity) this.report(term, backMs, Math.min(seenMs, stoodMs), "no quorum");
      // A follower may know better, and reports first.
      else
        this.after(2 * DATED_MS, () => this.report(term, backMs, stoodMs, "no quorum, at most since then"));
    } else if (!isLeader && seenMs !== Infinity)
      this.after(DATED_MS, () => {
        // If cluster time went on meanwhile, only this member was cut off.
        const stoodMs = zeroNow() - zeroWallMs;
        if (stoodMs >= seenMs - NOTICE_MS) this.report(term, backMs, Math.min(seenMs, stoodMs), "no quorum");
      });
  }

  private report(term: number, backMs: number, lastedMs: number, cause: string): void {
    if (lastedMs < OUTAGE_MS || !supports(this.replica.state.cluster(), "outages")) return;
    const wallTime = new Date(backMs - lastedMs).toISOString();
    const record = { kind: OUTAGE, term, wallTime, electUs: Math.round(lastedMs) * 1_000, cause };
    void this.replica.propose({ noteFailover: { record } });
  }

  private after(ms: number, run: () => void): void {
    const timer = this.runtime.scheduler.after(ms, () => {
      this.timers.delete(timer);
      run();
    });
    this.timers.add(timer);
  }
}
