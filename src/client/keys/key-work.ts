import type { Runtime } from "../../runtime/api.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { sleep, within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { Claim, OwnedKey } from "./key-commands.js";
import { TIMER_MS_MAX } from "./key-options.js";
import { KeyQueues } from "./key-queues.js";
import { Recall } from "./key-recall.js";
import { type EffectContext, type Run, subjectOf } from "./key-tenure.js";
import type { KeyTenures } from "./key-tenures.js";

/** How long a key stays that a routed request has made, and under which nothing was stored. */
const ROUTED_IDLE_MS = 60_000;
/** A call of `own` waits so long for a recalled key to move, before it joins the work that still runs. A loop of them cannot spin. */
const JOIN_AFTER_MS = 20;
/** A transfer asks for its key once a second. If nobody has asked for this long, the key serves again. */
const RECALL_LAPSE_MS = 5_000;

export interface Lifetime {
  readonly ttlMs: number;
  readonly timeoutMs: number;
  /** Without a `ttlMs`, how long a new key stays while nothing is stored under it. */
  readonly idleMs?: number;
  /** A new key stays here although the server is drained. */
  readonly despiteDrain?: boolean;
}

interface SharedClaim {
  readonly claimed: Promise<OwnedKey>;
  /** For each call that has waited for it, whether that still wants the key. */
  readonly waiters: (() => boolean)[];
}

const always = () => true;

/** What the work needs of its server. */
export interface WorkServer {
  /** Resolves once the server holds its lease, and can be asked for its keys. */
  ready(atMs: number): Promise<void>;
  /** Asks the program to let a key go, under which nothing of the library runs any more. */
  letGo(key: OwnedKey): Promise<void>;
  /** False: the key may have stayed. */
  handOver(key: OwnedKey, to: string): Promise<boolean>;
  /** The program was asked to stop its work under a key, which may still be this server's. */
  onKept(key: OwnedKey): void;
}

/**
 * Decides what may begin under a server's keys, and hands a key over when its work has ended. Routed requests and the functions of
 * `own` run side by side. Requests of `once` and recoveries take turns, and may be part of such a function.
 */
export class KeyWork {
  readonly #turns = new KeyQueues();
  /** By key, how many of its turns are no hand-over's. */
  readonly #requests = new BusyMap<string, number>();
  /** A key's claims and hand-overs, each of which may begin or end a tenure. They are taken after a turn, never before. */
  readonly #changes = new KeyQueues();
  readonly #claims = new BusyMap<string, SharedClaim>();
  /** Each with whether the key has moved. */
  readonly #recalls = new Map<string, { readonly recall: Recall; readonly over: Promise<boolean> }>();
  readonly #tasks = new Set<Promise<unknown>>();
  #leaving: Recall | null = null;
  #isStopped = false;
  #isClosed = false;

  constructor(
    private readonly tenures: KeyTenures,
    private readonly runtime: Runtime,
    private readonly server: WorkServer,
  ) {}

