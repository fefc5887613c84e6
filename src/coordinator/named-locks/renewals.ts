import type { Replica } from "../../replica/index.js";
import type { Runtime, Timer } from "../../runtime/api.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { LockTimeouts } from "./timeouts.js";

/** A batch that has no response by then is sent again. */
const RESEND_MS = 250;
/** After so long without the leader's response, the caller is told to ask another node. */
const GIVE_UP_MS = 2_000;
/** While several callers renew at once, a batch gathers for this long: each costs the leader a round with a majority. */
const GATHER_MS = 10;

interface Renewal {
  readonly ids: readonly Uint8Array[];
  readonly sinceMs: number;
  resolve(statuses: v1.ILockStatus[]): void;
  reject(error: HoldfastError): void;
}

/** Takes renewals to the leader, which may be this member, one batch at a time. */
export class LockRenewals {
  private waiting: Renewal[] = [];
  /** The batch in flight. It keeps its id when it is sent again, so that a slow response still counts. */
  private batch: { readonly id: number; readonly renewals: readonly Renewal[] } | null = null;
  private lastId = 0;
  private timer: Timer | null = null;

  constructor(
    private readonly replica: Pick<Replica, "leader" | "sendToPeer">,
    private readonly runtime: Pick<Runtime, "clock" | "scheduler" | "random">,
    private readonly timeouts: LockTimeouts,
    private readonly name: string,
  ) {}

  renew(ids: readonly Uint8Array[]): Promise<v1.ILockStatus[]> {
    return new Promise((resolve, reject) => {
      this.waiting.push({ ids, sinceMs: this.runtime.clock.monotonicMs(), resolve, reject });
      if (this.timer === null) this.send();
    });
  }

  received(from: number, { id, claims, statuses }: v1.ILockRenewal): void {
    if (!claims?.length) return this.responded(id ?? 0, statuses ?? []);
    void this.timeouts.renew(claims).then((renewed) => {
      if (renewed !== null)
        this.replica.sendToPeer(from, { lockRenewal: { id: id ?? 0, statuses: renewed } });
    });
  }

  roleChanged(): void {
    if (this.batch !== null) this.send();
  }

  stop(): void {
    this.rejectAll(new HoldfastError(ErrorCode.STOPPING, `${this.name} is stopping`));
  }

  private send(): void {
    this.timer?.cancel();
    this.timer = null;
    const oldest = this.batch?.renewals[0] ?? this.waiting[0];
    if (oldest === undefined) return;
    if (this.batch !== null && this.runtime.clock.monotonicMs() - oldest.sinceMs >= GIVE_UP_MS) {
      const text = `${this.name} has reached no leader that renews named locks`;
      return this.rejectAll(new HoldfastError(ErrorCode.NO_QUORUM, text, { next: "ask another node" }));
    }
    const { id, renewals } = (this.batch ??= this.nextBatch());
    const claims = renewals.flatMap(({ ids }) => ids);
    this.timer = this.runtime.scheduler.after(RESEND_MS, () => this.send());
    const { isLeader, leaderId } = this.replica.leader();
    if (isLeader) void this.timeouts.renew(claims).then((renewed) => renewed && this.responded(id, renewed));
    else if (leaderId !== 0) this.replica.sendToPeer(leaderId, { lockRenewal: { id, claims } });
  }

  private nextBatch(): { id: number; renewals: Renewal[] } {
    // The first id is random, so that a response to this member's former process matches nothing.
    this.lastId ||= this.runtime.random.below(2 ** 31) * 2 ** 20;
    let claims = 0;
    const beyond = this.waiting.findIndex(({ ids }) => (claims += ids.length) > limits.renewalsPerCallMax);
    return { id: ++this.lastId, renewals: this.waiting.splice(0, beyond < 0 ? Infinity : beyond) };
  }

  private responded(id: number, statuses: readonly v1.ILockStatus[]): void {
    if (this.batch?.id !== id) return;
    const { renewals } = this.batch;
    this.batch = null;
    let at = 0;
    for (const renewal of renewals) renewal.resolve(statuses.slice(at, (at += renewal.ids.length)));
    if (renewals.length === 1) return this.send();
    this.timer?.cancel();
    this.timer = this.runtime.scheduler.after(GATHER_MS, () => this.send());
  }

  private rejectAll(error: HoldfastError): void {
    const all = [...(this.batch?.renewals ?? []), ...this.waiting];
    this.timer?.cancel();
    [this.timer, this.batch, this.waiting] = [null, null, []];
    for (const renewal of all) renewal.reject(error);
  }
}
