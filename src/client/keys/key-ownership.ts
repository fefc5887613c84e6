import type { HoldfastError } from "../../wire/errors.js";
import type { v1 } from "../../wire/index.js";
import type { OwnedKey } from "./key-commands.js";
import type { KeyServerOptions } from "./key-server.js";
import { isWatched, publish } from "./routing/diagnostics.js";

/** A listener that throws is its program's bug: that surfaces as an uncaught error, outside the library's work. */
export function tell(listener: () => void): void {
  queueMicrotask(listener);
}

export const ownedOf = ({ key, epoch }: v1.IResumeKeyRecord): OwnedKey => ({
  key: key ?? "",
  epoch: epoch ?? 0,
});

/** Tells a program which keys it has. Each key of which `onGain` is told gets one `onLoss`. */
export class KeyOwnership {
  /** The epoch of each key that the program counts on. Only a program that follows its keys pays for that memory. */
  readonly #told = new Map<string, number>();

  constructor(private readonly server: Pick<KeyServerOptions, "server" | "onGain" | "onLoss">) {}

  get isFollowing(): boolean {
    return Boolean(this.server.onLoss) || isWatched("gain") || isWatched("loss");
  }

  get hasListener(): boolean {
    return Boolean(this.server.onGain) || this.isFollowing;
  }

  /** The program follows its keys, and does not know of this key. */
  misses({ key, epoch }: OwnedKey): boolean {
    return this.isFollowing && (this.#told.get(key) ?? 0) < epoch;
  }

  keys(): OwnedKey[] {
    return [...this.#told].map(([key, epoch]) => ({ key, epoch }));
  }

  gained(record: v1.IResumeKeyRecord, whyEarlierIsLost: () => HoldfastError): void {
    const { key, epoch } = ownedOf(record);
    const before = this.#told.get(key) ?? epoch;
    if (before > epoch) return;
    if (before < epoch) this.lost({ key, epoch: before }, whyEarlierIsLost());
    if (this.misses({ key, epoch })) {
      this.#told.set(key, epoch);
      publish("gain", () => ({ server: this.server.server, key, epoch }));
    }
    const { onGain } = this.server;
    if (onGain) tell(() => onGain(record));
  }

  /** A later epoch of the key stays. */
  lost({ key, epoch: upTo }: OwnedKey, why: HoldfastError): void {
    const epoch = this.#told.get(key);
    if (epoch === undefined || epoch > upTo) return;
    this.#told.delete(key);
    publish("loss", () => ({ server: this.server.server, key, epoch, reason: why.codeName }));
    tell(() => this.server.onLoss?.({ key, epoch }, why));
  }

  lostAll(why: HoldfastError): void {
    for (const owned of this.keys()) this.lost(owned, why);
  }
}
