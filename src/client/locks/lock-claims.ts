import { within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import type { SessionEngine } from "../files/engine.js";
import { EndWatch } from "../connection/end-watch.js";
import { LockLease, LockLeases } from "../connection/lock-lease.js";
import { LockLink } from "./lock-link.js";
import { LockObservers } from "./lock-observers.js";
import type { LockHeld, LockWanted } from "./lock-call.js";

/** A node has a third of the lock's timeout to respond, within these bounds. */
const ATTEMPT_MS_MIN = 300;
const ATTEMPT_MS_MAX = 2_500;

/** One holder's claim to a named lock. */
class Claim {
  /** Zero until it is granted. */
  token = 0;
  /** The cluster has queued it, and tells of its grant on the present stream. */
  isQueued = false;
  /** Its wait was given up, or the program has released it. */
  isOver = false;
  /** Its requests that have had no response: any of them may still be on its way. */
  unanswered = 0;
  /** Ends the pause of its wait. */
  wake = () => {};
  /** When the program was told of its loss. It is not renewed from then on. */
  lostAtMs: number | null = null;

  constructor(
    readonly name: string,
    readonly holder: string,
    readonly lease: LockLease,
  ) {}
}

/** Takes, renews and releases a session's named locks (semantics.md F11). */
export class LockClaims {
  readonly observers: LockObservers;
  readonly #engine: SessionEngine;
  readonly #link: LockLink;
  readonly #leases: LockLeases;
  /** By holder. */
  readonly #claims = new Map<string, Claim>();
  /** What ends each call of `take` that is in flight. */
  readonly #giveUps = new Set<(error: HoldfastError) => void>();
  readonly #releases = new Set<Promise<void>>();
  #holderPrefix = "";
  #holders = 0;
  #endWatch: EndWatch | null = null;
  #isRenewing = false;
  /** A notice has come during a renewal, whose response may be older. */
  #renewsAgain = false;
  #isClosed = false;

  constructor(engine: SessionEngine) {
    this.#engine = engine;
    this.#leases = new LockLeases(engine.runtime, () => void this.#renew());
    this.#link = new LockLink(engine, {
      onNotice: (notice) => this.#noticed(notice),
      onLost: () => {
        for (const claim of this.#claims.values()) if (claim.isQueued) requeue(claim);
        this.observers.linkLost();
      },
    });
    engine.connection.idleness.uses.push(() => this.#claims.size > 0);
    this.observers = new LockObservers(this.#link, engine.runtime, engine.settings.deadlineMs);
  }

  /** Null: another client holds the lock, and the call was not to wait. */
  async take(wanted: LockWanted): Promise<LockHeld | null> {
    for (;;) {
      if (this.#isClosed) throw sessionClosed();
      if (wanted.signal?.aborted) throw cancelled(wanted);
      const claim = this.#newClaim(wanted);
      try {
        if (await this.#untilGivenUp(claim, wanted)) {
          claim.lease.granted();
          this.#leases.add(claim.lease, () => true);
          return {
            token: claim.token,
            holding: claim.lease.holding,
            onLost: () => (claim.lostAtMs = this.#engine.runtime.clock.monotonicMs()),
            release: () => this.#release(claim),
          };
        }
      } catch (thrown) {
        const { code } = HoldfastError.from(thrown);
        if (code === ErrorCode.LOCK_NOT_GRANTED) return null;
        if (code !== ErrorCode.PRECONDITION_FAILED) throw thrown;
      } finally {
        claim.lease.asking = 0;
      }
      // The claim was granted, and has ended before this program could use it.
      void this.#release(claim);
    }
  }

  endWaits(): void {
    this.#isClosed = true;
    this.observers.close();
    for (const giveUp of this.#giveUps) giveUp(sessionClosed());
  }

  async releaseAll(deadlineMs: number): Promise<void> {
    for (const claim of this.#claims.values()) void this.#release(claim);
    if (this.#releases.size > 0)
      await within(this.#engine.runtime.scheduler, deadlineMs, Promise.all(this.#releases));
  }

  /** Says nothing more to the cluster. */
  stop(): void {
    this.#link.stop();
    this.#leases.stop();
    this.#endWatch?.close();
  }

  /** The watchdog has its order before the cluster has the request. */
  #endDigest(): Uint8Array {
    const { network, runtime, connection } = this.#engine;
    this.#endWatch ??= new EndWatch(network, runtime.random);
    this.#endWatch.reportTo(connection.endpoints.order());
    return this.#endWatch.digest;
  }

  #newClaim({ name, timeoutMs }: LockWanted): Claim {
    const { clock, random } = this.#engine.runtime;
    this.#holderPrefix ||= Buffer.from(random.bytes(limits.guidBytes)).toString("base64url");
    const holder = `${this.#holderPrefix}.${++this.#holders}`;
    const claim = new Claim(name, holder, new LockLease(clock, name, timeoutMs));
    claim.lease.asking = 1;
    this.#claims.set(holder, claim);
    this.#engine.connection.idleness.used(clock.monotonicMs());
    return claim;
  }

  /** A call that is given up ends at once. Its claim is released behind it, so no copy of its request stays granted. */
  #untilGivenUp(claim: Claim, wanted: LockWanted): Promise<boolean> {
    const { clock, scheduler } = this.#engine.runtime;
    const { untilMs, signal } = wanted;
    return new Promise((resolve, reject) => {
      const settle = () => {
        timer?.cancel();
        signal?.removeEventListener("abort", onAbort);
        this.#giveUps.delete(giveUp);
      };
      const giveUp = (error: HoldfastError) => {
        settle();
        void this.#release(claim);
        reject(error);
      };
      const onAbort = () => giveUp(cancelled(wanted));
      const timer = Number.isFinite(untilMs)
        ? scheduler.after(Math.max(1, untilMs - clock.monotonicMs()), () => giveUp(this.#tooLate(claim)))
        : null;
      signal?.addEventListener("abort", onAbort);
      this.#giveUps.add(giveUp);
      this.#acquire(claim, wanted).then(
        (isHeld) => (settle(), resolve(isHeld)),
        (thrown: unknown) => {
          const error = HoldfastError.from(thrown);
          if (error.code === ErrorCode.LOCK_NOT_GRANTED && claim.unanswered === 0) this.#forget(claim);
          giveUp(error);
        },
      );
    });
  }

  /** False: the lock is not certain for any time. */
  async #acquire(claim: Claim, { shared, waits, timeoutMs, value, watchdog }: LockWanted): Promise<boolean> {
    const { info, connection, settings } = this.#engine;
    const { name, holder, lease } = claim;
    const acquireNamedLock: v1.IAcquireNamedLock = {
      name,
      holder,
      timeoutMs,
      shared,
      waits,
      sessionId: info?.sessionId ?? 0,
      clientGuid: connection.clientGuid,
      closeMyOrphans: settings.identity !== "",
      value: value || null,
      endDigest: watchdog ? this.#endDigest() : null,
    };
    const call = {
      body: { acquireNamedLock },
      attemptMs: attemptMsOf(timeoutMs),
      isWanted: () => !claim.isOver,
      onFailure: () => (claim.unanswered += 1),
    };
    while (claim.token === 0 && !claim.isOver) {
      if (claim.isQueued) {
        await new Promise<void>((resolve) => (claim.wake = resolve));
        continue;
      }
      // A notice, or the end of the stream, may come before the response is read.
      claim.isQueued = true;
      claim.unanswered += 1;
      const responded = await this.#link.call(call).finally(() => (claim.unanswered -= 1));
      if (responded === null) return false;
      this.#heard(claim, responded.response.namedLocks?.statuses?.[0] ?? {}, responded.sentAtMs);
      if (claim.token === 0) this.#leases.add(lease, () => true);
    }
    claim.isQueued = false;
    if (lease.leftMs < timeoutMs / 2) await this.#renewSome([claim]);
    return lease.leftMs > 0 && !claim.isOver;
  }

  /** What the cluster said of a claim that this program did not hold when it asked. */
  #heard(claim: Claim, { token, waits }: v1.ILockStatus, sentAtMs: number): void {
    // A grant begins the timeout again, so a waiter's renewal counts for the lock too.
    if (token || waits) claim.lease.confirm(sentAtMs);
    if (token) claim.token ||= token;
    if (!waits) requeue(claim);
  }

  #noticed({ holder, token, observer, view }: v1.ILockNotice): void {
    if (view) return this.observers.noticed(observer ?? 0, view);
    const claim = this.#claims.get(holder ?? "");
    this.#renewsAgain ||= !holder;
    if (!holder) void this.#renew();
    if (claim === undefined) return;
    claim.token ||= token ?? 0;
    requeue(claim);
  }

  async #renew(): Promise<void> {
    if (this.#isRenewing) return;
    this.#isRenewing = true;
    this.#renewsAgain = false;
    this.#endWatch?.reportTo(this.#engine.connection.endpoints.order());
    const nowMs = this.#engine.runtime.clock.monotonicMs();
    const claims: Claim[] = [];
    for (const claim of this.#claims.values())
      if (claim.lostAtMs === null) claims.push(claim);
      // Until then, the end of the session releases it sooner than its timeout would.
      else if (nowMs > claim.lostAtMs + claim.lease.timeoutMs) this.#drop(claim);
    const calls: Promise<void>[] = [];
    while (claims.length > 0) calls.push(this.#renewSome(claims.splice(0, limits.renewalsPerCallMax)));
    await Promise.allSettled(calls);
    this.#isRenewing = false;
    if (this.#renewsAgain) void this.#renew();
  }

  async #renewSome(claims: readonly Claim[]): Promise<void> {
    const tokens = claims.map(({ token }) => token);
    const responded = await this.#link.call({
      body: { renewNamedLocks: { holders: claims.map(({ name, holder }) => ({ name, holder })) } },
      attemptMs: attemptMsOf(Math.min(...claims.map(({ lease }) => lease.timeoutMs))),
      // The next renewal goes on without the claim that was lost meanwhile.
      isWanted: () => claims.some(({ isOver }) => !isOver) && !claims.some(({ lease }) => lease.isLost),
    });
    for (const [i, status] of responded?.response.namedLocks?.statuses?.entries() ?? []) {
      const [claim, sentAtMs] = [claims[i], responded?.sentAtMs ?? 0];
      if (claim === undefined || claim.isOver || status.expiring) continue;
      if (tokens[i] === 0) this.#heard(claim, status, sentAtMs);
      else if (status.token === claim.token) claim.lease.confirm(sentAtMs);
      else this.#lose(claim, status.revoked === true);
      if (status.recalled || status.revoked) claim.lease.holding.recall(recalled(claim.name));
    }
  }

  /** A revoked claim stays until its timeout, and the program's release ends it sooner. */
  #lose(claim: Claim, isRevoked: boolean): void {
    const { lease, name } = claim;
    const text = `lock ${name} was taken away by an operator, or by the next run of this program`;
    const next = "stop, and take the lock again";
    if (!lease.isLost) lease.holding.lose(new HoldfastError(ErrorCode.FILE_FORCED_CLOSED, text, { next }));
    if (!isRevoked) this.#forget(claim);
  }

  #forget(claim: Claim): void {
    claim.isOver = true;
    claim.lease.ended();
    claim.wake();
    this.#drop(claim);
  }

  #drop({ holder, lease }: Claim): void {
    this.#claims.delete(holder);
    this.#leases.remove(lease);
  }

  /** The request is repeated for as long as the cluster may keep the claim, but the program waits no longer than the lock lasts. */
  async #release(claim: Claim): Promise<void> {
    if (claim.isOver) return;
    const { clock, scheduler } = this.#engine.runtime;
    const { name, holder, lease } = claim;
    const waitMs = Math.min(lease.leftMs, this.#engine.settings.deadlineMs);
    const untilMs = clock.monotonicMs() + lease.timeoutMs;
    this.#forget(claim);
    const call = {
      body: { releaseNamedLock: { name, holder, settled: claim.unanswered === 0 } },
      attemptMs: attemptMsOf(lease.timeoutMs),
      isWanted: () => clock.monotonicMs() < untilMs,
    };
    const end = () => void this.#releases.delete(released);
    const released: Promise<void> = this.#link.call(call).then(end, end);
    this.#releases.add(released);
    if (waitMs > 0) await within(scheduler, waitMs, released);
  }

  /** At the deadline, an outage says more than the deadline itself. */
  #tooLate({ name, lease }: Claim): HoldfastError {
    const { lastError } = this.#link;
    const isQueued = lastError === null && lease.leftMs > 0;
    const why = isQueued
      ? `while waiting for lock ${name}; holdfast locks shows the holder`
      : `before the cluster responded for lock ${name}`;
    const late = new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, `the deadline passed ${why}`);
    if (isQueued) return late;
    const [code, reason] = [
      lastError?.code ?? ErrorCode.DEADLINE_EXCEEDED,
      lastError ? `: ${lastError.message}` : "",
    ];
    return new HoldfastError(code, `${late.message}${reason}`, { ...lastError?.extras, cause: late });
  }
}

/** The claim's wait looks again: it has its token, or asks for its place. */
function requeue(claim: Claim): void {
  claim.isQueued = false;
  claim.wake();
}

function attemptMsOf(timeoutMs: number): number {
  return Math.min(Math.max(timeoutMs / 3, ATTEMPT_MS_MIN), ATTEMPT_MS_MAX);
}

function sessionClosed(): HoldfastError {
  return new HoldfastError(ErrorCode.CANCELLED, "the session was closed");
}

function cancelled({ name, signal }: LockWanted): HoldfastError {
  return new HoldfastError(ErrorCode.CANCELLED, `the wait for lock ${name} was aborted`, {
    cause: signal?.reason,
  });
}

function recalled(name: string): HoldfastError {
  return new HoldfastError(ErrorCode.CANCELLED, `an operator has asked for lock ${name}`, {
    next: "finish, and release it",
  });
}
