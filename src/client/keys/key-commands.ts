import type { Runtime } from "../../runtime/api.js";
import { sleep } from "../../runtime/wait.js";
import { ErrorCode, hasTrait, HoldfastError } from "../../wire/errors.js";
import { v1 } from "../../wire/index.js";
import { limits } from "../../wire/limits.js";
import { sameBytes } from "../../wire/same-bytes.js";
import type { CoordinatorLink } from "../connection/coordinator-link.js";
import { KeyArrivals } from "./key-arrivals.js";
import { KeyQueues } from "./key-queues.js";

/** The incarnation in whose name the commands are sent. */
export interface KeyOwner {
  readonly node: string;
  readonly nodeIncarnation: number;
}

/** A key as its owner names it. */
export interface OwnedKey {
  readonly key: string;
  readonly epoch: number;
}

/** What the commands need of their server. */
export interface KeySender {
  readonly group: string;
  /** The time limit of a command for which no caller has set one. */
  readonly deadlineMs: number;
  owner(): KeyOwner;
  /** False once the server leaves or is closed. */
  isOpen(): boolean;
  /** A claim has succeeded. `isNew`: the server did not have the key. */
  onClaimed(key: v1.IResumeKeyRecord, isNew: boolean): void;
  /** A claim that was sent then may give the key this time to live, or may have given it. */
  onTimeToLive(key: string, ttlMs: number, sentMs: number): void;
  onStored(key: OwnedKey, state: Uint8Array, version: number): void;
  /** The key is no longer this server's, or a command on it has no known outcome. */
  onDoubt(key: OwnedKey, error: HoldfastError): void;
  onLeaseLost(error: HoldfastError): void;
}

export interface Claim extends v1.IClaimKey {
  readonly key: string;
  /** Asked before the claim is sent. False: it ends as at its deadline. */
  readonly isWanted?: () => boolean;
}

const FINISH_AGAIN_MS = 500;
/** An owner takes back a recall that is not repeated for 5 s. */
const RECALL_AGAIN_MS = 2_000;
/** No event tells a claimant that the key went elsewhere or was released, and a server may have no watch. So it also reads the key. */
const RECALL_READ_MS = [100, 200, 400, 600];
const NO_STATE = new Uint8Array(0);

type Settle = (error: HoldfastError) => Promise<v1.ICommandResult | null>;

/**
 * A file server's commands on resume keys. Each has a sequence number that its retries keep, and a key has one command in
 * flight, so the state can tell a copy that comes late. All deadlines are moments on the monotonic clock.
 */
export class KeyCommands {
  readonly arrivals: KeyArrivals;
  readonly #queues = new KeyQueues();
  #sequence = 0;
  /** The cluster is at version 15 or later, and takes a hand-over for which no peer has asked. */
  hasOffers = false;

  constructor(
    private readonly link: CoordinatorLink,
    private readonly runtime: Runtime,
    private readonly sender: KeySender,
  ) {
    this.arrivals = new KeyArrivals(runtime.scheduler);
  }

  isMine({ owner, ownerIncarnation }: v1.IResumeKeyRecord | v1.IEffectRecord): boolean {
    const { node, nodeIncarnation } = this.sender.owner();
    return owner === node && ownerIncarnation === nodeIncarnation;
  }

