import type { Runtime } from "../../runtime/api.js";
import { BoundedMap } from "../../runtime/bounded-map.js";
import { BusyMap } from "../../runtime/busy-map.js";
import { RecentMap } from "../../runtime/recent-map.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { type Basis, Holding } from "../holding.js";
import { Agenda } from "./agenda.js";
import { type Claim, isFenced, type KeyCommands, type OwnedKey } from "./key-commands.js";
import { KeyQueues } from "./key-queues.js";
import { type EffectContext, NO_STATE, type Run, subjectOf, Tenure, type TenureHost } from "./key-tenure.js";

/** For the keys that a server remembers as its own while no function runs under them. Any other key costs its next function a claim. */
const KNOWN_BYTES_MAX = 128 * 1024 * 1024;
/** What a tenure takes of the heap, besides its key and its state. */
const TENURE_BYTES = 1024;
/** Keys whose end a server remembers, in case the response to their claim comes later than that news. */
const GONE_MAX = 10_000;
/** A key whose renewal has not come is lost so long before its end, since a timer may be late. A failed renewal is repeated after this too. */
const MARGIN_MS = 100;
/** The agenda keeps a tenure in memory until its next look. */
const LOOK_MAX_MS = 60_000;

/** What the tenures need of their server. */
export interface TenureServer {
  readonly lease: Basis;
  readonly store: TenureHost["store"];
  /** A function has lost its key, which may still be this server's. */
  onInterrupted(key: OwnedKey, why: HoldfastError): void;
}

/** The holdings of a server: the keys that it has claimed, the functions under them, and the effects of `once`. */
export class KeyTenures {
  readonly #known = new RecentMap<string, Tenure>(KNOWN_BYTES_MAX);
  readonly #busy = new BusyMap<string, Tenure>();
  /** A key has one effect at a time. */
  readonly #effects = new BusyMap<string, OwnedKey & { readonly holding: Holding }>();
  /** By key, the latest epoch that is known to be over. A name never has an epoch twice. */
  readonly #gone = new BoundedMap<string, number>(GONE_MAX);
  readonly #renewing = new Set<Tenure>();
  readonly #host: TenureHost;
  /** The tenures with a time to live under which something runs. */
  readonly #timed: Agenda<Tenure>;

