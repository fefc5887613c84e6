import { sleep, within } from "../../runtime/wait.js";
import { ErrorCode, HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import { hasCode, type OwnedKey } from "./key-commands.js";
import { KeyOwnership, ownedOf } from "./key-ownership.js";
import type { KeyRecoveries } from "./key-recoveries.js";
import type { ServerParts } from "./key-server.js";
import { subjectOf } from "./key-tenure.js";
import type { KeyTenures } from "./key-tenures.js";
import { KeyWatch } from "./key-watch.js";
import type { KeyWork } from "./key-work.js";

const RETRY_MS = 1_000;
/** `onGain` waits so long for the functions that have lost the key, since a program starts no task beside one that still runs. If they end later, it is told again. */
const LOST_WORK_MS = 10_000;

/** Hears of keys that may have an alarm. */
export interface AlarmListener {
  /** It must hear of each key, also after events were lost. */
  readonly isInUse: boolean;
  owned(record: v1.IResumeKeyRecord): void;
  gone(key: OwnedKey): void;
}

/** Acts on what the cluster tells a server of its keys, its lease and its peers. Every gain and loss of a key passes here. */
export class KeyEvents {
  /** Events after this revision concern this incarnation. */
  sinceRevision = 0;
  readonly #ownership: KeyOwnership;
  readonly #onServersChanged: (() => void)[] = [];
  #watch: KeyWatch | null = null;
  #isExpired = false;

  constructor(
    private readonly parts: ServerParts,
    private readonly tenures: KeyTenures,
    private readonly work: KeyWork,
    private readonly recoveries: KeyRecoveries,
    private readonly alarms: AlarmListener,
  ) {
    this.#ownership = new KeyOwnership(parts.server);
  }

  /** Idempotent. */
  start(): void {
    const { network, runtime, server, link } = this.parts;
    if (this.parts.state() === "closed") return;
    this.#watch ??= new KeyWatch(network, runtime, {
      server: server.server,
      revision: this.sinceRevision,
      wantsExpiries: () => this.#ownership.isFollowing,
      address: () => link.address(),
      onEvent: (event) => this.#onEvent(event),
      onResync: (since) => void this.#resync(since),
    });
  }

  onServersChanged(listener: () => void): void {
    this.#onServersChanged.push(listener);
  }

  close(): void {
    this.#watch?.close();
  }

  /** A claim has succeeded. `isNew`: the server did not have the key. */
  claimed(record: v1.IResumeKeyRecord, isNew: boolean): void {
    if (isNew) this.alarms.owned(record);
    if (isNew || this.#ownership.misses(ownedOf(record))) this.#gained(record);
  }

  /** A server that leaves must not begin to work under a key that `onRecall` may have passed. */
  #gained(record: v1.IResumeKeyRecord): void {
    const owned = ownedOf(record);
    if (!this.#ownership.hasListener || this.#isExpired || this.parts.state() !== "open") return;
    if (!this.tenures.isGone(owned)) this.#ownership.gained(record, () => moved(owned.key));
  }

  /** The same for a key whose work was asked to end, so that the program can begin that again. */
  #regained(record: v1.IResumeKeyRecord): void {
    const { scheduler } = this.parts.runtime;
    const ended = this.tenures.lostWork(record.key ?? "");
    if (ended === null) return this.#gained(record);
    void within(scheduler, LOST_WORK_MS, ended).then((late) => {
      scheduler.soon(() => this.#gained(record));
      if (late) void ended.then(() => this.recheck(ownedOf(record)));
    });
  }

  /** The program must not count on the key any more. It may still be this server's. */
  lost(owned: OwnedKey, why: HoldfastError): void {
    this.#ownership.lost(owned, why);
  }

  /** This epoch of the key is over. */
  gone(owned: OwnedKey, why: HoldfastError): void {
    this.tenures.gone(owned, why);
    this.alarms.gone(owned);
    this.#ownership.lost(owned, why);
  }

  /** A recall has lapsed. A function that it has asked to end may still run, and the program starts no task beside that one. */
  kept(owned: OwnedKey): void {
    void this.recheck(owned);
    const ended = this.tenures.of(owned.key)?.recalledRunsEnded();
    void ended?.then(() => this.recheck(owned));
  }

  /** Tells `onGain` again if a key has stayed, although the program was told to stop. */
  async recheck(owned: OwnedKey): Promise<void> {
    if (!this.#ownership.hasListener || this.#isExpired || this.tenures.isGone(owned)) return;
    const [record] = (await this.#read({ key: owned.key }))?.keys ?? [];
    if (record && this.parts.commands.isMine(record)) this.#regained(record);
  }

  /** The lease has expired or ended, or the server has stopped. */
  lostAll(why: HoldfastError): void {
    this.#isExpired = true;
    this.tenures.loseAll(why);
    this.#ownership.lostAll(why);
  }

  leaseReturned(): void {
    this.#isExpired = false;
    void this.#reconcile(0);
  }

  #onEvent({ kind, key, effect, nodeRecord }: v1.IEvent): void {
    if (nodeRecord?.foreign) for (const listener of this.#onServersChanged) listener();
    if (effect?.key && this.parts.commands.isMine(effect)) this.recoveries.now(effect.key);
    if (!key) return;
    const [owned, isMine] = [ownedOf(key), this.parts.commands.isMine(key)];
    if (kind === "key-moved") {
      // The event has the record of the new owner, whose epoch is greater than all before.
      if (isMine) this.alarms.owned(key);
      if (isMine) this.parts.commands.arrivals.arrived(owned.key);
      if (isMine) this.#regained(key);
      else this.gone({ ...owned, epoch: owned.epoch - 1 }, moved(owned.key));
    } else if (!isMine) return;
    else if (kind === "key-recalled") void this.work.recall(owned);
    else {
      const how = kind === "key-removed" ? "was removed by an operator" : "has expired, or was released";
      this.gone(owned, new HoldfastError(ErrorCode.UNKNOWN_KEY, `${subjectOf(owned.key)} ${how}`));
    }
  }

  /** Finds in the state what the lost events would have told. A recall needs no such help, since it is repeated. */
  async #resync(since: number): Promise<void> {
    this.tenures.forgetIdle();
    for (const listener of this.#onServersChanged) listener();
    for (const effect of (await this.#read({ effects: {} }))?.effects ?? [])
      if (effect.handedOver) this.#onEvent({ effect });
    await this.#reconcile(since);
  }

  /** Tells of the keys that have come after this revision, and of those that are no longer this server's. */
  async #reconcile(since: number): Promise<void> {
    const counted = [...this.#ownership.keys(), ...this.tenures.busy()];
    const missing = new Map(counted.map(({ key, epoch }) => [key, epoch]));
    if (!this.#ownership.hasListener && !this.alarms.isInUse && missing.size === 0) return;
    const query = { node: this.parts.server.server, withState: this.parts.server.onGain !== undefined };
    for (let after: string | null = ""; after !== null; ) {
      const page: v1.IStateAnswer | null = await this.#read({ keys: { ...query, after } });
      if (page === null) return;
      for (const record of (page.keys ?? []).filter((each) => this.parts.commands.isMine(each))) {
        const owned = ownedOf(record);
        this.alarms.owned(record);
        if (missing.get(owned.key) === owned.epoch) missing.delete(owned.key);
        if ((record.ownedRevision ?? 0) > since || this.#ownership.misses(owned)) this.#regained(record);
      }
      after = page.nextKey || null;
    }
    for (const [key, epoch] of missing) this.gone({ key, epoch }, moved(key));
  }

  /** Null: the server has stopped, or the key that the query names is gone. */
  async #read(query: v1.IStateQuery): Promise<v1.IStateAnswer | null> {
    for (; this.parts.state() === "open"; await sleep(this.parts.runtime.scheduler, RETRY_MS))
      try {
        return await this.parts.commands.query(query, this.parts.deadline());
      } catch (error) {
        if (hasCode(error, ErrorCode.UNKNOWN_KEY) || hasCode(error, ErrorCode.PERMISSION_DENIED)) break;
      }
    return null;
  }
}

export function moved(key: string): HoldfastError {
  return new HoldfastError(ErrorCode.NOT_OWNER, `${subjectOf(key)} is no longer this server's`);
}