  /** A claim of a key that the server has already also shuts out its earlier commands whose outcome is unknown. */
  async claim(claim: Claim, atMs: number): Promise<v1.IResumeKeyRecord> {
    const settle: Settle = async (error) => {
      const [now] = (await this.read(claim.key, atMs)).keys ?? [];
      if (now && this.isMine(now) && sameBytes(now.state, claim.state)) return { key: now };
      throw error;
    };
    const { key, error } = await this.#claim(claim, atMs, settle).catch((cause: unknown) => {
      if (!claim.expectEpoch || !hasCode(cause, ErrorCode.DEADLINE_EXCEEDED)) throw cause;
      const text = `the owner has not handed resume key "${claim.key}" over in time, and may still do so`;
      throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { cause });
    });
    if (error) throw HoldfastError.fromDetail(error);
    return key ?? {};
  }

  /** Claims a key for a request, and returns it with its unfinished effects. A peer's key comes with the error NOT_OWNER. */
  open(claim: Claim, atMs: number): Promise<v1.ICommandResult> {
    return this.#claim(claim, atMs);
  }

  async #claim({ isWanted, ...claim }: Claim, atMs: number, settle?: Settle): Promise<v1.ICommandResult> {
    const sentMs = this.runtime.clock.monotonicMs();
    const tell = () => claim.ttlMs && this.sender.onTimeToLive(claim.key, claim.ttlMs, sentMs);
    tell();
    for (;;) {
      try {
        const command = (sequence: number) => ({ claimKey: { ...claim, ...this.sender.owner(), sequence } });
        const result = await this.#execute(claim.key, command, atMs, settle, isWanted);
        if (result.key && !result.error) this.sender.onClaimed(result.key, !result.repeated);
        return result;
      } catch (error) {
        if (hasCode(error, ErrorCode.FROZEN)) await this.#recalled(claim, atMs);
        else if (!hasCode(error, ErrorCode.SEQUENCE_MISORDERED)) throw error;
      } finally {
        tell();
      }
    }
  }

  /** Waits, without the log, until the recalled epoch of a key is over, or its owner has to be asked again. */
  async #recalled({ key, expectEpoch }: Claim, atMs: number): Promise<void> {
    const { clock } = this.runtime;
    const untilMs = Math.min(atMs, clock.monotonicMs() + RECALL_AGAIN_MS);
    for (let reads = 0; clock.monotonicMs() < untilMs; reads++) {
      await this.arrivals.wait(
        key,
        Math.min(RECALL_READ_MS[reads] ?? Infinity, untilMs - clock.monotonicMs()),
      );
      // After a failure, the next claim tells what is wrong.
      const now = await this.read(key, atMs).catch(() => null);
      if (now?.keys?.[0]?.epoch !== expectEpoch) return;
    }
  }

  async store(
    { key, epoch }: OwnedKey,
    state: Uint8Array,
    expectVersion: number,
    atMs: number,
  ): Promise<v1.IResumeKeyRecord> {
    const { node, nodeIncarnation } = this.sender.owner();
    const command = (sequence: number) => ({
      storeKey: { key, node, nodeIncarnation, epoch, state, expectVersion, sequence },
    });
    return (await this.#storing({ key, epoch }, state, this.#execute(key, command, atMs))).key ?? {};
  }

  /** It completes `update` in place, since a copy by spread is slow to make and to encode. */
  async update({ key, epoch }: OwnedKey, update: v1.IUpdateKey, atMs: number): Promise<v1.IResumeKeyRecord> {
    const { node, nodeIncarnation } = this.sender.owner();
    const command = (sequence: number) => ({
      updateKey: Object.assign(update, { key, node, nodeIncarnation, epoch, sequence }),
    });
    return (await this.#storing({ key, epoch }, null, this.#execute(key, command, atMs))).key ?? {};
  }

  /** All entries of a key that stays this server's meanwhile. `deadline` is asked for each page. */
  async entries({ key, epoch }: OwnedKey, deadline: () => number): Promise<v1.IKeyEntry[]> {
    const pages: v1.IKeyEntry[][] = [];
    for (let from: string | null = ""; from !== null; ) {
      const query = { key, keyGroup: this.sender.group, entries: { from } };
      const page: v1.IStateAnswer = await this.query(query, deadline());
      if (page.keys?.[0]?.epoch !== epoch)
        throw new HoldfastError(ErrorCode.STALE_EPOCH, `resume key "${key}" has had another owner`);
      pages.push(page.entries ?? []);
      from = page.nextEntry || null;
    }
    return pages.flat();
  }

  /** Tells the server what the key's state is after a command that replaces it. */
  async #storing(
    owned: OwnedKey,
    state: Uint8Array | null,
    command: Promise<v1.ICommandResult>,
  ): Promise<v1.ICommandResult> {
    try {
      const result = await command;
      const { key } = result.batch?.results?.[0] ?? result;
      if (state !== null) this.sender.onStored(owned, state ?? NO_STATE, key?.version ?? 0);
      return result;
    } catch (error) {
      const isInDoubt = hasCode(error, ErrorCode.OUTCOME_UNKNOWN) || hasCode(error, ErrorCode.NO_CHANGE);
      if (isFenced(error) || isInDoubt) this.sender.onDoubt(owned, error as HoldfastError);
      throw error;
    }
  }

  async release({ key, epoch }: OwnedKey, atMs: number): Promise<void> {
    const command = (sequence: number) => ({ releaseKey: { key, epoch, ...this.sender.owner(), sequence } });
    await this.#execute(key, command, atMs, async ({ code }) => (code === ErrorCode.UNKNOWN_KEY ? {} : null));
  }

  async handOver({ key, epoch }: OwnedKey, to: string, atMs: number): Promise<void> {
    await this.#execute(
      key,
      (sequence) => ({ handOverKey: { key, epoch, to, ...this.sender.owner(), sequence } }),
      atMs,
    );
  }

  /** Commits an intent, and returns the id of its effect. */
  async begin({ key, epoch }: OwnedKey, description: Uint8Array, atMs: number): Promise<number> {
    const effect = { kind: v1.EffectKind.EFFECT_FOREIGN, key, description };
    const command = (sequence: number) => ({
      beginEffect: { fence: { ...this.sender.owner(), epoch }, request: { sequence }, effect, sequence },
    });
    return (await this.#execute(key, command, atMs)).effect?.effect?.id ?? 0;
  }

  /**
   * Commits the key's new state and the effect's outcome in one entry. Without a state, the effect was not done. No caller's
   * deadline ends this, because the effect would run again: it tries until the key is lost or the server stops.
   */
  async finish({ key, epoch }: OwnedKey, effectId: number, state: Uint8Array | null): Promise<void> {
    const owner = this.sender.owner();
    const command = (sequence: number): v1.ICommand => {
      const error = { code: ErrorCode.CANCELLED, message: "it was not done" };
      if (state === null) return { finishEffect: { ...owner, effectId, error, sequence } };
      // The store carries the number for both.
      const commands = [
        { storeKey: { key, ...owner, epoch, state, sequence } },
        { finishEffect: { ...owner, effectId } },
      ];
      return { batch: { commands, firstGuards: true } };
    };
    for (; ; await sleep(this.runtime.scheduler, FINISH_AGAIN_MS)) {
      try {
        const atMs = this.runtime.clock.monotonicMs() + this.sender.deadlineMs;
        await this.#storing({ key, epoch }, state, this.#execute(key, command, atMs));
        return;
      } catch (error) {
        // The response to an outcome that is an error is that error.
        if (hasCode(error, ErrorCode.NO_CHANGE) || (state === null && hasCode(error, ErrorCode.CANCELLED)))
          return;
        if (isFenced(error) || !this.sender.isOpen()) throw error;
      }
    }
  }

  /** Tells operators why an effect cannot be settled. It never throws: the next attempt at the effect reports again. */
  async reportUnresolved({ id, unresolved }: v1.IEffectRecord, why: string): Promise<void> {
    // A character that is cut in two grows to three bytes.
    const line = Buffer.from(why.replaceAll(/\p{Cc}+/gu, " ")).subarray(0, limits.labelBytesMax - 2);
    const reason = line.toString() || "no reason given";
    if (reason === unresolved) return;
    const reportUnresolved = { ...this.sender.owner(), effectId: id ?? 0, reason };
    await this.link.call({ command: { reportUnresolved } }).catch(() => undefined);
  }

  /** The key with its unfinished effects; without either if there is no such key. A key of another group is denied. */
  read(key: string, atMs: number): Promise<v1.IStateAnswer> {
    return this.query({ key, keyGroup: this.sender.group }, atMs).catch((error: unknown) => {
      if (hasCode(error, ErrorCode.UNKNOWN_KEY)) return {};
      throw error;
    });
  }

  /** `deadline` is asked for each page. */
  async *pages(query: v1.IKeysQuery, deadline: () => number): AsyncGenerator<v1.IResumeKeyRecord[]> {
    for (let after: string | null = ""; after !== null; ) {
      const page: v1.IStateAnswer = await this.query({ keys: { ...query, after } }, deadline());
      yield page.keys ?? [];
      after = page.nextKey || null;
    }
  }

  async query(query: v1.IStateQuery, atMs: number): Promise<v1.IStateAnswer> {
    const { response } = await this.link.call({ query }, atMs - this.runtime.clock.monotonicMs());
    const detail = response.error ?? response.answer?.error;
    if (detail) throw HoldfastError.fromDetail(detail);
    return response.answer ?? {};
  }

  /**
   * `settle` is asked when the command was rejected and an earlier copy of it may be the reason. It returns that copy's result.
   * A result is `repeated` only if no copy of this command can have been the first.
   */
  #execute(
    key: string,
    command: (sequence: number) => v1.ICommand,
    atMs: number,
    settle?: Settle,
    isWanted?: () => boolean,
  ): Promise<v1.ICommandResult> {
    return this.#queues.run(key, async () => {
      const leftMs = atMs - this.runtime.clock.monotonicMs();
      if (leftMs <= 0)
        throw new HoldfastError(ErrorCode.DEADLINE_EXCEEDED, "the deadline passed before the call was sent");
      // The number is drawn as the command leaves, since the link lets other kinds overtake it, and the state rejects an overtaken claim.
      const atFirstSend = () => ({ command: command(++this.#sequence) });
      const { response, uncertain } = await this.link.call({ command: command(0) }, leftMs, {
        atFirstSend,
        isWanted,
      });
      const detail = response.error ?? response.result?.error ?? response.result?.batch?.results?.[0]?.error;
      if (!detail && uncertain && response.result?.repeated) return { ...response.result, repeated: false };
      if (!detail || (detail.code === ErrorCode.NOT_OWNER && response.result?.key))
        return response.result ?? {};
      const error = HoldfastError.fromDetail(detail);
      if (error.code === ErrorCode.LEASE_LOST) this.sender.onLeaseLost(error);
      if (!uncertain || error.code === ErrorCode.FROZEN) throw error;
      if (!hasTrait(error.code, "unlogged")) {
        const first = await settle?.(error);
        if (first) return first;
        if (!isFenced(error)) throw error;
      }
      const text = `${error.message}; an earlier copy of the call may have taken effect`;
      throw new HoldfastError(ErrorCode.OUTCOME_UNKNOWN, text, { ...error.extras, cause: error });
    });
  }
}

/** The server has lost the key, or its lease. */
export function isFenced(error: unknown): boolean {
  return error instanceof HoldfastError && hasTrait(error.code, "fenced");
}

export function hasCode(error: unknown, code: ErrorCode): boolean {
  return error instanceof HoldfastError && error.code === code;
}