  /** Starts a task for which `leave` waits. */
  beforeLeaving<T>(task: () => Promise<T>): Promise<T> {
    if (this.#isStopped || this.#leaving?.admitsSteps === false) return Promise.reject(stopping());
    const running = task().finally(() => this.#tasks.delete(running));
    this.#tasks.add(running);
    return running;
  }

  inTurn<T>(key: string, task: () => Promise<T>): Promise<T> {
    return this.beforeLeaving(async () => {
      this.#requests.set(key, (this.#requests.get(key) ?? 0) + 1);
      try {
        return await this.#turns.run(key, task);
      } finally {
        const left = (this.#requests.get(key) ?? 1) - 1;
        if (left > 0) this.#requests.set(key, left);
        else this.#requests.delete(key);
      }
    });
  }

  hasRequest(key: string): boolean {
    return this.#requests.has(key);
  }

  /** Runs `effect` or `resolve`, in the key's turn. */
  attempt<T>(owned: OwnedKey, effect: (context: EffectContext) => T): Promise<Awaited<T>> {
    return this.tenures.attempt(owned, this.#recallOf(owned.key)?.why, effect);
  }

  /** Begins a run without a call to the cluster, if the key is known to be this server's. */
  enterKnown(key: string, ttlMs = 0): Run | null {
    return this.#recallOf(key) === null ? this.tenures.enter(key, ttlMs) : null;
  }

  /**
   * Begins a routed request, after a claim if need be. It waits for a key that moves. Throws NOT_OWNER with the owner's name and address.
   * A claim is not sent once no request wants it any more.
   */
  async enter(key: string, lifetime: Lifetime, atMs: number, isWanted = always): Promise<Run> {
    const { ttlMs, timeoutMs, idleMs = ROUTED_IDLE_MS } = lifetime;
    const despiteDrain = lifetime.despiteDrain === true && this.#leaving === null;
    const claim = { key, ttlMs, timeoutMs, idleMs: ttlMs === 0 ? idleMs : 0, despiteDrain };
    for (let owned: OwnedKey | null = null; ; ) {
      if (this.#isStopped) throw stopping();
      const run = this.enterKnown(key, owned === null ? ttlMs : 0);
      if (run !== null) return run;
      const over = this.#recalls.get(key)?.over;
      if (over !== undefined) await this.#until(atMs, key, over);
      else if (this.#leaving === null || owned === null) owned = await this.#claim(claim, atMs, isWanted);
      else if (await this.#until(atMs, key, this.recall(owned))) owned = null;
      else throw stopping();
    }
  }

  /** Begins a function of `own`. It may be a step of work that a recall waits for, so it never waits for that work itself. */
  async join(key: string, { ttlMs, timeoutMs }: Lifetime, atMs: number): Promise<Run> {
    for (let [hasPaused, hasClaimed] = [false, false]; ; ) {
      if (this.#isStopped) throw stopping();
      const [recall, leaving] = [this.#recallOf(key), this.#leaving];
      if (recall?.stage === "sending") {
        await this.#until(atMs, key, this.#recalls.get(key)?.over ?? Promise.resolve(true));
        continue;
      }
      if (recall !== null && !hasPaused) {
        await sleep(this.runtime.scheduler, JOIN_AFTER_MS);
        hasPaused = true;
        continue;
      }
      if (recall !== null && (recall.stage !== "waiting" || !(recall.admitsSteps || leaving?.admitsSteps)))
        throw recall.why;
      const run = this.tenures.enter(key, hasClaimed ? 0 : ttlMs);
      if (recall !== null) run?.holding.recall(recall.why);
      if (run !== null) return run;
      hasClaimed =
        (await this.#claim({ key, ttlMs, timeoutMs, despiteDrain: leaving !== null }, atMs)) !== null;
    }
  }

  #recallOf(key: string): Recall | null {
    return this.#recalls.get(key)?.recall ?? this.#leaving;
  }

  /** Functions that wait for the same key share one claim. Null: it was another function's, with its options and its deadline. */
  async #claim(claim: Claim, atMs: number, isWanted = always): Promise<OwnedKey | null> {
    const { key } = claim;
    const shared = this.#claims.get(key);
    if (shared !== undefined) {
      shared.waiters.push(isWanted);
      await this.#until(atMs, key, shared.claimed).catch((error: unknown) => {
        if (this.runtime.clock.monotonicMs() >= atMs || !(isTimeout(error) || claim.despiteDrain))
          throw error;
      });
      return null;
    }
    const waiters = [isWanted];
    const claimed = this.#changes
      .run(key, async () => {
        await this.server.ready(atMs);
        return this.tenures.claim({ ...claim, isWanted: () => waiters.some((each) => each()) }, atMs);
      })
      .finally(() => this.#claims.delete(key));
    this.#claims.set(key, { claimed, waiters });
    return this.#until(atMs, key, claimed);
  }

  async #until<T>(atMs: number, key: string, wait: Promise<T>): Promise<T> {
    const leftMs = Math.min(atMs - this.runtime.clock.monotonicMs(), TIMER_MS_MAX);
    const result = await within(this.runtime.scheduler, Math.max(0, leftMs), wait);
    if (result !== "late") return result;
    throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, `this server has not got ${subjectOf(key)} in time`);
  }

  /** Nothing runs under the key that a move would cut short, or waits for it. */
  isIdle(key: string): boolean {
    return !(this.tenures.of(key)?.isInUse || this.#turns.isBusy(key) || this.#changes.isBusy(key));
  }

  /** Asks the work under a key to end, and then hands the key over, if nobody has asked for it to `to`. Resolves with whether it has moved. */
  recall(owned: OwnedKey, to = ""): Promise<boolean> {
    const { key, epoch } = owned;
    // The recall may be from before the key came back.
    if (this.tenures.isGone(owned) || (this.tenures.of(key)?.epoch ?? 0) > epoch)
      return Promise.resolve(true);
    let entry = this.#recalls.get(key);
    if (entry === undefined) {
      if (this.#isStopped) return Promise.resolve(false);
      const why =
        this.#leaving?.why ?? new HoldfastError(ErrorCode.NOT_OWNER, `${subjectOf(key)} is recalled`);
      const earlierTurns = this.#turns.run(key, () => Promise.resolve());
      const recall = new Recall(why, this.tenures.holdings(key), earlierTurns);
      entry = { recall, over: this.#carryOut(recall, owned, to) };
      this.#recalls.set(key, entry);
      recall.announce();
    }
    entry.recall.askedAtMs = this.runtime.clock.monotonicMs();
    return entry.over;
  }

  /** If `onRecall` or the hand-over fails, the leader recalls the key again, and in the end the transfer fails. */
  async #carryOut(recall: Recall, owned: OwnedKey, to: string): Promise<boolean> {
    const { clock, scheduler } = this.runtime;
    const handedOver = this.#handOver(recall, owned, to).catch(() => null);
    const isWanted = () =>
      recall.stage !== "waiting" ||
      this.#leaving !== null ||
      clock.monotonicMs() < recall.askedAtMs + RECALL_LAPSE_MS;
    let outcome: boolean | null | "late";
    do outcome = await within(scheduler, RECALL_LAPSE_MS / 5, handedOver);
    while (outcome === "late" && isWanted() && !this.#isClosed);
    recall.stage = "over";
    this.#recalls.delete(owned.key);
    if (outcome === false || outcome === "late") this.server.onKept(owned);
    return outcome === true;
  }

  async #handOver(recall: Recall, owned: OwnedKey, to: string): Promise<boolean | null> {
    const { key } = owned;
    const isBusy = () => this.tenures.of(key)?.isBusy === true;
    const attempt = async () => {
      if (recall.stage !== "waiting" || isBusy()) return null;
      if ((this.tenures.of(key)?.epoch ?? 0) > owned.epoch) return true;
      recall.stage = "asking";
      this.tenures.release(owned, null);
      await this.server.letGo(owned);
      recall.stage = "sending";
      return this.server.handOver(owned, to);
    };
    let hasMoved: boolean | null = null;
    // An effect may begin a function, and a function may wait for a turn. So neither is awaited while the other is held.
    while (hasMoved === null && recall.stage === "waiting") {
      if (isBusy()) await this.tenures.of(key)?.changed();
      hasMoved = await this.#turns.run(key, () => this.#changes.run(key, attempt));
    }
    return hasMoved;
  }

  /** Asks all work to end, and resolves when it has. Only its own steps may still begin. */
  async leave(): Promise<void> {
    this.#leaving = new Recall(stopping(), this.tenures.holdings(), Promise.allSettled(this.#tasks));
    this.#leaving.announce();
    for (;;) {
      const work = [...this.#tasks, ...this.tenures.busy().map((tenure) => tenure.changed())];
      await Promise.allSettled(work);
      if (work.length === 0) return;
    }
  }

  /** Nothing begins any more. Resolves when the hand-overs in flight have ended. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all([...this.#recalls.values()].map(({ over }) => over));
  }

  close(): void {
    this.#isStopped = this.#isClosed = true;
  }
}

function isTimeout(error: unknown): boolean {
  const { code } = HoldfastError.from(error);
  return [ErrorCode.DEADLINE_EXCEEDED, ErrorCode.OUTCOME_UNKNOWN, ErrorCode.NO_QUORUM].includes(code);
}

const stopping = () => new HoldfastError(ErrorCode.STOPPING, "the server is stopping");