  constructor(
    private readonly commands: KeyCommands,
    private readonly runtime: Runtime,
    private readonly server: TenureServer,
  ) {
    const nowMs = () => runtime.clock.monotonicMs();
    this.#timed = new Agenda(runtime.scheduler, nowMs, (tenure) => this.#look(tenure, nowMs()));
    this.#host = {
      clock: runtime.clock,
      lease: server.lease,
      stores: new KeyQueues(),
      store: server.store,
      onBusy: (tenure) => {
        this.#busy.set(tenure.key, tenure);
        if (tenure.scheduledMs > tenure.renewAtMs) this.#watchTtl(tenure);
      },
      onIdle: (tenure) => {
        if (this.#busy.get(tenure.key) === tenure) this.#busy.delete(tenure.key);
      },
      onEnded: (tenure) => {
        if (this.#known.get(tenure.key) === tenure) this.#known.delete(tenure.key);
        this.#timed.forget(tenure);
        const { state, reason } = tenure.runs.length > 0 ? tenure.holding : { state: "", reason: null };
        if (state === "lost" && reason !== null) server.onInterrupted(tenure, reason);
      },
    };
  }

  of(key: string): Tenure | undefined {
    return this.#known.get(key) ?? this.#busy.get(key);
  }

  /** Those with a function that still has its key. */
  busy(): Tenure[] {
    return this.#busy.values().filter(({ isBusy }) => isBusy);
  }

  /** The holdings of the functions and effects under a key, or under all. */
  holdings(key?: string): Holding[] {
    const tenures = key === undefined ? this.#busy.values() : [this.#busy.get(key)];
    const effects = key === undefined ? this.#effects.values() : [this.#effects.get(key)];
    return [...tenures.flatMap((tenure) => tenure?.runs ?? []), ...effects].flatMap(
      (each) => each?.holding ?? [],
    );
  }

  /** Null: the cluster has to be asked first, also to give the key this time to live. */
  enter(key: string, ttlMs: number): Run | null {
    const tenure = this.of(key);
    const hasOtherTtl = ttlMs !== 0 && (tenure?.ttlMs !== ttlMs || tenure.isProvisional);
    return hasOtherTtl ? null : (tenure?.enter() ?? null);
  }

  /** Begins a tenure, or renews the present one. Throws NOT_OWNER with the owner's name and address. */
  async claim(claim: Claim, atMs: number): Promise<OwnedKey> {
    const { key } = claim;
    const sentMs = this.runtime.clock.monotonicMs();
    const { key: record, error } = await this.commands.open({ ...claim, renews: true }, atMs);
    if (error) throw HoldfastError.fromDetail(error);
    const owned = { key, epoch: record?.epoch ?? 0 };
    if (this.isGone(owned)) return owned;
    let tenure = this.of(key);
    if (tenure?.epoch !== owned.epoch || !tenure.holding.isLive) {
      tenure?.holding.lose(
        new HoldfastError(ErrorCode.STALE_EPOCH, `${subjectOf(key)} has had another owner`),
      );
      const state = record?.state?.length ? Buffer.from(record.state) : NO_STATE;
      tenure = new Tenure(this.#host, key, owned.epoch, state, record?.version ?? 0);
      tenure.hasEntries = Boolean(record?.entryCount);
      tenure.alarmMs = record?.alarmMs ?? 0;
    }
    this.#remember(tenure);
    this.#renewed(tenure, record ?? {}, sentMs);
    return owned;
  }

  #remember(tenure: Tenure): void {
    this.#known.set(tenure.key, tenure, TENURE_BYTES + tenure.key.length + tenure.state.length);
  }

  /** Runs `effect` or `resolve`. Nothing is awaited between the check of the lease and its beginning. */
  async attempt<T>(
    { key, epoch }: OwnedKey,
    recalledFor: HoldfastError | undefined,
    effect: (context: EffectContext) => T,
  ): Promise<Awaited<T>> {
    const holding = new Holding(this.runtime.clock, subjectOf(key), this.server.lease);
    if (this.isGone({ key, epoch }))
      holding.lose(new HoldfastError(ErrorCode.STALE_EPOCH, `${holding.subject} is gone`));
    holding.check();
    if (recalledFor) holding.recall(recalledFor);
    this.#effects.set(key, { key, epoch, holding });
    try {
      return await effect({
        key,
        epoch,
        checkLease: () => holding.check(),
        get signal() {
          return holding.signal;
        },
      });
    } finally {
      this.#effects.delete(key);
      holding.release();
    }
  }

  /** The outcome of a command that replaces a key's state. */
  stored({ key, epoch }: OwnedKey, state: Uint8Array, version: number): void {
    const tenure = this.of(key);
    if (tenure?.epoch !== epoch) return;
    tenure.stored(Buffer.from(state), version);
    if (this.#known.get(key) === tenure) this.#remember(tenure);
  }

  /** Commits changes of a key's entries and its alarm. */
  async update(tenure: Tenure, update: v1.IUpdateKey, atMs: number): Promise<void> {
    const sentMs = this.runtime.clock.monotonicMs();
    tenure.hasEntries = true;
    if (update.idleMs) this.shortenTtl(tenure.key, update.idleMs, sentMs);
    const record = await this.commands.update(tenure, update, atMs);
    tenure.version = Math.max(tenure.version, record.version ?? 0);
    if (update.setsAlarm) tenure.alarmMs = update.alarmMs ?? 0;
    this.#renewed(tenure, record, sentMs);
  }

  /** `once` and `claim` can give a key a time to live that is shorter than its tenure knows. */
  shortenTtl(key: string, ttlMs: number, sentMs: number): void {
    const tenure = this.of(key);
    tenure?.shortenTtl(ttlMs, sentMs);
    if (tenure?.isBusy) this.#watchTtl(tenure);
  }

  isGone({ key, epoch }: OwnedKey): boolean {
    return epoch <= (this.#gone.get(key) ?? 0);
  }

  /** This epoch of the key and all earlier ones are over. */
  gone(owned: OwnedKey, why: HoldfastError): void {
    if (!this.isGone(owned)) this.#gone.renew(owned.key, owned.epoch);
    this.lose(owned, why);
  }

  /** The key may be gone, or its state is in doubt. The next function claims it again. */
  lose({ key, epoch }: OwnedKey, why: HoldfastError): void {
    for (const each of [this.of(key), this.#effects.get(key)])
      if (each !== undefined && each.epoch <= epoch) each.holding.lose(why);
  }

  /** The server is about to hand the key over, or to delete it. */
  release({ key, epoch }: OwnedKey, why: HoldfastError | null): void {
    const tenure = this.of(key);
    if (tenure?.epoch === epoch) tenure.holding.release(why);
  }

  loseAll(why: HoldfastError): void {
    this.forgetIdle();
    for (const { holding } of [...this.#busy.values(), ...this.#effects.values()]) holding.lose(why);
    this.#timed.clear();
  }

  forgetIdle(): void {
    this.#known.clear();
  }

  /** Resolves when the functions that have lost this key have ended. Null: there are none. */
  lostWork(key: string): Promise<void> | null {
    const tenure = this.#busy.get(key);
    return tenure && !tenure.holding.isLive ? tenure.changed() : null;
  }

  #watchTtl(tenure: Tenure): void {
    if (tenure.ttlMs === 0) return;
    const nowMs = this.runtime.clock.monotonicMs();
    const nextMs = nowMs < tenure.renewAtMs ? tenure.renewAtMs : nowMs + MARGIN_MS;
    this.#timed.schedule(tenure, Math.min(nextMs, tenure.endAtMs - MARGIN_MS, nowMs + LOOK_MAX_MS));
  }

  /** Keeps the key of a running function from expiring, since a peer could then claim the same name. */
  #look(tenure: Tenure, nowMs: number): void {
    if (tenure.ttlMs === 0 || !tenure.isBusy) return;
    if (nowMs >= tenure.endAtMs - MARGIN_MS) return tenure.holding.lose(expired(tenure.key));
    if (nowMs >= tenure.renewAtMs && !this.#renewing.has(tenure)) void this.#renew(tenure);
    this.#watchTtl(tenure);
  }

  async #renew(tenure: Tenure): Promise<void> {
    const { key, epoch: expectEpoch, endAtMs } = tenure;
    const sentMs = this.runtime.clock.monotonicMs();
    this.#renewing.add(tenure);
    try {
      this.#renewed(tenure, await this.commands.claim({ key, expectEpoch, renews: true }, endAtMs), sentMs);
    } catch (error) {
      if (isFenced(error)) tenure.holding.lose(HoldfastError.from(error));
    }
    this.#renewing.delete(tenure);
  }

  #renewed(tenure: Tenure, { ttlMs, provisional }: v1.IResumeKeyRecord, sentMs: number): void {
    tenure.setTtl(ttlMs ?? 0, sentMs);
    tenure.isProvisional = provisional === true;
    if (tenure.isBusy) this.#watchTtl(tenure);
  }
}

const expired = (key: string) =>
  new HoldfastError(ErrorCode.LEASE_LOST, `${subjectOf(key)} may have expired`);
